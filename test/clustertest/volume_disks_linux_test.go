package clustertest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/diskspace/disktest"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// newDiskDrill returns a drill whose protected volume is on a cell with a disk of its own.
func newDiskDrill(t *testing.T, autoFailover bool) (*drill, app.VolumeStatus, *clustertest.Node) {
	d := newDrill(t, clustertest.New(t), autoFailover, "a", "b")
	d.awaitWrites()
	n := d.AddCell("c", clustertest.WithPeerPort)
	d.cells = append(d.cells, n)
	d.giveDisk(n)

	v := d.awaitProtection()
	d.Wait("the volume has moved", func() bool {
		return d.MoveVolume(t.Context(), v.ID, api.VolumeMoveRequest{Cell: n.Name}, func(app.VolumeProgress) {}) == nil
	})
	return d, d.awaitProtection(), n
}

func TestDeadDiskFailsOver(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testDeadDiskFailsOver)
}

func testDeadDiskFailsOver(t *testing.T) {
	d, _, n := newDiskDrill(t, true)
	must(0, disktest.Kill(n.DataDir))(t)
	died := time.Now()
	d.Wait("the app writes again", func() bool { return d.ledger.writesSince("single", died.Add(time.Second)) })
	if took := time.Since(died); took > 30*time.Second {
		t.Errorf("it took %v", took)
	}

	d.cutPower(n)
	n.Start()
	d.awaitWrites()
}

func TestFullDiskLosesNothing(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testFullDiskLosesNothing)
}

func testFullDiskLosesNothing(t *testing.T) {
	d, _, n := newDiskDrill(t, true)
	disktest.Fill(t, n.DataDir, 0)
	d.await("the volume has left", func(v app.VolumeStatus) bool { return v.Cell != n.Name })
	if v := d.awaitWrites(); d.counts["stranded writes"] > 0 || v.Handover.LastFence != 0 {
		t.Errorf("it has failed over: %#v", v)
	}
}

// Whoever fills the disk also takes the reserves, so no move works.
func TestOtherTenantsCauseNoFailover(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testOtherTenantsCauseNoFailover)
}

func testOtherTenantsCauseNoFailover(t *testing.T) {
	d, v, n := newDiskDrill(t, true)
	must(d.AddUser(t.Context(), api.UserRequest{Name: "ann", Role: "editor", Projects: []string{"lab"}}))(t)
	for _, name := range []string{".reserve", ".reserve-move"} {
		must(0, os.Link(filepath.Join(n.DataDir, "cell", "volumes", name), filepath.Join(n.DataDir, name)))(t)
	}

	// A few blocks can be enough for a move, so the record of its snapshot is blocked as well.
	record := filepath.Join(n.DataDir, "cell", "volumes", v.ID+".image", "record.json")
	d.Wait("a directory is in the way", func() bool { _ = os.Remove(record); return os.Mkdir(record, 0o700) == nil })
	free := disktest.Fill(t, n.DataDir, 0)
	d.await("the move has failed", func(v app.VolumeStatus) bool { return strings.Contains(v.Problem, "other projects") })
	if f := must(d.PlanVolumeFailover(t.Context(), v.ID, ""))(t); f.From != n.Name {
		t.Errorf("a failover on request would be %+v", f)
	}

	must(0, d.RemoveUser(t.Context(), "ann"))(t)
	d.await("the volume fails over", func(v app.VolumeStatus) bool { return v.Cell != n.Name })
	free()
	must(0, os.Remove(record))(t)
	d.awaitWrites()
}
