// Package virtualtime runs tests in the virtual time of testing/synctest.
package virtualtime

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	"lattice/test/race"
)

// UsesOneThread is true if the whole process has only one thread while Test runs. With more, the race detector of
// Go 1.26 can crash in virtual time. Go 1.27 doesn't need this.
const UsesOneThread = race.Enabled

// Test is synctest.Test, with the same rules, but it also works with the race detector.
func Test(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if UsesOneThread {
		defer useOneThread()()
	}
	synctest.Test(t, test)
}

// oneThread counts the parallel tests that need GOMAXPROCS to be 1.
var oneThread struct {
	sync.Mutex
	users  int
	before int // GOMAXPROCS before the first of them
}

// useOneThread sets GOMAXPROCS to 1, until all callers have called their release.
func useOneThread() (release func()) {
	oneThread.Lock()
	defer oneThread.Unlock()
	if oneThread.users == 0 {
		oneThread.before = runtime.GOMAXPROCS(1)
	}
	oneThread.users++

	return func() {
		oneThread.Lock()
		defer oneThread.Unlock()
		oneThread.users--
		if oneThread.users == 0 {
			runtime.GOMAXPROCS(oneThread.before)
		}
	}
}
