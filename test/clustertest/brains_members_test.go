package clustertest_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/auth"
	"lattice/internal/backoff"
	"lattice/node/brain"
	"lattice/node/config"
	"lattice/node/replica/backup"
	"lattice/node/replica/quorum"
	"lattice/store"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// waitRoles waits until the brains are healthy and have these roles, sorted.
func waitRoles(t *testing.T, c *clustertest.Cluster, want string) {
	t.Helper()
	c.Wait("the brains are: "+want, func() bool {
		all, _ := c.Brains(t.Context())
		var roles []string
		for _, b := range all {
			roles = append(roles, string(b.Role)+b.Problem)
		}
		slices.Sort(roles)
		return strings.Join(roles, " ") == want
	})
}

// waitSingle waits until a brain has its state in a file, and nothing of etcd.
func waitSingle(c *clustertest.Cluster, n *clustertest.Node) {
	has := func(name string) bool { _, err := os.Stat(filepath.Join(n.DataDir, "brain", name)); return err == nil }
	c.Wait(n.Name+" is a single brain", func() bool { return has("brain.db") && !has("etcd") && !has("member.json") })
}

func waitRemoved(c *clustertest.Cluster, n *clustertest.Node) {
	c.Wait(n.Name+" goes on as a cell", func() bool {
		return brain.IsRemoved(config.Common{DataDir: n.DataDir}) && c.Cell(n.Name).RunsRouter && c.Cell(n.Name).State == app.CellAlive
	})
}

func removeBrain(t *testing.T, c *clustertest.Cluster, n *clustertest.Node) {
	t.Helper()
	if err := c.RemoveBrain(t.Context(), n.Name); err != nil {
		t.Fatal(err)
	}
}

func containersOf(c *clustertest.Cluster, name string) (all []string) {
	for _, in := range c.Status(name).Instances {
		all = append(all, in.GUID)
	}
	slices.Sort(all)
	return all
}

// keepCreating creates apps until the result is called, which returns those that were acknowledged.
func keepCreating(t *testing.T, c *clustertest.Cluster) func() []string {
	ctx, cancel := context.WithCancel(t.Context())
	var created []string
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 0; backoff.Sleep(ctx, 50*time.Millisecond); i++ {
			a := app.App{Name: "idle" + strconv.Itoa(i), Spec: app.Spec{Image: clustertest.Image}}
			if _, err := c.CreateApp(ctx, a); err == nil {
				created = append(created, a.Name)
			}
		}
	})
	t.Cleanup(writer.Wait)
	return func() []string { cancel(); writer.Wait(); return created }
}

func TestFromOneBrainToThreeAndBack(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewWithCell(t)
	c.Create("web", 2, app.Spec{})
	before := containersOf(c, "web")
	acknowledged := keepCreating(t, c)
	c.AddBrainWithCell("second")
	waitRoles(t, c, "leader learner")
	c.AddBrainWithCell("third")
	waitRoles(t, c, "follower follower leader")

	first := c.Leader()
	removeBrain(t, c, first)
	waitRoles(t, c, "leader learner")
	waitRemoved(c, first)

	last := c.Leader()
	learner := slices.DeleteFunc(c.Standbys(), func(n *clustertest.Node) bool { return n == first })[0]
	learner.PowerOff()
	removeBrain(t, c, learner)
	waitSingle(c, last)
	if err := c.RemoveBrain(t.Context(), last.Name); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("remove the last brain: got %v", err)
	}
	learner.Start()
	if !brain.IsRemoved(config.Common{DataDir: learner.DataDir}) {
		t.Error("a brain that was removed while it was off has reported that it's ready as a brain")
	}
	waitRemoved(c, learner)

	created := acknowledged()
	last.Stop()
	last.Start() // with --join and a token that is used up
	for _, name := range created {
		c.Status(name)
	}
	c.WaitRunning("web", 2)
	if after := containersOf(c, "web"); !slices.Equal(after, before) || len(created) == 0 {
		t.Errorf("the containers %v have become %v, and %d apps were created", before, after, len(created))
	}
}

