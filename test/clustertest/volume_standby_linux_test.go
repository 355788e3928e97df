package clustertest_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// outage switches all cells off for longer than a copy may be behind, and then starts all but one.
func (d *drill) outage(lost string) {
	for _, n := range d.cells {
		n.PowerOff()
	}
	time.Sleep(2 * app.MaxFailoverLag)
	for _, n := range d.cells {
		if n.Name != lost {
			n.Start()
		}
	}
}

func TestFailoverAfterAnOutage(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testFailoverAfterAnOutage)
}

func testFailoverAfterAnOutage(t *testing.T) {
	d := newDrill(t, clustertest.New(t), true, "a", "b", "c")
	v := d.awaitProtection()
	time.Sleep(app.LeaseDuration) // for the witnesses to hear of the copy
	d.outage(v.Cell)
	d.await("the volume fails over by itself", func(now app.VolumeStatus) bool { return now.Cell != v.Cell })
	d.cell(v.Cell).Start()
	v = d.awaitProtection()

	t.Log("a copy that was behind before the outage isn't used")
	time.Sleep(app.LeaseDuration)
	other := v.Witnesses[slices.IndexFunc(v.Witnesses, func(id string) bool { return id != v.Copies[0] })]
	must(0, d.Drain(t.Context(), other, 0))(t) // so that it only grants leases
	d.cell(v.Copies[0]).PowerOff()
	time.Sleep(app.MaxFailoverLag)
	d.outage(v.Cell)
	time.Sleep(app.MaxFailoverLag)
	d.await("the volume waits", func(now app.VolumeStatus) bool { return now.Cell == v.Cell && strings.Contains(now.Problem, "behind") })
}

func TestUnreachableCopyIsReplaced(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testUnreachableCopyIsReplaced)
}

func testUnreachableCopyIsReplaced(t *testing.T) {
	d := newDrill(t, clustertest.New(t), true, "a", "b", "c")
	v := d.awaitProtection()
	d.cell(v.Cell).Block(d.cell(v.Copies[0]))
	time.Sleep(app.MaxFailoverLag)
	d.await("the copy is replaced", func(now app.VolumeStatus) bool { return !slices.Contains(now.Copies, v.Copies[0]) })
	d.awaitProtection()
}

func TestFailoverEndsWhereTheAppFits(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testFailoverEndsWhereTheAppFits)
}

func testFailoverEndsWhereTheAppFits(t *testing.T) {
	d := newDrill(t, clustertest.New(t), false, "a", "b", "c")
	v := d.awaitProtection()
	d.cell(v.Cell).PowerOff()
	d.await("the cell is lost", func(v app.VolumeStatus) bool { return v.CellUnavailable })

	crowded := v.Copies[0]
	filler := app.App{Name: "filler", Scale: app.Scale{Instances: 1}}
	filler.Image = clustertest.Image
	filler.MemoryMB = d.Cell(crowded).Capacity.MemoryMB
	filler.PlacementRules.Cell = crowded
	must(d.CreateApp(t.Context(), filler))(t)
	d.WaitRunning("filler", 1)

	must(d.FailOverVolume(t.Context(), v.ID, app.VolumeFailoverRequest{}))(t)
	d.await("the volume moves on", func(now app.VolumeStatus) bool { return now.Cell != v.Cell && now.Cell != crowded })
	d.cell(v.Cell).Start()
	d.awaitWrites()
}
