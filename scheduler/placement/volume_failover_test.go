package placement_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler/placement"
)

const modelLease = 5 * time.Second

// A modelCell follows the rules that package app gives for primaries, copies and witnesses, and nothing more.
type modelCell struct {
	id      string
	heard   int              // index of the last assignment that it got
	is      app.StoredVolume // that one
	image   *app.VolumeImage
	granted time.Time            // as a witness: the end of its last lease
	leases  map[string]time.Time // as the primary: their ends, by witness; nil: it has had none in this epoch, and needs none
	reports []wire.CellReport    // all that it has sent
	deaf    bool                 // to the brain
}

func (c *modelCell) serves(now time.Time) bool {
	for _, end := range c.leases {
		if end.After(now) {
			return true
		}
	}
	return c.image != nil && c.image.Live && c.leases == nil
}

func (c *modelCell) hear(v app.StoredVolume) error {
	c.is = v
	if c.image != nil && c.image.Epoch < v.Epoch {
		c.image.Epoch = v.Epoch
		c.image.Live = v.Cell == c.id
		c.leases = nil
		if c.image.Live && !slices.ContainsFunc(c.image.Snapshots, func(s app.Snapshot) bool { return s.Name == v.Base }) {
			return fmt.Errorf("cell %s lacks the base %s", c.id, v.Base)
		}
	}
	return nil
}

// serve is one round of a primary with another cell.
func (c *modelCell) serve(other *modelCell, now time.Time) {
	if c.image == nil || !c.image.Live || other.is.Cell != c.id || other.is.Epoch != c.image.Epoch || other.is.Fence != 0 {
		return
	}

	if slices.Contains(c.is.Witnesses, other.id) {
		other.granted = now.Add(modelLease)
		if c.leases == nil {
			c.leases = map[string]time.Time{}
		}
		c.leases[other.id] = other.granted
	}

	if slices.Contains(c.is.Copies, other.id) {
		other.image = &app.VolumeImage{Epoch: c.image.Epoch, CurrentAt: now, Snapshots: []app.Snapshot{
			{Name: app.SnapshotName(now), Kind: app.SnapshotTransient, At: now, Epoch: c.image.Epoch},
		}}
	}
}

func (c *modelCell) report(now time.Time) {
	r := capableReport()
	if c.image != nil {
		r.Volumes = []app.ReportedVolume{{ID: "v1", Image: new(*c.image)}}
	}
	if !c.granted.After(now) {
		r.Lapses = []app.VolumeLapse{{ID: "v1", At: c.granted}}
		if c.is.Fence != 0 {
			r.Fences = []app.VolumeFence{{ID: "v1", Fence: c.is.Fence}}
		}
	}

	confirms := c.leases != nil
	for witness, end := range c.leases {
		confirms = confirms && (slices.Contains(c.is.Witnesses, witness) || !end.After(now))
	}

	if confirms {
		r.Leases = []app.VolumeLease{{ID: "v1", Epoch: c.is.Epoch, WitnessVersion: c.is.WitnessVersion}}
	}
	c.reports = append(c.reports, r)
}

// Links break one by one, assignments arrive late, old reports arrive after new ones, and what the brain believes about the
// cells has nothing to do with the truth. Yet only one cell ever serves the volume, and the new primary has its base.
func TestFailoversNeverMakeTwoWriters(t *testing.T) {
	failovers := 0
	for seed := range uint64(60) {
		n, err := runFailoverModel(rand.New(rand.NewPCG(seed, 31)))
		failovers += n
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	if failovers < 100 {
		t.Errorf("only %d failovers: the test proves little", failovers)
	}
}

func runFailoverModel(rnd *rand.Rand) (failovers int, err error) {
	s := newScene()
	s.AutoFailover = true
	s.Copies = 1 + rnd.IntN(2)
	v := &s.Volumes[0]
	stored := []app.StoredVolume{s.Volumes[0].StoredVolume}
	var cells []*modelCell
	for _, id := range []string{"a", "b", "c", "d", "e"} {
		cells = append(cells, &modelCell{id: id, is: stored[0]})
		s.Cells[id] = placement.VolumeCell{Cell: app.Cell{ID: id, State: app.CellAlive}}
	}

	cells[0].image = &app.VolumeImage{Epoch: 1, Live: true}
	cut := map[[2]string]bool{}
	for range 400 {
		s.Now = s.Now.Add(time.Second)
		c, other := cells[rnd.IntN(len(cells))], cells[rnd.IntN(len(cells))]
		switch rnd.IntN(24) {
		case 5: // the primary seems dead, and may go on with some of the others
			c = cells[v.Cell[0]-'a']
			c.deaf = true
			s.cell(c.id, func(c *placement.VolumeCell) { c.State = app.CellDead })
		case 6:
			clear(cut)
			for _, c := range cells {
				c.deaf = false
				s.cell(c.id, func(c *placement.VolumeCell) { c.State, c.Gone = app.CellAlive, false })
			}
		case 0:
			cut[[2]string{c.id, other.id}] = rnd.IntN(4) == 0
		case 1:
			c.deaf = rnd.IntN(3) == 0
		case 2, 7, 8, 9:
			s.cell(c.id, func(c *placement.VolumeCell) { c.Draining, c.Gone = rnd.IntN(4) == 0, c.State == app.CellDead })
		case 3, 4:
			states := []app.CellState{app.CellAlive, app.CellAlive, app.CellAlive, app.CellSuspect, app.CellDead}
			s.cell(c.id, func(c *placement.VolumeCell) { c.State, c.Gone = states[rnd.IntN(len(states))], false })
		}

		var serving []string
		for _, c := range cells {
			if !c.deaf && rnd.IntN(4) > 0 {
				c.heard = max(c.heard, len(stored)-1-rnd.IntN(3))
				if err := c.hear(stored[c.heard]); err != nil {
					return failovers, err
				}
			}

			for _, other := range cells {
				if other != c && !cut[[2]string{c.id, other.id}] {
					c.serve(other, s.Now)
				}
			}

			c.report(s.Now)
			if rnd.IntN(4) > 0 {
				late := rnd.IntN(2) * rnd.IntN(2) * rnd.IntN(20)
				r := c.reports[max(len(c.reports)-1-late, 0)]
				s.cell(c.id, func(c *placement.VolumeCell) { c.Report = r })
				delete(v.On, c.id)
				if len(r.Volumes) > 0 {
					v.On[c.id] = &r.Volumes[0]
				}
			}
		}

		for _, c := range cells {
			if c.serves(s.Now) {
				serving = append(serving, c.id)
			}
		}
		if len(serving) > 1 {
			return failovers, fmt.Errorf("the cells %v serve at once, with %+v", serving, v.VolumeAssignment)
		}
		if s.step() != nil {
			failovers++
		}
		stored = append(stored, v.StoredVolume)
	}

	return failovers, nil
}
