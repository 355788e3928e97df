package clustertest_test

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/plan"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// An oldBackup is a cluster with the app db on cell a, and a backup of its brain. The app adds a dot to its data whenever it stops.
type oldBackup struct {
	*clustertest.Cluster
	t     *testing.T
	cell  *clustertest.Node
	saved []byte
}

// withOldBackup runs a test for an ordinary app and for a Compose service.
func withOldBackup(t *testing.T, test func(*testing.T, oldBackup)) {
	for _, kind := range []string{"app", "service"} {
		t.Run(kind, func(t *testing.T) {
			clustertest.Virtual(t, func(t *testing.T) {
				c := oldBackup{Cluster: clustertest.New(t), t: t}
				c.Program("diary", diary)
				c.cell = c.AddCell("a")
				must(0, c.PushImage("cluster/newer", c.Ready.Token))(t)

				a := app.App{Name: "db", Scale: app.Scale{Instances: 1}, ApplySet: "shop", DataPeers: []string{"db"}}
				a.Spec = app.Spec{Image: clustertest.Image, Command: []string{"diary"}, Ports: []int{8080}, Compose: kind == "service"}
				a.Volumes = []app.Volume{{Source: "data", Path: "/data", Shared: true}}
				must(c.CreateApp(t.Context(), a))(t)
				c.add("db", "one")
				c.saved = c.Backup()
				test(t, c)
			})
		})
	}
}

func (c oldBackup) add(name, text string) {
	time.Sleep(time.Minute)
	c.WaitRunning(name, 1)
	if _, got := c.Get(name, "/add/"+text); !strings.HasSuffix(got, text+";") {
		c.t.Fatalf("got %q from %s", got, name)
	}
}

func (c oldBackup) update() {
	a := c.Status("db").App
	a.Image = "cluster/newer"
	a.Digest = ""
	must(c.UpdateApp(c.t.Context(), a, app.RolloutOptions{}, false))(c.t)
	c.add("db", "two")
}

func (c oldBackup) restore() {
	c.Brain.Stop()
	c.Restore(c.saved)
	c.Brain.Start()
	time.Sleep(time.Minute)
}

func (c oldBackup) wantHeldBack() {
	c.t.Helper()
	time.Sleep(time.Minute)
	if all := c.Status("db").Instances; len(all) != 1 || all[0].Cause != app.CauseNewerData || all[0].GUID != "" {
		c.t.Fatalf("got %+v, want an instance that waits because of newer data", all)
	}
}

// wantUndisturbed checks that an app serves its newest data from the containers that it had before the restore.
func (c oldBackup) wantUndisturbed(name string, restore func()) {
	c.t.Helper()
	before := containers(c.Cluster, name)
	_, data := c.Get(name, "/")
	restore()
	time.Sleep(time.Minute)

	_, got := c.Get(name, "/")
	strays := must(c.Strays(c.t.Context()))(c.t)
	if now := containers(c.Cluster, name); got != data || !maps.Equal(now, before) || len(strays) > 0 {
		c.t.Fatalf("got %q from %v with the strays %v, want %q from %v", got, now, strays, data, before)
	}
	if s := c.Status(name); s.Instances[0].Revision != s.App.Revision {
		c.t.Fatalf("the instance is at revision %d, and the app at %d", s.Instances[0].Revision, s.App.Revision)
	}

	must(c.Restart(c.t.Context(), name, -1))(c.t) // a new container gets the same data
	waitForNotes(c.Cluster, name, "/", strings.TrimSuffix(data, ";")+".;")
}

func TestAdoptionOfANewerVersion(t *testing.T) {
	withOldBackup(t, func(t *testing.T, c oldBackup) {
		c.update()
		for _, numberIsTaken := range []bool{false, true} {
			c.wantUndisturbed("db", func() {
				c.restore()
				c.wantHeldBack()
				for i := 0; numberIsTaken && i < 2; i++ {
					must(c.Restart(t.Context(), "db", -1))(t)
				}
				must(c.AdoptStrays(t.Context(), ""))(t)
			})
			if a := c.Status("db").App; !strings.Contains(a.Image, "newer") {
				t.Fatalf("got the image %s", a.Image)
			}
		}
	})
}

func TestOldVersionStaysOffNewerData(t *testing.T) {
	withOldBackup(t, func(t *testing.T, c oldBackup) {
		c.update()
		c.restore()
		must(c.DiscardStrays(t.Context(), "db"))(t)
		c.wantHeldBack()
		c.cell.PowerOff()
		c.cell.Start()
		c.wantHeldBack()

		must(c.Restart(t.Context(), "db", -1))(t)
		waitForNotes(c.Cluster, "db", "/", "one.two.;")
	})
}

