package logs_test

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/logs"
	"lattice/logs/logstest"
)

func copyLogs(t *testing.T, from, to *logs.Store) {
	t.Helper()
	if err := from.Export(t.Context(), to.Ends(), false, to.Import); err != nil {
		t.Fatal(err)
	}
}

// resend sends lines as a cell does: from where the store says that it is.
func resend(t *testing.T, s *logs.Store, all []app.LogLine) {
	t.Helper()
	if err := s.Append(all[s.Cursors([]string{all[0].GUID})[all[0].GUID]:]); err != nil {
		t.Fatal(err)
	}
}

func TestCopyHasTheSameLinesAndIDs(t *testing.T) {
	leader := logstest.Open(t)
	dir := t.TempDir()
	for seq := uint64(1); seq < 40_000; seq += 1000 { // several blocks
		leader.Append(slices.Concat(lines("a", seq, seq+999), lines("b", seq, seq+999)))
		if seq%7000 == 1 {
			copyLogs(t, leader, logstest.OpenDir(t, dir, logs.Retention{}))
		}
	}

	copyLogs(t, leader, logstest.OpenDir(t, dir, logs.Retention{}))
	got := logstest.All(t, logstest.OpenDir(t, dir, logs.Retention{}), "web")
	want := logstest.All(t, leader, "web")
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the copy has %d lines, which differ from the leader's %d", len(got), len(want))
	}
}

// The leader dies with lines that only it has. The cell sends them to the next one, whose logs it copies when it returns.
func TestLinesAreOnceAndInOrderAfterFailovers(t *testing.T) {
	first, second := logstest.Open(t), logstest.Open(t)
	second.Pause()
	first.Append(lines("a", 1, 3))
	copyLogs(t, first, second)
	first.Append(lines("a", 4, 5))
	if err := second.Append(lines("a", 4, 5)); !errors.Is(err, app.ErrNoLeader) {
		t.Errorf("a paused store: got %v, want ErrNoLeader", err)
	}

	second.Resume()
	second.Append(lines("a", 6, 7)) // the cell doesn't know of the failover yet
	resend(t, second, lines("a", 1, 8))
	first.Pause()
	copyLogs(t, second, first)
	first.Resume()
	resend(t, first, lines("a", 1, 9))
	copyLogs(t, first, second)

	for _, s := range []*logs.Store{first, second} {
		if got, want := texts(logstest.All(t, s, "web")), texts(lines("a", 1, 9)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestUnfinishedLineSurvivesAFailover(t *testing.T) {
	all := lines("a", 1, 3)
	all[0].Partial = true
	all[1].Stream = app.Stderr
	first, second := logstest.Open(t), logstest.Open(t)
	first.Append(all[:2])
	copyLogs(t, first, second)
	resend(t, second, all)
	if got, want := texts(logstest.All(t, second, "web")), "a2,a1a3"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCopyFollowsLinesAndRemovals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, standby := logstest.Open(t), logstest.Open(t)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()

		go leader.Export(ctx, standby.Ends(), true, standby.Import)
		expect := func(want string) {
			t.Helper()
			time.Sleep(time.Second)
			if got := texts(logstest.All(t, standby, "web")); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}

		leader.Append(lines("a", 1, 2))
		expect("a1,a2")
		leader.Forget("web")
		expect("")
		standby.Append(lines("a", 1, 2)) // a cell sends them again
		leader.Append(lines("b", 1, 1))
		expect("b1")
	})
}

func TestCopySaysThatLinesWereDeletedBeforeItGotThem(t *testing.T) {
	leader := logstest.OpenDir(t, t.TempDir(), logs.Retention{AppBytes: 64 << 10})
	standby := logstest.Open(t)
	for seq := uint64(1); seq < 50_000; seq += 100 {
		leader.Append(lines("a", seq, seq+99))
	}

	leader.Append(lines("a", 50_001, 50_001))
	copyLogs(t, leader, standby)
	copyLogs(t, leader, standby)
	got := logstest.All(t, standby, "web")
	kept := logstest.All(t, leader, "web")
	if !got[0].IsDropNotice() || !reflect.DeepEqual(got[1:], kept[1:]) {
		t.Errorf("got %d lines that begin with %+v, want one notice and the leader's %d", len(got), got[0], len(kept)-1)
	}
}
