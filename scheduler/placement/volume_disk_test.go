package placement_test

import (
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

func TestVolumeOnAFaultyDisk(t *testing.T) {
	fault := func(cell string, kind app.DiskFaultKind, age int) func(*scene) {
		return func(s *scene) {
			s.cell(cell, func(c *placement.VolumeCell) { c.DiskFault = app.DiskFault{Kind: kind, Since: taken(age).At} })
		}
	}
	failing := fault("a", app.DiskFailing, 95)
	full := fault("a", app.DiskOutOfSpace, 95)
	unwritable := func(s *scene) { s.Volumes[0].On["a"].Unwritable = true }
	ended := func(s *scene) { s.Volumes[0].On["a"].WritesEndedAt = taken(95).At }
	tried := func(s *scene) { s.MoveEndedAt = groupNow }
	wroteOn := func(s *scene) { s.cell("a", func(c *placement.VolumeCell) { c.DiskFault.WroteAt = taken(5).At }) }
	tenants := func(s *scene) { s.HasOtherTenants = true }

	type given = []func(*scene)
	for name, c := range map[string]struct {
		given                 given
		manual, moves, fenced bool
	}{
		"healthy":                   {nil, false, false, false},
		"failing":                   {given{failing, tenants}, true, false, true},
		"hanging":                   {given{fault("a", app.DiskHanging, 95)}, true, false, true},
		"slow":                      {given{fault("a", app.DiskStalled, 95)}, true, false, false},
		"copy was behind":           {given{fault("a", app.DiskFailing, 5)}, true, false, false},
		"image still takes writes":  {given{failing, wroteOn}, true, false, false},
		"copy's disk fails too":     {given{failing, fault("b", app.DiskFailing, 5)}, false, false, false},
		"no lease":                  {given{failing, func(s *scene) { s.Volumes[0].Handover.Leased = false }}, true, false, false},
		"full but unharmed":         {given{full}, false, false, false},
		"full":                      {given{full, unwritable, ended}, true, true, false},
		"full and manual":           {given{full, unwritable, func(s *scene) { s.AutoFailover = false }}, true, false, false},
		"move has failed":           {given{full, unwritable, ended, tried}, true, true, true},
		"move in progress":          {given{full, unwritable, ended, tried, func(s *scene) { s.MoveTo = "b" }}, true, true, false},
		"app may write again":       {given{full, unwritable, tried}, true, true, false},
		"others may have filled it": {given{full, unwritable, ended, tried, tenants}, true, true, false},
	} {
		s := newScene()
		s.copyOn("b", taken(100))
		s.leasedFrom("b", "c")
		for _, change := range c.given {
			change(s)
		}

		if _, err := s.PlanFailover(""); (err == nil) != c.manual || s.NeedsRescue() != c.moves {
			t.Errorf("%s: a manual failover gives %v, and a move is due: %v", name, err, s.NeedsRescue())
		}

		s.step()
		if f := s.step(); f != nil || (s.Volumes[0].Fence != 0) != c.fenced {
			t.Errorf("%s: the fence is %d, and before it's confirmed the failover is %v", name, s.Volumes[0].Fence, f)
		}
	}
}
