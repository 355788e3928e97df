package clustertest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// A volume is converted in both directions under apps that write all the time: nothing that they wrote is lost, no restart
// counts as a crash, and a task is left to finish.
func TestConversionRestartsAppsButWaitsForTasks(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testConversionRestartsAppsButWaitsForTasks)
}

func testConversionRestartsAppsButWaitsForTasks(t *testing.T) {
	needs.Btrfs(t)

	c := clustertest.New(t)
	cell := c.AddCell("a")
	written := map[string]*atomic.Int64{"plain": {}, "kept": {}}
	c.Program("append", func(p *clustertest.Process) int {
		f, err := os.OpenFile(filepath.Join(p.Mounts[0].Dir, p.App), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		if err != nil {
			return 1
		}
		defer f.Close()

		for stopped := false; !stopped; {
			select {
			case <-p.Stopped:
				stopped = true
			case <-p.Killed:
				return 137
			case <-time.After(20 * time.Millisecond):
			}

			if _, err := f.WriteString("x"); err != nil {
				return 1
			}
			written[p.App].Add(1)
		}

		return 0
	})

	finish := make(chan struct{})
	began := atomic.Bool{}
	c.Program("work", func(p *clustertest.Process) int {
		began.Store(true)
		select {
		case <-finish:
			return 0
		case <-p.Stopped:
			return 1
		}
	})

	spec := func(program string) app.Spec {
		return app.Spec{Image: clustertest.Image, Command: []string{program}, Check: app.Check{Type: app.CheckNone},
			Volumes: []app.Volume{{Source: "data", Path: "/data", Shared: true}}}
	}

	for name := range written {
		a := app.App{Name: name, Spec: spec("append"), Scale: app.Scale{Instances: 1, Restart: app.RestartNever}}
		a.Compose = name == "kept"
		if _, err := c.CreateApp(t.Context(), a); err != nil {
			t.Fatal(err)
		}
		c.Wait(name+" runs", func() bool { all := c.Status(name).Instances; return len(all) == 1 && all[0].State == app.Running })
	}

	if _, err := c.CreateTask(t.Context(), app.Task{Name: "job", App: app.App{Spec: spec("work")}}); err != nil {
		t.Fatal(err)
	}
	c.Wait("the task runs", began.Load)

	for _, toImage := range []bool{true, false} {
		before := map[string]string{"plain": c.Status("plain").Instances[0].GUID, "kept": c.Status("kept").Instances[0].GUID}
		change := app.VolumeSettingsChange{Volumes: []string{findVolume(t, c, "data").ID}, DeleteSnapshots: true}
		change.Set.Snapshots = &toImage
		if err := c.ChangeVolumeSettings(t.Context(), change); err != nil {
			t.Fatal(err)
		}

		if toImage {
			c.Wait("the conversion has begun", func() bool {
				found, _ := filepath.Glob(filepath.Join(cell.DataDir, "cell/volumes/.new-*/mnt/live/data/kept"))
				return len(found) > 0
			})

			n := written["kept"].Load()
			c.Wait("the apps go on", func() bool { return written["kept"].Load() > n+25 })
			close(finish)
			if job := waitForTask(t, c, "job"); job.Failed {
				t.Fatalf("the task was interrupted: %+v", job)
			}
		}
		c.Wait(fmt.Sprint("it's an image: ", toImage), func() bool { return (findVolume(t, c, "data").Image != nil) == toImage })
		dir := filepath.Join(cell.DataDir, findVolume(t, c, "data").Dir)
		for name, count := range written {
			var in app.Instance
			c.Wait(name+" runs again", func() bool {
				in = c.Status(name).Instances[0]
				return in.State == app.Running && in.GUID != before[name]
			})

			least := count.Load()
			content, err := os.ReadFile(filepath.Join(dir, name))
			if n := int64(strings.Count(string(content), "x")); n < least || in.Crashes > 0 || in.Reason != "" {
				t.Errorf("%s has %d of %d bytes (%v), and is %+v", name, n, least, err, in)
			}
		}
	}
}
