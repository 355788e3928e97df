package clustertest_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells/volumes"
	"lattice/internal/diskspace/disktest"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

const (
	faultsPerCluster = 50 // so that a failure has a log that can be read, and clusters can run side by side
	faultsPerRound   = 5  // after which everything is repaired and checked
	longestFault     = 4 * time.Second
)

// TestVolumeSoak is 'make volume-soak'. It cuts cells off, kills them, cuts their power, and kills and fills their disks, at random
// and several at a time, while apps write to volumes that fail over by themselves.
// The brain, the cells, btrfs and the disks are real; the containers
// and the firewall that enforces leases are clustertest's.
func TestVolumeSoak(t *testing.T) {
	tier.Manual(t, "make volume-soak")
	faults, _ := strconv.Atoi(os.Getenv("VOLUME_FAULTS"))
	if faults == 0 {
		t.Skip("run it with make volume-soak")
	}

	seed, _ := strconv.ParseUint(os.Getenv("VOLUME_SEED"), 10, 64)
	seed = cmp.Or(seed, rand.Uint64N(1e9))
	var mu sync.Mutex
	total := map[string]int{}
	t.Cleanup(func() { fmt.Printf("SEED=%d: %v\n", seed, total) })

	for i := range (faults + faultsPerCluster - 1) / faultsPerCluster {
		seed := seed + uint64(i)
		t.Run(fmt.Sprint("SEED=", seed), func(t *testing.T) {
			t.Parallel()
			s := newSoak(t, seed)
			defer func() {
				mu.Lock()
				defer mu.Unlock()
				fmt.Printf("%s: failed: %v, %v\n", t.Name(), t.Failed(), s.counts)
				for what, n := range s.counts {
					total[what] += n
				}
			}()

			var backups [][]byte
			for left := min(faultsPerCluster, faults-i*faultsPerCluster); left > 0 && !t.Failed(); left -= faultsPerRound {
				backups = append(backups, s.Backup())
				s.round(min(left, faultsPerRound))
				if len(backups)%2 == 0 {
					s.restoreBrain(backups[s.random.IntN(len(backups))])
				}
			}
			s.counts["failovers"], s.counts["acknowledged writes"] = s.ledger.summary()
		})
	}
}

// A soak is one cluster under test.
type soak struct {
	*clustertest.Cluster
	t      *testing.T
	random *rand.Rand
	cells  []*clustertest.Node
	repair map[*clustertest.Node]func() // for each node that has a fault
	ledger *ledger
	sums   map[string]snapshotSum // by volume ID and snapshot
	counts map[string]int

	deadDisks sync.Map // the keys are the nodes whose disks return errors
}

// soakApps has the volumes and the number of copies of each app.
var soakApps = []struct {
	name    string
	volumes []string
	copies  int
}{{"single", []string{"data"}, 1}, {"pair", []string{"data", "log"}, 2}}

func newSoak(t *testing.T, seed uint64) *soak {
	s := &soak{
		Cluster: clustertest.New(t, clustertest.WithShortIntervals), t: t, random: rand.New(rand.NewPCG(seed, 0)),
		repair: map[*clustertest.Node]func(){}, ledger: newLedger(t), sums: map[string]snapshotSum{}, counts: map[string]int{},
	}
	s.Program("writer", s.ledger.write)
	for _, id := range []string{"a", "b", "c"} {
		n := s.AddCell(id, clustertest.WithPeerPort, clustertest.WithShortIntervals)
		s.cells = append(s.cells, n)
		s.giveDisk(n)
	}

	for _, a := range soakApps {
		spec := app.Spec{Image: clustertest.Image, Command: []string{"writer"}, Check: app.Check{Type: app.CheckNone}}
		for _, name := range a.volumes {
			spec.Volumes = append(spec.Volumes, app.Volume{Source: name, Path: "/" + name})
		}
		settings := map[string]app.VolumeSettings{app.AllVolumes: {Copies: &a.copies, AutoFailover: new(true)}}
		must(s.CreateApp(t.Context(), app.App{Name: a.name, Spec: spec, Scale: app.Scale{Instances: 1, VolumeSettings: settings}}))(t)
	}

	s.settle()
	return s
}

// round causes faults, repairs all, and checks that no write is missing.
func (s *soak) round(faults int) {
	for faults > 0 {
		n := s.cells[s.random.IntN(len(s.cells))]
		if s.random.IntN(10) == 0 {
			n = s.Brain
		}
		if s.repair[n] == nil {
			s.harm(n)
			faults--
		}

		s.watch(time.Duration(s.random.Int64N(int64(longestFault))))
		for _, n := range append([]*clustertest.Node{s.Brain}, s.cells...) {
			if s.random.IntN(4) > 0 || faults == 0 {
				s.heal(n)
			}
		}
		s.watch(time.Duration(s.random.Int64N(int64(longestFault / 2))))
	}
	s.settle()
}

