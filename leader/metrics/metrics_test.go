package metrics

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/router"
	"lattice/test/tier"
)

const (
	rulesFile = "../../examples/prometheus/alerts.yml"
	casesFile = "../../examples/prometheus/alerts_test.yml"
)

// everything returns a state that has a sample of every metric.
func everything(now time.Time) State {
	status := func(name string, instances ...app.Instance) app.Status {
		s := app.Status{App: app.App{Name: name}, Instances: instances}
		s.App.Instances = 3
		s.App.MemoryMB = 64
		return s
	}

	volume := func(project string) app.VolumeStatus {
		return app.VolumeStatus{
			StoredVolume: app.StoredVolume{VolumeKey: app.VolumeKey{Name: "data", Project: project}, Cell: "a"},
			Policy:       app.VolumePolicy{Copies: 1, SizeMB: 1}, Image: &app.VolumeImage{}, LastBackup: now,
			CopyStatus: []app.CopyStatus{{Cell: "b", CurrentAt: now}},
		}
	}

	host := &app.HostStatus{DiskFreeMB: 1, DiskTotalMB: 2, Usage: app.HostUsage{Cores: 2, CPUPercent: 150}}
	return State{
		Brains: []app.Brain{{Name: "a", Role: app.BrainLeader, Healthy: true}},
		Cells:  []app.Cell{{ID: "a", State: app.CellAlive, HostStatus: host}, {ID: "b", State: app.CellDead, HostStatus: host}, {ID: "c"}},
		Apps: []app.Status{status("db.zebra"), status("web.shop",
			app.Instance{Index: 0, State: app.Running, MemoryBytes: 5}, app.Instance{Index: 0, State: app.Running, MemoryBytes: 7},
			app.Instance{Index: 1, State: app.Running, Unready: true, Crashes: 2},
			app.Instance{Index: 2, State: app.Completed, Cause: app.CauseStopped},
		)},
		Volumes: []app.VolumeStatus{volume("shop"), volume("zebra")},
		Alerts: []app.Alert{
			{ID: "app/web.shop", Rule: app.AlertAppDown, Subject: "web.shop", Project: "shop"},
			{ID: "problem/zebra \"é\\\n\t\xff", Rule: app.AlertBackground},
		},
	}
}

func written(t *testing.T, r app.Principal) string {
	var out strings.Builder
	routers := map[string]app.RouterStats{"": {
		Apps:       map[string]app.RequestStats{"web.shop": {StatusClasses: [6]uint64{5: 1}}, "db.zebra": {}},
		Backends:   []app.BackendStatus{{Backend: app.Backend{App: "db.zebra"}}},
		PortRoutes: []app.PortRouteStats{{App: "db.zebra"}},
	}}
	now := time.Now()
	err := router.WriteAppMetrics(&out, routers, func(name string) bool { return r.HasProject(app.ProjectOf(name)) })
	if err != nil || everything(now).For(r).Write(&out, now) != nil {
		t.Fatal("writing has failed")
	}
	return out.String()
}

func TestValues(t *testing.T) {
	got := written(t, app.AdminToken())
	const web = `{app="web.shop",project="shop"} `
	for _, want := range []string{
		"lattice_app_instances_desired" + web + "2", "lattice_app_instances_ready" + web + "1", "lattice_app_crashes" + web + "2",
		"lattice_app_memory_used_bytes" + web + "12", "lattice_app_instance_memory_max_bytes" + web + "7",
		`lattice_cell_up{cell="b"} 0`, `lattice_cell_cpu_used_cores{cell="a"} 1.5`, "lattice_brains_have_leader 1",
	} {
		if !strings.Contains(got, "\n"+want+"\n") {
			t.Errorf("%s is missing from:\n%s", want, got)
		}
	}

	if strings.Contains(got, `lattice_cell_disk_free_bytes{cell="b"}`) {
		t.Error("a dead cell has its last values")
	}
}

func TestLimitedUsersSeeOnlyTheirProjects(t *testing.T) {
	got := written(t, app.ProjectPrincipal("shop"))
	for _, hidden := range []string{"zebra", "lattice_cell", "lattice_brain"} {
		if strings.Contains(got, hidden) {
			t.Errorf("%s is in:\n%s", hidden, got)
		}
	}

	for _, own := range []string{`code="5xx"`, `lattice_app_revision{app="web.shop"`, `volume="data.shop"`, `id="app/web.shop"`} {
		if !strings.Contains(got, own) {
			t.Errorf("%s is missing from:\n%s", own, got)
		}
	}
}

// matches returns the first group of each match in a file.
func matches(t *testing.T, file, pattern string) (all []string) {
	text, err := os.ReadFile(file)
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		all = append(all, m[1])
	}
	if len(all) == 0 {
		t.Fatalf("%s has no %s: %v", file, pattern, err)
	}
	return all
}

func TestRulesAndDocsUseMetricsThatExist(t *testing.T) {
	got := written(t, app.AdminToken())
	for _, file := range []string{rulesFile, "../../docs/guides/prometheus.md"} {
		for _, name := range matches(t, file, `(lattice_\w+)`) {
			if !regexp.MustCompile(`\n` + name + `[{ ]`).MatchString(got) {
				t.Errorf("%s has %s, which no brain reports", file, name)
			}
		}
	}
}

func TestPromtool(t *testing.T) {
	tier.Integration(t)
	for _, args := range [][]string{{"check", "rules", "--lint-fatal", rulesFile}, {"test", "rules", casesFile}, {"check", "metrics"}} {
		cmd := exec.CommandContext(t.Context(), "../../build/promtool", args...)
		cmd.Stdin = strings.NewReader(written(t, app.AdminToken()))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %s, which `make test-integration-deps` installs: %v\n%s", strings.Join(args, " "), err, out)
		}
	}

	// promtool doesn't mind a rule that never fires.
	firing := strings.Join(matches(t, casesFile, `alertname: (\w+)\n.*\n *exp_alerts:\n *- `), " ") + " "
	for _, name := range matches(t, rulesFile, `- alert: (\w+)`) {
		if !strings.Contains(firing, name+" ") {
			t.Errorf("%s has no case in which %s fires", casesFile, name)
		}
	}
}
