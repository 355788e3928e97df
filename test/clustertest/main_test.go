package clustertest_test

import (
	"flag"
	"os"
	"runtime"
	"strconv"
	"testing"
)

// The tests spend most of their time waiting, so more of them than there are
// CPUs can run at the same time. But not many more: a node that waits half a
// second for a CPU becomes suspect.
func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", strconv.Itoa(runtime.GOMAXPROCS(0)+1)); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}