// A brain takes some seconds to stop, in which the leader that reported its removal may be removed too.
func TestRemovedBrainOutlastsTheNextLeader(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewWithCell(t)
	c.AddBrainWithCell("second")
	c.AddBrainWithCell("third")
	waitRoles(t, c, "follower follower leader")

	first, _ := shrinkToOneBrain(t, c)
	last := c.Leader()
	c.Wait("the first brain's cell knows that "+last.Name+" is the only brain", func() bool {
		j := must(auth.OpenCredentials(filepath.Join(first.DataDir, "cell", "join.json")))(t).Get()
		return len(j.Brains) == 0 && j.URL == "https://"+last.API && j.Brain == j.Gossip[0]
	})

	// With the key back in its place, the first brain is as it was before it had finished stopping.
	first.Stop()
	dir := filepath.Join(first.DataDir, "brain")
	retired := must(filepath.Glob(dir + ".removed-*"))(t)[0]
	if err := os.Rename(filepath.Join(retired, store.KeyFile), filepath.Join(dir, store.KeyFile)); err != nil {
		t.Fatal(err)
	}
	first.Start()
	waitRemoved(c, first)
	wantInstanceOn(t, c, first, "web", 3)
}

// shrinkToOneBrain removes two of three brains, each while it leads, and returns them.
func shrinkToOneBrain(t *testing.T, c *clustertest.Cluster) (first, second *clustertest.Node) {
	t.Helper()
	first = c.Leader()
	removeBrain(t, c, first)
	waitRoles(t, c, "leader learner")
	waitRemoved(c, first)

	second = c.Leader()
	removeBrain(t, c, second)
	waitRoles(t, c, "leader")
	waitRemoved(c, second)
	return first, second
}

// wantInstanceOn creates an app with an instance for each cell, and fails the test unless one of them runs on n.
func wantInstanceOn(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, name string, cells int) {
	t.Helper()
	c.Create(name, cells, app.Spec{})
	isOnNode := func(in app.Instance) bool { return in.Cell == n.Name }
	if instances := c.Status(name).Instances; !slices.ContainsFunc(instances, isOnNode) {
		t.Errorf("no instance runs on %s: %+v", n.Name, instances)
	}
}

func TestCellThatCanSaveNothingFollowsTheBrains(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewWithCell(t)
	c.AddBrainWithCell("second")
	c.AddBrainWithCell("third")
	waitRoles(t, c, "follower follower leader")

	cell := c.AddCell("full")
	path := filepath.Join(cell.DataDir, "cell", "join.json")
	c.Wait("the cell knows all brains", func() bool { return len(must(auth.OpenCredentials(path))(t).Get().Brains) == 3 })
	c.Wait("a directory is in the way of the cell's credentials", func() bool {
		return os.Remove(path) == nil && os.Mkdir(path, 0o700) == nil
	})

	shrinkToOneBrain(t, c)
	wantInstanceOn(t, c, cell, "web", 4)
}

// Version 0.3.0 could leave a cell with the address of a former brain, together with the real brain's gossip address.
func TestCellLeavesTheAddressOfAFormerBrain(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewWithCell(t)
	c.AddBrainWithCell("second")
	c.AddBrainWithCell("third")
	waitRoles(t, c, "follower follower leader")
	first, second := shrinkToOneBrain(t, c)

	stopWithBrainAddress(t, c, first, second.API)
	first.Start()
	waitRemoved(c, first)
	wantInstanceOn(t, c, first, "web", 3)
}

func TestFormerBrainJoinsAtTheGivenAddressWithoutAToken(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewWithCell(t)
	former := c.AddBrainWithCell("second")
	waitRoles(t, c, "leader learner")
	removeBrain(t, c, former)
	waitRoles(t, c, "leader")
	waitRemoved(c, former)

	const noMachine = "192.0.2.1:7443"
	stopWithBrainAddress(t, c, former, noMachine)
	former.UpConfig.Brain.Join = c.Leader().API
	former.UpConfig.Brain.Token = ""
	former.Start()
	waitRemoved(c, former)
	wantInstanceOn(t, c, former, "web", 2)
}

// stopWithBrainAddress stops n once its cell knows that there is only one brain, and replaces the saved address of
// that brain's API.
func stopWithBrainAddress(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, address string) {
	t.Helper()
	path := filepath.Join(n.DataDir, "cell", "join.json")
	c.Wait("the cell knows the only brain", func() bool {
		j := must(auth.OpenCredentials(path))(t).Get()
		return len(j.Brains) == 0 && j.Brain == j.Gossip[0]
	})

	n.Stop()
	if err := must(auth.OpenCredentials(path))(t).Update(func(j *auth.CredentialsFile) { j.URL = "https://" + address }); err != nil {
		t.Fatal(err)
	}
}

