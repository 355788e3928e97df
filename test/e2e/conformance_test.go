package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	testlab "lattice/test/lab"
	"lattice/test/tier"
)

// conformance has the scripts that `make conformance` runs against Docker Compose. Its README.md describes them.
const conformance = "../conformance/"

// A scenario is one of those scripts.
type scenario struct {
	name, path, text string
	marks            []string
}

func (s scenario) is(mark string) bool { return slices.Contains(s.marks, mark) }

func readScenarios(t *testing.T) []scenario {
	t.Helper()
	paths, _ := filepath.Glob(conformance + "scenarios/*.sh") // the pattern is valid
	if len(paths) == 0 {
		t.Fatalf("there are no scenarios in %s", conformance)
	}

	marks := regexp.MustCompile(`(?m)^# marks:(.*)`)
	var all []scenario
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		s := scenario{name: strings.TrimSuffix(filepath.Base(path), ".sh"), path: path, text: string(text)}
		if m := marks.FindStringSubmatch(s.text); m != nil {
			s.marks = strings.Fields(m[1])
		}
		all = append(all, s)
	}

	return all
}

func TestQuickComposeScenarios(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	runScenarios(t, 1, 2, func(s scenario) bool { return s.is("quick") })
}

func TestComposeScenariosOnOneCell(t *testing.T) {
	tier.Long(t, "compose")
	runScenarios(t, 1, 6, func(s scenario) bool { return !s.is("two-cells") })
}

func TestComposeScenariosOnTwoCells(t *testing.T) {
	tier.Long(t, "compose")
	runScenarios(t, 2, 6, func(s scenario) bool { return s.is("two-cells") })
}

// runScenarios runs the chosen scenarios as subtests, on one cluster and up to jobs at a time.
func runScenarios(t *testing.T, cells, jobs int, chosen func(scenario) bool) {
	site := startSite(t, cells)
	run := func(s scenario) {
		t.Run(s.name, func(t *testing.T) {
			cmd := exec.Command(conformance+"run", site, s.path)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, tail(out, 12<<10))
			}
		})
	}

	var (
		running sync.WaitGroup
		slots   = make(chan struct{}, jobs)
		alone   []scenario
	)
	for _, s := range readScenarios(t) {
		switch {
		case !chosen(s):
		case s.is("alone"):
			alone = append(alone, s)
		default:
			slots <- struct{}{}
			running.Go(func() { run(s); <-slots })
		}
	}
	running.Wait()
	for _, s := range alone {
		run(s)
	}
}

// startSite starts a cluster for scenarios, and returns its directory.
func startSite(t *testing.T, cells int) string {
	t.Helper()
	began := time.Now()
	site, err := os.MkdirTemp(testlab.TempDir(), "lattice-site-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		result := "ok"
		if t.Failed() {
			result = "FAIL"
			for _, host := range []string{"a", "b"}[:cells] {
				log, _ := os.ReadFile(filepath.Join(site, host+".log")) // missing if the host never started
				log = regexp.MustCompile(`(?m)^.* level=INFO .*\n`).ReplaceAll(log, nil)
				t.Logf("--- warnings and errors of %s:\n%s", host, tail(log, 4<<10))
			}
		}

		if err := testlab.Run(conformance+"site", "remove", site); err != nil {
			t.Error(err)
		}
		fmt.Printf("%-4s %s (%.1fs)\n", result, t.Name(), time.Since(began).Seconds()) // progress, as in lab.tearDown
	})

	lattice := cmp.Or(os.Getenv("LATTICE_E2E_BINARY"), binary)
	if err := testlab.Run(conformance+"site", "lattice", site, lattice, fmt.Sprint(cells)); err != nil {
		t.Fatal(err)
	}
	return site
}

func TestScenariosCoverEveryComposeCommand(t *testing.T) {
	all := readScenarios(t)
	for command := range strings.FieldsSeq(`attach build config cp create down events exec images kill logs ls pause port ps pull push
		restart rm run scale start stats stop top unpause up version volumes wait watch`) {
		use := regexp.MustCompile(`(?m)^[^#\n]*\bcompose( -\S+( \S+)?)* ` + command + `( |\)|$)`)
		if !slices.ContainsFunc(all, func(s scenario) bool { return use.MatchString(s.text) }) {
			t.Errorf("no scenario runs 'compose %s'", command)
		}
	}
}

func TestScenariosMarkTheirDifferences(t *testing.T) {
	var (
		kinds  = strings.Fields("isolation recovery update health directory names routes other")
		call   = regexp.MustCompile(`(?m)^[^#\n]*\bdiffers (\S+)(?: "([^"]+)")?`)
		others = map[string]bool{}
	)
	for _, s := range readScenarios(t) {
		for _, mark := range s.marks {
			if !slices.Contains([]string{"quick", "two-cells", "alone"}, mark) {
				t.Errorf("%s: the mark %s is unknown", s.name, mark)
			}
		}

		for _, m := range call.FindAllStringSubmatch(s.text, -1) {
			switch kind, reason := m[1], m[2]; {
			case !slices.Contains(kinds, kind) || reason == "":
				t.Errorf(`%s: write differs KIND "REASON", with one of the kinds %v`, s.name, kinds)
			case kind == "other":
				others[reason] = true
			}
		}
	}

	if len(others) > 10 {
		t.Errorf("there are %d differences of the kind other, and 10 are allowed:\n%s",
			len(others), strings.Join(slices.Sorted(maps.Keys(others)), "\n"))
	}
}
