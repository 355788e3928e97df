package placement_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// fail makes the primary report that it can't update these copies.
func (s *scene) fail(cells ...string) {
	problems := map[string]string{}
	for _, id := range cells {
		problems[id] = "broken"
	}
	s.Volumes[0].On["a"].CopyProblems = problems
}

func (s *scene) free(cell string, mb int) { s.Cells[cell].Report.HostStatus.DiskFreeMB = mb }

func (s *scene) fitsOn(cells ...string) {
	s.Fits = func(cell string) bool { return slices.Contains(cells, cell) }
}

func TestCopiesAreWhereTheyCanBeUsed(t *testing.T) {
	const none = -1
	for name, tc := range map[string]struct {
		b, c            int // the ages of the copies, in seconds
		extra           bool
		given           func(*scene)
		copies, problem string
	}{
		"only old":               {99, none, false, func(*scene) {}, "b", ""},
		"a short failure":        {9, none, false, func(s *scene) { s.fail("b") }, "b", ""},
		"stuck":                  {99, none, false, func(s *scene) { s.fail("b") }, "b c", ""},
		"stuck and replaced":     {99, 1, false, func(s *scene) { s.fail("b") }, "c", ""},
		"stuck, the other full":  {99, none, false, func(s *scene) { s.fail("b"); s.free("c", 55) }, "b", "can't be updated (broken)"},
		"the app doesn't fit":    {1, none, false, func(s *scene) { s.fitsOn("c") }, "b c", ""},
		"it fits on the new one": {1, 1, false, func(s *scene) { s.fitsOn("c") }, "c", ""},
		"stuck where it fits":    {99, 1, false, func(s *scene) { s.fail("b"); s.fitsOn("b") }, "b c", "lacks the memory"},
		"it fits nowhere":        {1, none, false, func(s *scene) { s.fitsOn() }, "b", "lacks the memory"},
		"it runs nowhere":        {1, none, true, func(s *scene) { s.CanRun = func(app.Cell) bool { return false } }, "b", "rules"},
		"an extra copy":          {1, none, true, func(*scene) {}, "b c", ""},
		"too little room for it": {1, none, true, func(s *scene) { s.free("c", 155) }, "b", ""},
		"but enough to keep it":  {1, 1, true, func(s *scene) { s.free("c", 60) }, "b c", ""},
		"it gives way":           {1, 99, true, func(s *scene) { s.free("c", 30); s.fail("c") }, "b", ""},
		"not if it's needed":     {99, 99, true, func(s *scene) { s.free("c", 30); s.fail("c") }, "b c", ""},
		"the room is promised": {1, none, true, func(s *scene) {
			s.cell("c", func(c *placement.VolumeCell) { c.IncomingBytes = 900 << 20 })
		}, "b", ""},
		"its cell is gone": {1, 1, true, func(s *scene) {
			s.kill("c")
			s.cell("c", func(c *placement.VolumeCell) { c.Gone = true })
		}, "b c", ""},
	} {
		s := newScene()
		s.kill("d")
		s.ExtraCopy = tc.extra
		s.copyOn("b", taken(tc.b))
		if tc.c != none {
			s.copyOn("c", taken(tc.c))
		}
		tc.given(s)

		for range 2 { // the second changes nothing
			s.step()
			copies, err := strings.Join(s.Volumes[0].Copies, " "), s.CheckStandby()
			if copies != tc.copies || (err == nil) != (tc.problem == "") || !strings.Contains(fmt.Sprint(err), tc.problem) {
				t.Errorf("%s: got %q and %v, want %q and %q", name, copies, err, tc.copies, tc.problem)
			}
		}
	}
}

func TestCopiesComeToRestIfNoneCanBeUpdated(t *testing.T) {
	s := newScene()
	for _, id := range []string{"e", "f", "g"} {
		s.Cells[id] = placement.VolumeCell{Cell: app.Cell{ID: id, State: app.CellAlive}, Report: capableReport()}
	}
	s.copyOn("b", taken(99))

	var tried []string
	for range 10 {
		s.fail(s.Volumes[0].Copies...)
		s.step()
		tried = placement.Union(tried, s.Volumes[0].Copies)
	}
	if now := s.Volumes[0].Copies; len(tried) != 3 || !slices.Equal(now, tried) || now[0] != "b" {
		t.Errorf("it has tried %v, and has the copies %v", tried, now)
	}
}

func TestLagEndsAtTheLastPossibleWrite(t *testing.T) {
	inSync := []app.VolumeLapse{{ID: "v1", InSync: app.InSyncCopies{"b": "s4"}}}
	for name, tc := range map[string]struct {
		second []app.VolumeLapse // the first witness has restarted, and says that the copy was in sync
		want   bool
	}{
		"so does the second":      {inSync, true},
		"it knows the time":       {[]app.VolumeLapse{{ID: "v1", At: groupNow}}, true},
		"it granted later leases": {[]app.VolumeLapse{{ID: "v1", At: groupNow.Add(time.Minute)}}, false},
		"it knows nothing":        {[]app.VolumeLapse{{ID: "v1"}}, false},
		"it still grants leases":  {nil, false},
		"the copy has lost data":  {[]app.VolumeLapse{{ID: "v1", InSync: app.InSyncCopies{"b": "s5"}}}, false},
	} {
		s := newScene()
		s.copyOn("b", taken(4))
		s.leasedFrom("b", "c")
		s.kill("a")
		s.Now = s.Now.Add(time.Hour)
		s.cell("b", func(c *placement.VolumeCell) { c.Report.Lapses = inSync })
		s.cell("c", func(c *placement.VolumeCell) { c.Report.Lapses = tc.second })
		if _, err := s.AutomaticFailover(); (err == nil) != tc.want {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestLagBeginsAtARollback(t *testing.T) {
	for age, want := range map[int]bool{3: true, 60: false} {
		s := newScene()
		base := taken(9999)
		s.copyOn("b", base)
		s.Volumes[0].StoredVolume = s.Volumes[0].WithEpoch("a", base.Name, true, taken(age).At)
		s.leasedFrom("b", "c")
		s.kill("a")
		if f, err := s.AutomaticFailover(); (err == nil) != want || !f.CurrentAt.Equal(taken(age).At) {
			t.Errorf("%d seconds after a rollback: got %+v, %v", age, f, err)
		}
	}
}

func TestFailoverDoesNotTradeDataForRoom(t *testing.T) {
	s := newScene()
	s.copyOn("b", taken(1))
	s.copyOn("c", taken(25))
	s.kill("a")
	s.fitsOn("c")
	if f, err := s.PlanFailover(""); err != nil || f.To != "b" {
		t.Errorf("got %+v, %v", f, err)
	}
}
