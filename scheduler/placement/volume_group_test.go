package placement_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler/placement"
)

var groupNow = time.Date(2026, 12, 24, 3, 30, 0, 0, time.UTC)

// A scene is a group whose volume "v1" is live on cell a, in epoch 1. The cells b, c and d are up and empty.
type scene struct{ placement.VolumeGroup }

func newScene() *scene {
	s := &scene{placement.VolumeGroup{Cells: map[string]placement.VolumeCell{}, Now: groupNow, Copies: 1}}
	for _, id := range []string{"a", "b", "c", "d"} {
		s.Cells[id] = placement.VolumeCell{Cell: app.Cell{ID: id, State: app.CellAlive}, Report: capableReport()}
	}
	s.addVolume()
	return s
}

func capableReport() wire.CellReport {
	host := &app.HostStatus{LayersPort: 1, DiskFreeMB: 1000, DiskTotalMB: 1000}
	return wire.CellReport{Volumes: []app.ReportedVolume{}, Snapshots: true, HostStatus: host}
}

func (s *scene) addVolume() {
	id := fmt.Sprint("v", len(s.Volumes)+1)
	v := app.StoredVolume{ID: id, VolumeKey: app.VolumeKey{App: "db", Name: id}, Cell: "a", Provisioned: true}
	v.Epoch = 1
	v.Base = "base"
	s.Volumes = append(s.Volumes, placement.Volume{StoredVolume: v, On: map[string]*app.ReportedVolume{
		"a": {Bytes: 10 << 20, Image: &app.VolumeImage{Epoch: 1, Live: true}},
	}})
}

func (s *scene) cell(id string, change func(*placement.VolumeCell)) {
	c := s.Cells[id]
	change(&c)
	s.Cells[id] = c
}

func (s *scene) kill(ids ...string) {
	for _, id := range ids {
		s.Cells[id] = placement.VolumeCell{Cell: app.Cell{ID: id, State: app.CellDead}}
		for _, v := range s.Volumes {
			delete(v.On, id)
		}
	}
}

// taken returns a transient snapshot of epoch 1 that is so many seconds old.
func taken(age int) app.Snapshot {
	return app.Snapshot{Name: fmt.Sprint("s", age), Kind: app.SnapshotTransient, Epoch: 1, At: groupNow.Add(-time.Duration(age) * time.Second)}
}

// copyOn gives all volumes a copy that is as old as the last of its snapshots, or incomplete without any.
func (s *scene) copyOn(cell string, snapshots ...app.Snapshot) {
	for i, v := range s.Volumes {
		s.Volumes[i].Copies = append(v.Copies, cell)
		v.On[cell] = &app.ReportedVolume{Image: &app.VolumeImage{Epoch: 1, Snapshots: slices.Clone(snapshots)}}
		if n := len(snapshots); n > 0 {
			v.On[cell].Image.CurrentAt = snapshots[n-1].At
		}
	}
}

func (s *scene) leasedFrom(witnesses ...string) {
	s.AutoFailover = true
	for i := range s.Volumes {
		s.Volumes[i].Witnesses = witnesses
		s.Volumes[i].Handover.Leased = true
	}
}

func (s *scene) lapsed(age int, cells ...string) {
	for _, id := range cells {
		s.cell(id, func(c *placement.VolumeCell) { c.Report.Lapses = []app.VolumeLapse{{ID: "v1", At: taken(age).At}} })
	}
}

func (s *scene) step() *app.VolumeFailover {
	next, f := s.Next()
	for i, v := range next {
		s.Volumes[i].StoredVolume = v
	}
	return f
}