func TestAdoptionOfARenamedService(t *testing.T) {
	withOldBackup(t, func(t *testing.T, c oldBackup) {
		a := must(c.SetStopped(t.Context(), "db", true))(t)
		must(0, c.RemoveApp(t.Context(), "db", false))(t)
		a.Name = "store"
		a.DataPeers = []string{"store"}
		a.AppStatus = app.AppStatus{}
		must(c.CreateApp(t.Context(), a))(t)
		c.add("store", "two")

		c.wantUndisturbed("store", func() {
			c.restore()
			c.wantHeldBack()
			must(c.AdoptStrays(t.Context(), ""))(t)
		})
		if !c.Status("db").App.Stopped {
			t.Error("the former service isn't stopped")
		}
	})
}

func TestRestoredBrainFollowsRestartsAndMoves(t *testing.T) {
	withOldBackup(t, func(t *testing.T, c oldBackup) {
		must(c.Restart(t.Context(), "db", -1))(t)
		c.add("db", "two")
		c.wantUndisturbed("db", c.restore)

		c.AddCell("b")
		c.saved = c.Backup()
		moveVolume(t, c.Cluster, "data", "b")
		c.add("db", "three")
		c.wantUndisturbed("db", c.restore)
	})
}

func TestAdoptionAfterAMoveFromACellThatIsGone(t *testing.T) {
	withOldBackup(t, func(t *testing.T, c oldBackup) {
		c.AddCell("b")
		c.saved = c.Backup()
		moveVolume(t, c.Cluster, "data", "b")
		c.add("db", "two")
		c.cell.PowerOff()
		c.wantUndisturbed("db", func() {
			c.restore()
			must(c.AdoptStrays(t.Context(), ""))(t)
		})
	})
}

func TestRestoredBrainFollowsARestoredVolume(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	withOldBackup(t, func(t *testing.T, c oldBackup) {
		ignore := func(app.VolumeProgress) {}
		former := findVolume(t, c.Cluster, "data").ID
		c.SetPassphrase()
		b := must(c.BackUpVolume(t.Context(), former, api.VolumeBackupRequest{}, ignore))(t)
		must(c.RestoreVolume(t.Context(), b.Name, api.VolumeRestoreRequest{}, ignore))(t)
		c.add("db", "two")
		c.wantUndisturbed("db", c.restore)

		isKept := func(v app.VolumeStatus) bool { return v.ID == former && v.Replaced != nil && !v.Removing }
		if all := must(c.Volumes(t.Context()))(t); !slices.ContainsFunc(all, isKept) {
			t.Errorf("got %+v, want the former volume to be set aside", all)
		}
	})
}

// The cell misses the restore, so its instance is a stray when it returns after a failover.
func TestStrayWhoseVolumeHasLeft(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testStrayWhoseVolumeHasLeft)
}

func testStrayWhoseVolumeHasLeft(t *testing.T) {
	c, nodes := newDiary(t, map[string]app.VolumeSettings{"data": {Copies: new(1)}}, []string{"b"})
	waitForCopies(t, c)
	id := findVolume(t, c, "data").ID
	nodes["a"].PowerOff()
	oldBackup{Cluster: c, saved: c.Backup()}.restore()
	c.Wait("it has failed over", func() bool {
		_, err := c.FailOverVolume(t.Context(), id, app.VolumeFailoverRequest{})
		return err == nil
	})

	nodes["a"].Start()
	c.WaitAlive("a")
	time.Sleep(time.Minute)
	c.Wait("only the instance on b is left", func() bool { return len(must(c.Strays(t.Context()))(t)) == 0 && runningOn(c, "db")["b"] == 1 })
}

func TestUpAfterAnAdoptionUploadsTheFilesAgain(t *testing.T) {
	withOldBackup(t, func(t *testing.T, c oldBackup) {
		src := source.Source{Dir: t.TempDir(), Host: "brain"}
		text := "name: site\nservices: {web: {image: cluster/test, expose: [8080], volumes: ['./compose.yaml:/site.conf:ro']}}"
		must(0, os.WriteFile(src.Dir+"/compose.yaml", []byte(text), 0o644))(t)
		up := func() string {
			return must(composeUp(t.Context(), &apply.Env{Brain: c.Client, Progress: apply.Silent{}}, src, plan.Options{}))(t)
		}

		up()
		c.restore()
		must(c.AdoptStrays(t.Context(), ""))(t)
		if got := up(); got != "keep web.site" {
			t.Errorf("got %q, want the service to be kept", got)
		}
	})
}
