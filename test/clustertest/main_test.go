// Clusters make thousands of TLS handshakes, which are cheaper without the post-quantum key exchange.
//go:debug tlsmlkem=0

package clustertest_test

import (
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"testing"

	"lattice/test/clustertest"
)

// TestMain runs tests in virtual time while those in real time wait. -parallel is the number of the latter, which must stay
// low: a node that waits too long for a CPU becomes suspect.
func TestMain(m *testing.M) {
	clustertest.IsolateNetwork()
	flag.Parse()
	cpus := runtime.GOMAXPROCS(0)
	inRealTime := cpus + 2
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "test.parallel" {
			inRealTime = f.Value.(flag.Getter).Get().(int)
		}
	})
	clustertest.Limit(min(cpus, max(1, inRealTime/2)), inRealTime)
	if err := flag.Set("test.parallel", "1000"); err != nil {
		panic(err)
	}

	debug.SetGCPercent(400) // the heap is small, so by default the collector would run all the time
	os.Exit(m.Run())
}

// runVirtual runs a parallel subtest in virtual time.
func runVirtual(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { clustertest.Virtual(t, test) })
}
