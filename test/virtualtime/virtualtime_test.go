package virtualtime

import (
	"runtime"
	"testing"

	"lattice/test/race"
)

func wantThreads(t *testing.T, when string, want int) {
	t.Helper()
	if got := runtime.GOMAXPROCS(0); got != want {
		t.Errorf("%s, GOMAXPROCS is %d, want %d", when, got, want)
	}
}

func TestOnlyTheRaceDetectorCostsThreads(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	want := 3
	if race.Enabled {
		want = 1
	}

	Test(t, func(t *testing.T) { wantThreads(t, "in virtual time", want) })
	wantThreads(t, "afterwards", 3)
}

func TestTheLastTestGivesTheThreadsBack(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	releaseFirst := useOneThread()
	releaseSecond := useOneThread()

	releaseFirst()
	wantThreads(t, "while the second test runs", 1)
	releaseSecond()
	wantThreads(t, "after both tests", 3)
}
