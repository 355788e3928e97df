package clustertest_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// A drill causes faults at chosen moments, under the checks of TestVolumeSoak. Its app, single, has one volume with one copy.
type drill struct {
	*soak
	stops atomic.Pointer[chan struct{}] // the next instance that stops takes it, and ends when it's closed
}

// newDrill adds cells and the app to a cluster.
func newDrill(t *testing.T, c *clustertest.Cluster, autoFailover bool, cells ...string) *drill {
	needs.Btrfs(t)

	d := &drill{soak: &soak{Cluster: c, t: t, ledger: newLedger(t), counts: map[string]int{}}}
	c.Program("writer", func(p *clustertest.Process) int {
		code := d.ledger.write(p)
		if hold := d.stops.Swap(nil); hold != nil {
			select {
			case <-*hold:
			case <-p.Killed:
			}
		}
		return code
	})

	for _, id := range cells {
		d.cells = append(d.cells, c.AddCell(id, clustertest.WithPeerPort))
	}

	a := app.App{Name: "single", Scale: app.Scale{Instances: 1, StopGrace: app.Duration(time.Hour)}}
	a.Image = clustertest.Image
	a.Command = []string{"writer"}
	a.Check.Type = app.CheckNone
	a.MemoryMB = 64
	a.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
	settings := app.VolumeSettings{Copies: new(1), AutoFailover: &autoFailover}
	c.Wait("the cells can have copies", func() bool {
		return c.ChangeVolumeSettings(t.Context(), app.VolumeSettingsChange{Cluster: true, Set: settings}) == nil
	})
	must(c.CreateApp(t.Context(), a))(t)
	return d
}

func (d *drill) cell(id string) *clustertest.Node {
	return d.cells[slices.IndexFunc(d.cells, func(n *clustertest.Node) bool { return n.Name == id })]
}

// await returns the volume once a condition is true of it.
func (d *drill) await(what string, holds func(app.VolumeStatus) bool) (v app.VolumeStatus) {
	d.t.Helper()
	defer func() {
		if d.t.Failed() {
			d.t.Logf("the volume is %#v", v)
		}
	}()
	d.Wait(what, func() bool {
		all, _ := d.Volumes(d.t.Context()) // none while no brain leads
		i := slices.IndexFunc(all, func(v app.VolumeStatus) bool { return v.App == "single" })
		if i >= 0 {
			v = all[i]
		}
		return i >= 0 && holds(v)
	})
	return v
}

// awaitWrites waits until the app writes, and all that it has acknowledged is live or stranded.
func (d *drill) awaitWrites() app.VolumeStatus {
	d.t.Helper()
	since := time.Now()
	return d.await("the app writes, and no write is missing", func(v app.VolumeStatus) bool {
		return v.Image != nil && d.ledger.writesSince("single", since) && d.findWrites(v) == ""
	})
}

// awaitProtection waits until the volume could fail over.
func (d *drill) awaitProtection() app.VolumeStatus {
	d.t.Helper()
	d.awaitWrites()
	return d.await("the volume is protected", func(v app.VolumeStatus) bool {
		return v.Pending() == "" && v.Problem == "" && len(v.Handover.FormerWitnesses) == 0 &&
			len(v.CopyStatus) == 1 && time.Since(v.CopyStatus[0].CurrentAt) < 2*app.CopyInterval
	})
}

// awaitFailover waits until the volume has left its cell. It asks for that if a busy machine has let the copy get too old.
func (d *drill) awaitFailover(from app.VolumeStatus) {
	d.t.Helper()
	d.await("the volume fails over", func(v app.VolumeStatus) bool {
		if strings.Contains(v.Problem, "behind") {
			_, err := d.FailOverVolume(d.t.Context(), v.ID, app.VolumeFailoverRequest{})
			d.t.Logf("asked for the failover (%v), because %s", err, v.Problem)
		}
		return v.Cell != from.Cell
	})
}