func TestChooseCopies(t *testing.T) {
	drain := func(c *placement.VolumeCell) { c.Draining = true }
	gone := func(s *scene, id string) { s.kill(id); s.cell(id, func(c *placement.VolumeCell) { c.Gone = true }) }
	for name, tc := range map[string]struct {
		given          func(*scene)
		copies, former string
	}{
		"another zone": {func(s *scene) { s.cell("c", func(c *placement.VolumeCell) { c.Zone = "far" }) }, "c", ""},
		"only capable cells": {func(s *scene) {
			s.Copies = 2
			s.cell("b", func(c *placement.VolumeCell) { c.Report.Snapshots = false })
			s.cell("c", func(c *placement.VolumeCell) { c.Report.HostStatus.LayersPort = 0 })
		}, "d", ""},
		"room": {func(s *scene) {
			s.Cells["b"].Report.HostStatus.DiskFreeMB = 5
			s.Cells["d"].Report.HostStatus.DiskFreeMB = 5
		}, "c", ""},
		"where the app runs": {func(s *scene) { s.CanRun = func(c app.Cell) bool { return c.ID == "b" } }, "b", ""},
		"a copy stays": {func(s *scene) {
			s.copyOn("d")
			s.cell("c", func(c *placement.VolumeCell) { c.Zone = "far" })
		}, "d", ""},
		"its cell may be back soon":       {func(s *scene) { s.copyOn("b", taken(1)); s.kill("b") }, "b", ""},
		"its cell is gone":                {func(s *scene) { s.copyOn("b", taken(1)); gone(s, "b"); s.kill("d") }, "b c", ""},
		"and has been replaced":           {func(s *scene) { s.copyOn("b"); gone(s, "b"); s.copyOn("c", taken(1)) }, "c", "b"},
		"it's back before that is done":   {func(s *scene) { s.copyOn("b", taken(1)); s.copyOn("c") }, "b", "c"},
		"drained":                         {func(s *scene) { s.copyOn("b", taken(1)); s.cell("b", drain); s.copyOn("c") }, "b c", ""},
		"drained, replacement is old":     {func(s *scene) { s.copyOn("b", taken(1)); s.cell("b", drain); s.copyOn("c", taken(99)) }, "b c", ""},
		"drained and replaced":            {func(s *scene) { s.copyOn("b", taken(1)); s.cell("b", drain); s.copyOn("c", taken(1)) }, "c", "b"},
		"drained, no other cell":          {func(s *scene) { s.copyOn("b", taken(1)); s.cell("b", drain); s.kill("c", "d") }, "b", ""},
		"no longer wanted":                {func(s *scene) { s.copyOn("b", taken(1)); s.Copies = 0 }, "", "b"},
		"kept while the primary is away":  {func(s *scene) { s.copyOn("b", taken(1)); s.Copies = 0; s.kill("a") }, "b", ""},
		"kept if the primary has lost it": {func(s *scene) { s.copyOn("b", taken(1)); s.Copies = 0; delete(s.Volumes[0].On, "a") }, "b", ""},
		"the target of a move":            {func(s *scene) { s.copyOn("b", taken(1)); s.MoveTo = "d" }, "b d", ""},
		"a new member joins the others":   {func(s *scene) { s.copyOn("d", taken(1)); s.addVolume() }, "d", ""},
		"unknown to a new store":          {func(s *scene) { s.copyOn("b", taken(1)); s.Volumes[0].Copies, s.Copies = nil, 0 }, "", ""},
	} {
		s := newScene()
		tc.given(s)
		for range 2 { // the second changes nothing
			s.step()
			for _, v := range s.Volumes {
				copies := strings.Join(v.Copies, " ")
				former := strings.Join(v.Handover.FormerCopies, " ")
				if copies != tc.copies || former != tc.former {
					t.Errorf("%s: %s has the copies %q and the former ones %q, want %q and %q", name, v.ID, copies, former, tc.copies, tc.former)
				}
			}
		}
	}
}

func TestDiscardNeedsTheDataElsewhere(t *testing.T) {
	for name, tc := range map[string]struct {
		given func(*scene)
		want  bool
	}{
		"replaced":                   {func(*scene) {}, true},
		"the primary is dead":        {func(s *scene) { s.kill("a") }, false},
		"it hasn't begun the epoch":  {func(s *scene) { s.Volumes[0].Epoch++ }, false},
		"the replacement is dead":    {func(s *scene) { s.kill("c") }, false},
		"the group is moving there":  {func(s *scene) { s.MoveTo = "b" }, false},
		"a failover may need it now": {func(s *scene) { s.Volumes[0].Fence = 1 }, false},
	} {
		s := newScene()
		s.copyOn("c", taken(1))
		s.copyOn("b", taken(1))
		s.step()
		tc.given(s)
		if s.MayDiscard(s.Volumes[0], "b") != tc.want || s.MayDiscard(s.Volumes[0], "c") {
			t.Errorf("%s: want %v for b, and false for c", name, tc.want)
		}
	}
}

