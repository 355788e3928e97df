//go:build !bundle

package etcd

import (
	"cmp"
	"os"

	"lattice/store/etcd/server"
	"lattice/store/etcd/server/control"
)

// A program that was built without the tag "bundle", such as a test, is its own lattice-etcd. This is an init function
// so that no main function or TestMain has to know.
func init() {
	if len(os.Args) > 0 && os.Args[0] == control.Program {
		server.Main()
	}
}

// program returns this program, unless a test that runs with the race detector names a faster one.
func program(Unpack, string) (string, error) {
	return cmp.Or(os.Getenv("LATTICE_TEST_ETCD"), "/proc/self/exe"), nil
}