func TestJoinsThatFailLeaveOneBrain(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()

	c := clustertest.New(t, "--peer", busy.Addr().String())
	forCell, err1 := c.CreateJoinToken(t.Context(), api.JoinTokenRequest{})
	forBrain, err2 := c.CreateJoinToken(t.Context(), api.JoinTokenRequest{Brain: true})
	csr, _, err3 := auth.NewRequest("lost")
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}

	join := func(token string) error {
		_, err := c.ClientWithToken(token).JoinBrain(t.Context(), api.BrainJoinRequest{
			JoinRequest: api.JoinRequest{Cell: "lost", CSR: string(csr)}, API: "127.0.0.1:1", Peer: "127.0.0.1:2",
		})
		return err
	}

	if err := join(forCell.Token); !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("with a cell's token: got %v", err)
	}
	if err := join(forBrain.Token); err == nil || !strings.Contains(err.Error(), "--peer") {
		t.Errorf("while the port is in use: got %v", err)
	}

	waitSingle(c, c.Brain)
	busy.Close()
	if err := join(forBrain.Token); err != nil {
		t.Fatal(err)
	}
	if err := join(forBrain.Token); !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("with the same token again: got %v", err)
	}

	c.Brain.Stop() // the new brain never starts, and the first doesn't need it
	c.Brain.Start()
	c.WaitServing()
	c.Create("web", 0, app.Spec{})
	if err := c.RemoveBrain(t.Context(), "lost"); err != nil {
		t.Fatal(err)
	}

	waitSingle(c, c.Brain)
	c.Status("web")
}

// The worst case: the brains that were given up have kept their majority.
func TestFormerBrainsYieldToARecoveredOne(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewThree(t)
	c.Create("web", 3, app.Spec{})
	survivor := c.Standbys()[0]
	others := slices.DeleteFunc(c.BrainNodes(), func(n *clustertest.Node) bool { return n == survivor })

	machine := config.Common{DataDir: survivor.DataDir}
	if err := brain.CheckRecovery(t.Context(), machine, false); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("recover while there is a leader: got %v", err)
	}

	away := config.Common{DataDir: t.TempDir()} // a brain that only knows a follower
	key, err := os.ReadFile(filepath.Join(survivor.DataDir, "brain", store.KeyFile))
	known := api.BrainJoinResponse{ID: "1", Key: key, Brains: []api.BrainEntry{{API: survivor.API}}}
	if err := errors.Join(err, quorum.SaveJoin(filepath.Join(away.DataDir, "brain"), "away", "", known)); err != nil {
		t.Fatal(err)
	}
	if err := brain.CheckRecovery(t.Context(), away, false); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("recover while a follower has a leader: got %v", err)
	}

	c.Wait("the survivor has all changes", func() bool {
		all, err := c.Brains(t.Context())
		return err == nil && !slices.ContainsFunc(all, func(b app.Brain) bool { return b.Lag > 0 })
	})
	survivor.Stop()
	c.Create("missed", 0, app.Spec{})

	done, err := brain.Recover(t.Context(), machine, false)
	if err != nil || done.Apps != 1 || len(done.Others) != 2 || len(done.MissingImages) > 0 || done.LastChange.IsZero() {
		t.Fatalf("got %+v, %v", done, err)
	}

	survivor.Start()
	c.Client = c.ClientOf(survivor)
	for _, n := range others {
		waitRemoved(c, n)
		c.Wait("the former state is kept", func() bool {
			kept, _ := filepath.Glob(filepath.Join(n.DataDir, "brain.removed-*", "etcd"))
			return len(kept) == 1
		})
	}

	c.WaitRunning("web", 3)
	if _, err := c.App(t.Context(), "missed"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("an app that the survivor never stored: got %v", err)
	}

	kept, _ := filepath.Glob(filepath.Join(others[0].DataDir, "brain.removed-*"))
	former := config.BrainConfig{Common: config.Common{DataDir: t.TempDir()}}
	file := new(bytes.Buffer)
	err = os.Rename(kept[0], filepath.Join(former.DataDir, "brain"))
	if err == nil {
		_, err = backup.Write(t.Context(), former, "test", true, file)
	}
	if done, failed := backup.Restore(config.Common{DataDir: t.TempDir()}, file, false); err != nil || failed != nil || done.Apps != 2 {
		t.Errorf("a backup of the former state: got %+v, %v, %v", done, err, failed)
	}
}