func TestPlanFailover(t *testing.T) {
	with := func(s app.Snapshot, name string, kind app.SnapshotKind, epoch uint64) app.Snapshot {
		s.Name = name
		s.Kind = kind
		s.Epoch = epoch
		return s
	}
	for name, tc := range map[string]struct {
		given func(*scene)
		want  string
	}{
		"the newest copy": {func(s *scene) { s.copyOn("b", taken(9), taken(7)); s.copyOn("c", taken(9), taken(2)) }, "c s2"},
		"that can run the app": {func(s *scene) {
			s.copyOn("b", taken(7))
			s.copyOn("c", taken(2))
			s.CanRun = func(c app.Cell) bool { return c.ID != "c" }
		}, "b s7"},
		"only a whole set": {func(s *scene) {
			s.addVolume()
			s.copyOn("b", taken(7), taken(2))
			s.Volumes[1].On["b"].Image.Snapshots = []app.Snapshot{taken(7)}
		}, "b s7"},
		"not what a rollback undid": {func(s *scene) {
			s.copyOn("b", with(taken(99), "base", app.SnapshotManual, 0), with(taken(2), "undone", app.SnapshotTransient, 0))
		}, "b base"},
		"nothing stranded or replaced": {func(s *scene) {
			s.copyOn("b", taken(7), with(taken(3), "x", app.SnapshotStranded, 1), with(taken(2), "y", app.SnapshotReplaced, 1))
		}, "b s7"},
		"an earlier epoch":        {func(s *scene) { s.copyOn("b", with(taken(7), "old", app.SnapshotTransient, 0)) }, "before the last"},
		"no lease":                {func(s *scene) { s.copyOn("b", taken(7)) }, "turn it off"},
		"an incomplete copy":      {func(s *scene) { s.copyOn("b") }, "no cell that answers has a complete copy"},
		"a member without a copy": {func(s *scene) { s.copyOn("b", taken(7)); s.addVolume() }, "db/v2/0, which is used"},
	} {
		s := newScene()
		tc.given(s)
		if _, err := s.PlanFailover(""); err == nil || !strings.Contains(err.Error(), "cell a is up") {
			t.Errorf("%s, while the primary is up: got %v", name, err)
		}
		s.kill("a")
		if f, err := s.PlanFailover(""); !strings.Contains(fmt.Sprint(f.To, " ", f.Snapshot, f.Warnings, err), tc.want) {
			t.Errorf("%s: got %+v, %v, want %q", name, f, err, tc.want)
		}
	}
}

func TestAutomaticFailover(t *testing.T) {
	suspect := func(s *scene) { s.cell("a", func(c *placement.VolumeCell) { c.State = app.CellSuspect }) }
	anHourLater := func(s *scene) { s.kill("a"); s.Now = s.Now.Add(time.Hour) }
	for name, tc := range map[string]struct {
		given func(*scene)
		want  string
	}{
		"dead":                    {func(s *scene) { s.kill("a") }, "<nil>"},
		"alive without a lease":   {func(s *scene) { s.lapsed(1, "b", "c") }, "is up"},
		"suspect":                 {func(s *scene) { suspect(s); s.lapsed(1, "b") }, "still has its lease"},
		"suspect without a lease": {func(s *scene) { suspect(s); s.lapsed(1, "b", "c") }, "<nil>"},
		"slow, with a lease": {func(s *scene) {
			s.cell("a", func(c *placement.VolumeCell) { c.State, c.SlowUntil = app.CellSuspect, groupNow.Add(time.Minute) })
		}, "still has its lease"},
		"not chosen":             {func(s *scene) { s.kill("a"); s.AutoFailover = false }, "turned off"},
		"never confirmed":        {func(s *scene) { s.kill("a"); s.Volumes[0].Handover.Leased = false }, "hadn't confirmed"},
		"a witness is dead":      {func(s *scene) { s.kill("a", "c") }, "cell c, which grants"},
		"a former one is dead":   {func(s *scene) { s.kill("a", "d"); s.Volumes[0].Handover.FormerWitnesses = []string{"d"} }, "cell d, which"},
		"the copy may be behind": {anHourLater, "more than 30s behind"},
		"it wasn't, at the time": {func(s *scene) { anHourLater(s); s.lapsed(0, "b", "c") }, "<nil>"},
		"its clock is ahead": {func(s *scene) {
			s.kill("a")
			s.Cells["b"].Report.HostStatus.ClockSkew = app.Duration(time.Minute)
		}, "behind"},
		"it lacks a rollback":     {func(s *scene) { s.kill("a"); s.Volumes[0].Epoch++ }, "before the last rollback"},
		"the app can't run there": {func(s *scene) { s.kill("a"); s.CanRun = func(app.Cell) bool { return false } }, "can't run"},
	} {
		s := newScene()
		s.copyOn("b", taken(4))
		s.leasedFrom("b", "c")
		tc.given(s)
		_, err := s.AutomaticFailover()
		s.step()
		if !strings.Contains(fmt.Sprint(err), tc.want) || (s.Volumes[0].Fence != 0) != (err == nil) {
			t.Errorf("%s: got %v and the fence %d, want %q", name, err, s.Volumes[0].Fence, tc.want)
		}
	}
}