// whileStopping calls begin, and calls then while the instance that this stops hasn't ended yet.
func (d *drill) whileStopping(begin, then func()) {
	d.t.Helper()
	hold := make(chan struct{})
	defer close(hold)
	d.stops.Store(&hold)
	begin()
	d.Wait("the instance is being stopped", func() bool { return d.stops.Load() == nil })
	then()
}

// withholdPromises keeps a cell from saving its leases, so that it confirms no fence and no witnesses until allow is called.
func (d *drill) withholdPromises(cell string) (allow func()) {
	file := filepath.Join(d.cell(cell).DataDir, "cell", "leases.json")
	d.Wait("a directory is in the way", func() bool { _ = os.Remove(file); return os.Mkdir(file, 0o700) == nil })
	return func() { must(0, os.Remove(file))(d.t) }
}

// replaceLeader switches the leader off until another brain leads.
func (d *drill) replaceLeader() {
	d.t.Helper()
	d.WaitVoters(3)
	old := d.Leader()
	old.PowerOff()
	d.Leader()
	old.Start()
}

// move starts to move the volume to its copy, and returns a channel for the result.
func (d *drill) move(v app.VolumeStatus) <-chan error {
	result := make(chan error, 1)
	go func() {
		for ctx := d.t.Context(); ; backoff.Sleep(ctx, 100*time.Millisecond) {
			err := d.MoveVolume(ctx, v.ID, api.VolumeMoveRequest{Cell: v.Copies[0]}, func(app.VolumeProgress) {})
			if err == nil || !strings.Contains(err.Error(), "doesn't answer") { // otherwise a cell is slow, and nothing has begun
				result <- err
				return
			}
		}
	}()
	return result
}

// The leader loses its power in the middle of a move, of a backup and of a failover. They share a cluster, which takes long to start.
func TestVolumesOutlastTheLeader(t *testing.T) {
	tier.Manual(t, "make volume-soak")
	if os.Getenv("VOLUME_FAULTS") == "" {
		t.Skip("run it with make volume-soak") // with etcd, it waits for leases in real time
	}
	t.Parallel()
	c := clustertest.New(t, "--volume-backups", t.TempDir())
	ctx := t.Context()
	c.AddBrain("brain-second")
	c.AddBrain("brain-third")
	d := newDrill(t, c, false, "a", "b", "c")
	c.WaitVoters(3)
	c.SetPassphrase()

	t.Log("a move ends with the term, and can be repeated")
	v := d.awaitProtection()
	var moved <-chan error
	d.whileStopping(func() { moved = d.move(v) }, d.replaceLeader)
	if err, now := <-moved, d.awaitWrites(); err == nil || now.Cell != v.Cell {
		t.Fatalf("the move has ended with %v, and the volume is on cell %s", err, now.Cell)
	}
	v = d.awaitProtection()
	must(0, <-d.move(v))(t)
	if now := d.awaitWrites(); now.Cell != v.Copies[0] || len(now.Stranded) > 0 {
		t.Fatalf("after the second move: %#v", now)
	}

	t.Log("the next leader makes the planned backup again")
	cluster := app.BackupScope{Cluster: true}
	plan := app.VolumeBackupPlan{Cron: "@every 1s", BackupOptions: app.BackupOptions{Stop: true}}
	d.whileStopping(func() { must(0, c.PlanBackups(ctx, cluster, plan))(t) }, d.replaceLeader)
	c.Wait("the cluster has a backup", func() bool {
		all, _ := c.VolumeBackups(ctx)
		return slices.ContainsFunc(all, func(b app.VolumeBackup) bool { return b.State }) &&
			slices.ContainsFunc(all, func(b app.VolumeBackup) bool { return b.Volume.App == "single" })
	})
	must(0, c.PlanBackups(ctx, cluster, app.VolumeBackupPlan{}))(t)

	t.Log("the next leader completes an automatic failover")
	must(0, c.ChangeVolumeSettings(ctx, app.VolumeSettingsChange{Cluster: true, Set: app.VolumeSettings{AutoFailover: new(true)}}))(t)
	v = d.awaitProtection()
	allow := d.withholdPromises(v.Copies[0])
	d.cell(v.Cell).PowerOff()
	d.await("the volume is fenced", func(v app.VolumeStatus) bool { return v.Fence != 0 || strings.Contains(v.Problem, "behind") })
	d.replaceLeader()
	allow()
	d.awaitFailover(v)
	d.cell(v.Cell).Start()
	if now := d.awaitWrites(); now.Epoch <= v.Epoch {
		t.Errorf("after the failover: %#v", now)
	}

	t.Log("a later leader restores the backup")
	saved := backupsOf(t, c, "single/data/0")[0]
	restored := must(c.RestoreVolume(ctx, saved.Name, api.VolumeRestoreRequest{Volume: "copy/data/0"}, func(app.VolumeProgress) {}))(t)
	on := d.cell(restored.Cell)
	c.Wait("the new volume has the journal", func() bool {
		journal, _ := os.ReadFile(filepath.Join(on.DataDir, findVolume(t, c, "copy/data/0").Dir, "journal"))
		return strings.HasPrefix(string(journal), "1\n")
	})
}