// harm causes a random fault on a node.
func (s *soak) harm(n *clustertest.Node) {
	kinds := []string{"cuts", "kills", "kills with a cut", "restarts", "power losses", "power losses", "power losses", "cuts"}
	if n != s.Brain {
		kinds = append(kinds, "dead disks", "full disks")
	}
	kind := kinds[s.random.IntN(len(kinds))]
	if n == s.Brain && kind == "power losses" { // it has no disk of its own
		kind = "kills with a cut"
	}

	s.t.Logf("FAULT at %s on %s: %s", time.Now().Format(time.StampMilli), n.Name, kind)
	s.counts[kind]++
	s.repair[n] = n.Start
	switch kind {
	case "cuts":
		n.Disconnect()
		s.repair[n] = n.Reconnect
	case "dead disks":
		must(0, disktest.Kill(n.DataDir))(s.t)
		s.deadDisks.Store(n, nil)
		s.watch(longestFault) // the cell needs a few seconds to be sure
		s.repair[n] = func() {
			s.cutPower(n)
			s.deadDisks.Delete(n)
			n.Start()
		}
	case "full disks":
		ended := s.ledger.noteFullDisk()
		free := disktest.Fill(s.t, n.DataDir, 0)
		s.repair[n] = func() {
			free()
			ended()
		}
	case "restarts":
		n.Stop()
	case "power losses":
		s.cutPower(n)
	default: // it can't tell anybody that it stops, and its containers go on
		n.Disconnect()
		n.Stop()
		if kind == "kills" {
			n.Reconnect()
		}
	}
}

func (s *soak) heal(n *clustertest.Node) {
	if repair := s.repair[n]; repair != nil {
		s.t.Logf("REPAIR at %s of %s", time.Now().Format(time.StampMilli), n.Name)
		delete(s.repair, n)
		repair()
	}
}

// restoreBrain puts the brain back to a time before some failovers. The apps must go on without a command.
func (s *soak) restoreBrain(backup []byte) {
	s.t.Logf("FAULT at %s: an old backup of the brain is restored", time.Now().Format(time.StampMilli))
	s.counts["restores of the brain"]++
	s.Brain.Stop()
	s.Restore(backup)
	s.Brain.Start()

	for _, a := range soakApps {
		s.WaitRunning(a.name, 1)
	}
	s.settle()
	s.Wait("no stray is left", func() bool {
		strays, err := s.Strays(s.t.Context())
		return err == nil && len(strays) == 0
	})
}

// watch keeps comparing snapshots for some time.
func (s *soak) watch(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(min(400*time.Millisecond, time.Until(end))) {
		s.compareSnapshots()
	}
}

// settle waits until the apps write, their copies follow, and all writes so far are found. Then it removes the stranded snapshots.
func (s *soak) settle() {
	began := time.Now()
	said := time.Now()
	problem := ""
	var all []app.VolumeStatus

	for deadline := began.Add(3 * time.Minute); ; s.watch(200 * time.Millisecond) {
		if all, problem = s.unsettled(began); problem == "" {
			break
		}
		if time.Since(said) > 10*time.Second {
			said = time.Now()
			s.t.Logf("WAITING: %s", problem)
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("after all faults were repaired, %s:\n%s", problem, must(json.Marshal(all))(s.t))
		}
	}

	for _, v := range all {
		for _, stranded := range v.Stranded {
			if s.RemoveSnapshot(s.t.Context(), v.ID, stranded.Name) == nil { // or else it's removed in the next round
				s.counts["stranded snapshots"]++
			}
		}
	}
}

// unsettled returns the volumes, and what isn't as it should be since a time.
func (s *soak) unsettled(since time.Time) ([]app.VolumeStatus, string) {
	all, err := s.Volumes(s.t.Context())
	if err != nil || len(all) != 3 {
		return all, fmt.Sprintf("there are %d volumes (%v)", len(all), err)
	}

	for _, v := range all {
		behind := slices.ContainsFunc(v.CopyStatus, func(c app.CopyStatus) bool { return c.CurrentAt.Before(since) })
		if v.Pending() != "" || v.Problem != "" || behind || !s.ledger.writesSince(v.App, since) {
			return all, fmt.Sprintf("%s isn't written to or copied (%s%s)", v.VolumeKey, v.Pending(), v.Problem)
		}
	}

	for _, v := range all {
		if problem := s.findWrites(v); problem != "" {
			return all, problem
		}
	}
	return all, ""
}

// giveDisk moves a cell to an ext4 of its own.
func (s *soak) giveDisk(n *clustertest.Node) {
	n.Stop()
	s.run("mkfs.ext4", "-q", "-m0", "-d", n.DataDir, n.DataDir+".disk", "8G")
	s.run("mount", "-o", "loop", n.DataDir+".disk", n.DataDir)
	s.t.Cleanup(func() {
		n.PowerOff()
		s.unmount(n)
	})
	n.Start()
}

// cutPower switches a cell off, and loses all that isn't on its disk.
func (s *soak) cutPower(n *clustertest.Node) {
	n.Disconnect()
	if err := disktest.Kill(n.DataDir); err != nil && !errors.Is(err, unix.EIO) { // it may be dead already
		s.t.Fatal(err)
	}

	n.PowerOff()
	s.unmount(n)
	disktest.Detach(s.t, n.DataDir+".disk", n.DataDir)
	s.run("rm", "-rf", filepath.Join(filepath.Dir(n.DataDir), "state")) // it stands for /run
	s.run("mount", "-o", "loop", n.DataDir+".disk", n.DataDir)
}

func (s *soak) unmount(n *clustertest.Node) {
	s.Wait("the disk of "+n.Name+" is unmounted", func() bool {
		_ = volumes.UnmountImages(filepath.Join(n.DataDir, "cell", "volumes")) // after a power cut, it also reports the dead disk
		err := unix.Unmount(n.DataDir, 0)
		if errors.Is(err, unix.EBUSY) { // the kernel frees loop devices later, and virtual time doesn't wait for it
			_ = unix.Nanosleep(&unix.Timespec{Nsec: int64(50 * time.Millisecond)}, nil)
		}
		return err == nil || errors.Is(err, unix.EINVAL)
	})
}

func (s *soak) run(name string, args ...string) {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		s.t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}