// A cell reports when it has updated a copy, so its last report says nothing about what it wrote afterwards.
func TestFailoverDoesNotPlayDownTheLoss(t *testing.T) {
	s := newScene()
	s.copyOn("b", taken(60))
	s.kill("a")
	s.cell("a", func(c *placement.VolumeCell) { c.ReportedAt = taken(60).At })
	if f, err := s.PlanFailover(""); err != nil || f.LostAt.Sub(f.CurrentAt) < app.CopyInterval {
		t.Errorf("got %q, %v", f.LossText(), err)
	}
}

func TestFailoverPrefersACellWithRoom(t *testing.T) {
	s := newScene()
	s.copyOn("b", taken(1))
	s.copyOn("c", taken(6))
	s.kill("a")
	s.Fits = func(cell string) bool { return cell == "c" }
	if f, err := s.PlanFailover(""); err != nil || f.To != "c" {
		t.Errorf("got %+v, %v", f, err)
	}
	if f, err := s.PlanFailover("b"); err != nil || !strings.Contains(fmt.Sprint(f.Warnings), "lacks the memory") {
		t.Errorf("got %+v, %v", f, err)
	}
}

func TestVolumesAvoidTheOnlyBrain(t *testing.T) {
	for _, pair := range [][2]string{{"b", "c"}, {"c", "b"}} {
		brain, other := pair[0], pair[1]
		s := newScene()
		s.AutoFailover = true
		s.copyOn("b", taken(1))
		s.copyOn("c", taken(1))
		s.cell(brain, func(c *placement.VolumeCell) { c.HasOnlyBrain = true })
		if to, err := s.MoveTarget(); to != other {
			t.Errorf("with the brain on %s, a move goes to %q (%v)", brain, to, err)
		}

		s.kill("a")
		if f, err := s.PlanFailover(""); f.To != other {
			t.Errorf("with the brain on %s, a failover goes to %q (%v)", brain, f.To, err)
		}
		s.copyOn(brain, taken(0))
		if f, err := s.PlanFailover(""); f.To != brain {
			t.Errorf("with a newer copy beside the brain on %s, a failover goes to %q (%v)", brain, f.To, err)
		}
	}
}

func TestCatchUp(t *testing.T) {
	for name, tc := range map[string]struct {
		on   map[string]app.VolumeImage
		want string
	}{
		"nothing new":              {map[string]app.VolumeImage{"b": {Epoch: 1}}, "a 1"},
		"a former primary":         {map[string]app.VolumeImage{"b": {Epoch: 0, Live: true}}, "a 1"},
		"a rival":                  {map[string]app.VolumeImage{"b": {Epoch: 1, Live: true}}, "a 1"},
		"a rollback was forgotten": {map[string]app.VolumeImage{"a": {Epoch: 3, Live: true}}, "a 3"},
		"a failover was forgotten": {map[string]app.VolumeImage{"b": {Epoch: 2}, "c": {Epoch: 2, Live: true}}, "c 2"},
		"only a copy knows":        {map[string]app.VolumeImage{"b": {Epoch: 3}, "c": {Epoch: 2, Live: true}}, app.UnknownCell + " 3"},
	} {
		v := newScene().Volumes[0]
		for cell, image := range tc.on {
			v.On[cell] = &app.ReportedVolume{Image: &image}
		}
		if next, changed := v.CatchUp(groupNow); fmt.Sprint(next.Cell, " ", next.Epoch) != tc.want || changed == (tc.want == "a 1") {
			t.Errorf("%s: got %+v, %v, want %s", name, next, changed, tc.want)
		}
	}
}
