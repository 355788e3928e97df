package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// parts are the parts of 'make test-long'. CONTRIBUTING.md describes them.
var parts = strings.Fields("apps brains build compose dashboard data deploys faults machines upgrades race")

func unknownPart(part string) error {
	return fmt.Errorf("the long tests have no part %q: choose from %s", part, strings.Join(parts, ", "))
}

// These are lists of packages, as for test.isIn.
const (
	clusters = "test/clustertest"
	etcd     = "store/etcd"

	// These drive bin/lattice, so the race detector would see nothing but the tests themselves.
	endToEnd = "test/e2e test/sequences"

	// Neither these packages nor their tests start goroutines.
	sequential = `test test/run app app/appdiff app/buildpacks app/merge app/ownership app/vcap app/wire apply/manifest apply/yaml
		cells/agent/lifecycle diagnose/alertrules diagnose/explain examples/hello/image router/http1/message scheduler/cron
		scheduler/placement scheduler/simulate`

	// These share the most data between goroutines, and need few libraries to be compiled again for the race detector.
	mostConcurrent = "cells/agent cluster events router router/l4proxy scheduler"
)

// A step is one run of 'go test'.
type step struct {
	name      string
	selects   func(test) bool
	flags     string
	race      bool // with the race detector
	builtEtcd bool // clusters use the etcd of 'make build', which has no race detector
	bundle    bool // with the build tag of 'make build'
}

// suite returns the steps for the command's arguments. Many tests mostly wait, so more run at once than there may be cores.
func suite(args []string) ([]step, error) {
	switch {
	case slices.Equal(args, []string{"test"}):
		return []step{{
			name:    "tests",
			selects: func(t test) bool { return t.tier == unmarked },
			flags:   "-p=6 -parallel=4 -timeout=30m",
		}}, nil
	case slices.Equal(args, []string{"integration"}):
		return integrationSteps, nil
	case slices.Equal(args, []string{"long"}):
		return longSteps(parts)
	case len(args) > 1 && args[0] == "long":
		return longSteps(args[1:])
	}
	return nil, errors.New("usage: go run ./test/run test | integration | long [PART...]")
}

var integrationSteps = []step{
	{
		name:    "integration tests",
		selects: func(t test) bool { return t.tier == integration && !t.isIn(endToEnd) },
		flags:   "-p=6 -parallel=4 -timeout=30m",
	},
	{
		name:    "end-to-end tests",
		selects: func(t test) bool { return t.tier == integration && t.isIn(endToEnd) },
		flags:   "-p=2 -parallel=6 -timeout=30m",
	},
	{
		name:    "race detector",
		selects: test.racesInCI,
		flags:   "-p=4 -timeout=30m",
		race:    true,
	},
}

func longSteps(chosen []string) ([]step, error) {
	for _, part := range chosen {
		if !slices.Contains(parts, part) {
			return nil, unknownPart(part)
		}
	}

	isChosen := func(t test) bool { return t.tier == long && slices.Contains(chosen, t.part) }
	withRace := func(t test) bool {
		isRepeated := slices.Contains(chosen, "race") && (t.tier == unmarked || t.tier == integration) && !t.racesInCI()
		return t.wantsRace() && (isChosen(t) || isRepeated)
	}

	return []step{
		{
			name:    "long end-to-end tests",
			selects: func(t test) bool { return isChosen(t) && t.isIn(endToEnd) },
			flags:   "-p=1 -parallel=8 -timeout=90m",
		},
		{
			name:    "long tests without the race detector",
			selects: func(t test) bool { return isChosen(t) && !t.isIn(endToEnd) && !t.wantsRace() && t.part != "build" },
			flags:   "-parallel=4 -timeout=30m",
		},
		{
			name:    "the bundle and the clients",
			selects: func(t test) bool { return isChosen(t) && !t.isIn(endToEnd) && t.part == "build" },
			flags:   "-timeout=30m",
			bundle:  true,
		},
		{
			name:    "packages with the race detector",
			selects: func(t test) bool { return withRace(t) && !t.isIn(clusters) && !t.isIn(etcd) },
			flags:   "-p=4 -timeout=30m",
			race:    true,
		},
		{
			// With the race detector, each cluster of three members needs much of a core.
			name:    "etcd with the race detector",
			selects: func(t test) bool { return withRace(t) && t.isIn(etcd) },
			flags:   "-timeout=30m",
			race:    true,
		},
		{
			// Clusters in real time need their share of the CPUs, too.
			name:      "clusters with the race detector",
			selects:   func(t test) bool { return withRace(t) && t.isIn(clusters) },
			flags:     "-parallel=3 -timeout=30m",
			race:      true,
			builtEtcd: true,
		},
	}, nil
}

// isIn reports whether the test's package is in a list that is separated by white space.
func (t test) isIn(packages string) bool { return slices.Contains(strings.Fields(packages), t.pkg) }

// wantsRace reports whether the race detector is worth its time. Clusters are slow with it, so only a cross-section gets it.
func (t test) wantsRace() bool {
	if t.noRace || t.part == "build" || t.isIn(endToEnd) || t.isIn(sequential) {
		return false
	}
	return !t.isIn(clusters) || t.tier == long || t.race
}

// racesInCI reports whether 'make test-integration' repeats the test with the race detector.
func (t test) racesInCI() bool { return t.tier == unmarked && t.isIn(mostConcurrent) && t.wantsRace() }

// collectsLessIn reports whether a package's tests get the same high GOGC as Go's tools. Their heaps are small, so by default the collector
// would run all the time. But bin/lattice must run as it does for users, and the race detector needs the memory itself.
func (s step) collectsLessIn(pkg string) bool { return !s.race && !test{pkg: pkg}.isIn(endToEnd) }

func (s step) buildTags() (tags []string) {
	if s.race {
		tags = append(tags, "race")
	}
	if s.bundle {
		tags = append(tags, "bundle")
	}
	return tags
}

func (s step) selectFrom(tests []test) selection {
	selected := selection{}
	for _, t := range tests {
		if s.selects(t) {
			selected.add(t.pkg, t.name)
		}
	}
	return selected
}

// A selection has the names of tests, by package.
type selection map[string][]string

func (s selection) add(pkg, name string) { s[pkg] = append(s[pkg], name) }

// packages returns the packages with the most tests first, so that a run doesn't end with a slow one.
func (s selection) packages() []string {
	return slices.SortedFunc(maps.Keys(s), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(s[b]), len(s[a])), cmp.Compare(a, b))
	})
}