// The volume's cell can't reach its witnesses, although they and the brain reach it.
func TestOneWayPartitions(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testOneWayPartitions)
}

func testOneWayPartitions(t *testing.T) {
	d := newDrill(t, clustertest.New(t), true, "a", "b", "c")
	v := d.awaitProtection()
	primary := d.cell(v.Cell)
	unless := func(now app.VolumeStatus) bool { return now.Cell != v.Cell } // a busy machine can cause a failover
	primary.Block(d.cell(v.Copies[0]))
	leaseEnd := time.Now().Add(app.LeaseDuration)
	d.await("the other witness is enough, and the copy is reported", func(now app.VolumeStatus) bool {
		reported := slices.ContainsFunc(now.CopyStatus, func(c app.CopyStatus) bool { return strings.Contains(c.Problem, "can't reach") })
		return (reported && d.ledger.writesSince("single", leaseEnd)) || unless(now)
	})

	primary.Block(d.cells...)
	d.await("the instance is frozen", func(now app.VolumeStatus) bool {
		return unless(now) || slices.ContainsFunc(d.Status("single").Instances, func(in app.Instance) bool { return in.Cause == app.CauseLease })
	})
	primary.Block()
	d.awaitProtection()
}

// A witness is replaced, but doesn't hear of that, and the volume's cell is cut off before it has confirmed the change. So for all
// that the brain knows, it still gets leases.
func TestFailoverWaitsForAFormerWitness(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testFailoverWaitsForAFormerWitness)
}

func testFailoverWaitsForAFormerWitness(t *testing.T) {
	d := newDrill(t, clustertest.New(t), true, "a", "b", "c", "d")
	replaceWitness := func(v app.VolumeStatus, before func(*clustertest.Node)) *clustertest.Node {
		old := d.cell(v.Witnesses[slices.IndexFunc(v.Witnesses, func(id string) bool { return id != v.Copies[0] })])
		before(old)
		must(0, d.Drain(t.Context(), old.Name, 0))(t)
		d.await("the witness is replaced", func(v app.VolumeStatus) bool { return !slices.Contains(v.Witnesses, old.Name) })
		return old
	}
	first := replaceWitness(d.awaitProtection(), func(*clustertest.Node) {})
	v := d.awaitProtection() // so the cell has confirmed that change
	must(0, d.Undrain(t.Context(), first.Name))(t)

	allow := d.withholdPromises(v.Cell)
	former := replaceWitness(v, func(n *clustertest.Node) { n.Block(d.Brain) })
	d.cell(v.Cell).Disconnect()
	d.await("the brain has given up on the cell", func(v app.VolumeStatus) bool {
		return v.Fence != 0 || strings.Contains(v.Problem, "doesn't fail over by itself")
	})
	time.Sleep(app.LeaseDuration) // for the others to confirm the fence
	if now := findVolume(t, d.Cluster, "single/data/0"); now.Cell != v.Cell {
		t.Errorf("it has failed over although cell %s may still grant leases: %#v", former.Name, now)
	}

	former.Block()
	d.awaitFailover(v)
	allow()
	d.cell(v.Cell).Reconnect()
	d.awaitWrites()
}
