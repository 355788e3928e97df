package clustertest_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// failDrill runs a drill of shop, which must fail with a text, and returns its state.
func failDrill(t *testing.T, c *clustertest.Cluster, want string) app.Drill {
	t.Helper()
	if _, err := c.RunDrill(t.Context(), "shop", ignoreStep); !strings.Contains(fmt.Sprint(err), want) {
		t.Fatalf("got %v, want %q", err, want)
	}
	return must(c.BackupStatus(t.Context()))(t).Drills[0]
}

func hasDrillAlert(t *testing.T, c *clustertest.Cluster) bool {
	return slices.ContainsFunc(must(c.Alerts(t.Context()))(t), func(a app.Alert) bool {
		return a.Project == "shop" && a.Rule == app.AlertBackup && strings.Contains(a.Command, "drill")
	})
}

func TestRestoreDrills(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	clustertest.Virtual(t, testRestoreDrills)
}

func testRestoreDrills(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a")
	c.SetPassphrase()
	written := createKeeper(t, c, "db.shop", "a")
	c.Program("find-row", func(p *clustertest.Process) int {
		row, _ := os.ReadFile(filepath.Join(p.Mounts[0].Dir, "file"))
		p.Println(string(row))
		if "has: "+string(row) != written || slices.Contains(p.Args, "fail") {
			return 1
		}
		return 0
	})

	ann := addUser(t, c, "editor", "shop")
	viewer := addUser(t, c, "viewer", "shop")
	shop := app.BackupScope{Project: "shop"}
	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Allow: &[]app.EgressRule{{To: "any"}}}))(t)
	settings := app.DrillSettings{Cron: "@every 5m", Check: &app.AppCommand{App: "db", Command: []string{"find-row"}}}
	if err := ann.PlanDrill(ctx, "shop", settings); !errors.Is(err, app.ErrConflict) {
		t.Errorf("a schedule without a plan: %v", err)
	}
	failDrill(t, c, "has no backup")

	t.Log("a scheduled drill passes, and leaves nothing")
	must(0, c.PlanBackups(ctx, shop, app.VolumeBackupPlan{Cron: "@every 1000h"}))(t)
	must(0, c.BackUp(ctx, api.BackupRequest{BackupScope: shop}, func(app.VolumeProgress) {}))(t)
	must(0, ann.PlanDrill(ctx, "shop", settings))(t)
	c.Brain.Stop()
	c.Brain.Start()
	time.Sleep(6 * time.Minute)

	passed := must(viewer.BackupStatus(ctx))(t).Drills[0]
	if passed.Error != "" || passed.Check != nil || !passed.BackupAt.Equal(backupsOf(t, c, "db.shop/data/0")[0].At) {
		t.Fatalf("got %+v", passed)
	}
	if len(must(c.Forks(ctx))(t)) > 0 || len(must(c.Volumes(ctx))(t)) != 1 {
		t.Error("the drill has left its fork")
	}
	if text := fmt.Sprint(must(c.Diagnose(ctx))(t)); !strings.Contains(text, "a restore last worked") {
		t.Errorf("the doctor says %s", text)
	}

	t.Log("a second drill is refused, and a new leader removes the fork of the first")
	c.Program("hang", func(p *clustertest.Process) int {
		p.Sleep(time.Hour)
		return 0
	})
	must(0, c.PlanDrill(ctx, "shop", app.DrillSettings{Check: &app.AppCommand{App: "db", Command: []string{"hang"}}}))(t)
	first := inBackground(func() error { return onlyError(c.RunDrill(ctx, "shop", ignoreStep)) })
	time.Sleep(time.Minute)
	failDrill(t, c, "ltc operation cancel")
	c.Brain.PowerOff()
	c.Brain.Start()
	<-first
	c.Wait("the fork is gone", func() bool { return len(must(c.Forks(ctx))(t)) == 0 && !must(c.BackupStatus(ctx))(t).Drills[0].Running })

	t.Log("a failed check is an alert without its output")
	must(0, c.PlanDrill(ctx, "shop", app.DrillSettings{Check: &app.AppCommand{App: "db", Command: []string{"find-row", "fail"}}}))(t)
	failed := failDrill(t, c, "written by")
	c.Wait("the alert", func() bool { return hasDrillAlert(t, c) })
	f := must(viewer.Fork(ctx, failed.Fork))(t)
	if text := fmt.Sprint(f, must(viewer.Alerts(ctx))(t), must(viewer.BackupStatus(ctx))(t)); strings.Contains(text, "written by") {
		t.Errorf("a viewer sees %s", text)
	}
	_, err := c.ChangeFork(ctx, f.Name, app.ForkChange{Allow: &[]app.EgressRule{{To: "any"}}})
	if err == nil || len(f.Allow) > 0 || time.Until(f.ExpiresAt).Round(time.Hour) != app.FailedForkTTL {
		t.Errorf("got %+v, and %v for outgoing connections", f, err)
	}

	t.Log("a damaged backup fails")
	must(0, c.PlanDrill(ctx, "shop", app.DrillSettings{Check: settings.Check}))(t)
	packs := must(filepath.Glob(must(c.BackupStatus(ctx))(t).Location + "/projects/shop/data/*/*"))(t)
	for _, pack := range packs {
		content := must(os.ReadFile(pack))(t)
		content[20] ^= 1
		must(0, errors.Join(os.Remove(pack), os.WriteFile(pack, content, 0o644)))(t)
	}

	damaged := failDrill(t, c, "the backup couldn't be restored")
	if !damaged.PassedAt.Equal(passed.PassedAt) || !damaged.FailingSince.Equal(failed.FailingSince) || len(must(c.Forks(ctx))(t)) != 1 {
		t.Errorf("got %+v, with the forks %+v", damaged, must(c.Forks(ctx))(t))
	}
	must(0, c.PlanDrill(ctx, "shop", app.DrillSettings{}))(t)
	c.Wait("the alert ends", func() bool { return !hasDrillAlert(t, c) })
}
