package cloudfoundry_test

import (
	"runtime/debug"
	"testing"

	"lattice/test/clustertest"
)

func TestMain(m *testing.M) {
	clustertest.IsolateNetwork()
	debug.SetGCPercent(400) // the heap is small, so by default the collector would run all the time
	m.Run()
}
