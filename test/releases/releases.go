// Package releases knows the past releases of Lattice, for the tests of upgrades. testdata/fill.sh stores all that a release can, and
// Cluster checks that it is there after an upgrade.
package releases

import "path/filepath"

// A Release is a past release. A later one is greater.
type Release int

// These are all releases. The first one had no version number.
const (
	First Release = iota
	V01
	V02
	V03
	V04
)

// builds has a row for each release. test/tools.mk builds these commits.
var builds = []struct{ name, commit string }{
	First: {"first", "d570e5d"},
	V01:   {"0.1.0", "fea1320"},
	V02:   {"0.2.0", "8863a4f7"},
	V03:   {"0.3.0", "c70caecc"},
	V04:   {"0.4.0", "cfe9aff1"},
}

// LastSchema is the schema of the stores that the last release writes.
const LastSchema = 2

// All returns the releases, the oldest first.
func All() (all []Release) {
	for r := range builds {
		all = append(all, Release(r))
	}
	return all
}

// Last returns the newest release.
func Last() Release { return Release(len(builds) - 1) }

func (r Release) String() string { return builds[r].name }

// Binary returns where 'make test-long-deps' puts the release's program. top is the path of the repository.
func (r Release) Binary(top string) string {
	return filepath.Join(top, "build", "base", builds[r].commit, "bin", "lattice")
}

// Archive returns the path of the release's test data. top is the path of the repository.
func (r Release) Archive(top string) string {
	return filepath.Join(top, "store", "migrations", "testdata", r.String()+".tar.gz")
}

// These are the same for all that fill.sh stores.
const (
	Cell          = "one"       // the name of the first machine
	Services      = "10.99.0.9" // the address of the machine with the private registry and the receivers
	RoutePassword = "open-sesame"
)
