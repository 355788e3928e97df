// These tests drive whole clusters through Cloud Foundry's API. Beside the unit tests of package cloudfoundry, they would make
// Go compile the brain a second time, in every tier.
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
