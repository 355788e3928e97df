package alertrules_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/diagnose/alertrules"
	"lattice/diagnose/doctor"
)

var now = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

func ago(d time.Duration) time.Time { return now.Add(-d) }

// healthy returns a cluster with three machines, and an app with a volume on the machine b.
func healthy() alertrules.Input {
	in := alertrules.Input{Now: now, Leader: "a", LeadsSince: ago(time.Hour)}
	for _, name := range []string{"a", "b", "c"} {
		host := &app.HostStatus{DiskFreeMB: 9000, DiskTotalMB: 10000, InodesFree: -1, MemoryFreeMB: 1024, MemoryTotalMB: 4096}
		in.Cells = append(in.Cells, app.Cell{ID: name, State: app.CellAlive, HostStatus: host})
		in.Brains = append(in.Brains, app.Brain{Name: name, Healthy: true, Role: app.BrainFollower})
	}

	web := app.App{Name: "web.shop", Spec: app.Spec{Image: "web"}, Scale: app.Scale{Instances: 1}}
	web.CreatedAt = ago(time.Hour)
	in.Apps = []app.Status{{App: web, Instances: []app.Instance{{App: web.Name, Cell: "b", State: app.Running, Since: ago(time.Hour)}}}}
	var v app.VolumeStatus
	v.VolumeKey = app.VolumeKey{App: web.Name, Name: "data"}
	v.Cell = "b"
	v.Copies = []string{"c"}
	v.Policy.SizeMB = 100
	v.CopyStatus = []app.CopyStatus{{Cell: "c", CurrentAt: now}}
	in.Volumes = []app.VolumeStatus{v}
	return in
}

func TestDetect(t *testing.T) {
	type input = alertrules.Input
	instance := func(to app.Instance) func(*input) { return func(in *input) { in.Apps[0].Instances[0] = to } }
	lose := func(i int) func(*input) {
		return func(in *input) { in.Cells[i].State, in.Brains[i].Healthy = app.CellDead, false }
	}

	rollout := func(state app.RolloutState) func(*input) {
		return func(in *input) {
			in.Apps[0].App.Rollout = &app.Rollout{State: state, Reason: "it crashed", StartedAt: ago(time.Minute), EndedAt: now}
		}
	}

	deploy := func(state app.ReleaseState) func(*input) {
		return func(in *input) {
			in.Releases = append(in.Releases, app.Release{ID: "d", Project: "shop", Name: "shop", State: state, Commit: "0123456789", Error: "no",
				Apps: []string{"web.shop"}, CreatedAt: ago(time.Hour), EndedAt: now})
		}
	}

	task := func(t app.Task) func(*input) {
		t.Name = "job"
		t.State = app.Completed
		t.Failed = true
		t.Reason = "exit code 1"
		return func(in *input) { in.Tasks = append(in.Tasks, t) }
	}

	crashing := instance(app.Instance{Cell: "b", State: app.Crashed, Crashes: 3, Reason: "exit code 1"})
	homeless := instance(app.Instance{State: app.Unclaimed, Cause: app.CauseVolume, Reason: "its volume is on b"})
	oldCopy := func(in *input) { in.Volumes[0].CopyStatus[0].CurrentAt = ago(time.Hour) }
	tookOver := func(in *input) { in.FormerLeader, in.LeadsSince = "b", ago(30*time.Second) }
	failedOver := func(in *input) {
		const text = "volume web.shop/data/0 failed over from cell b to its copy on cell c, so 3s are lost"
		in.Events = []app.Event{{At: now, Cell: "c", Subject: "web.shop/data/0", FormerCell: "b", Message: text}}
	}

	type changes = []func(*input)
	for name, c := range map[string]struct {
		changes changes
		want    string // rules of what an admin is told within a minute; in parentheses: only the project
		says    string // in the first of them
	}{
		"healthy":    {nil, "", ""},
		"starting":   {changes{instance(app.Instance{Cell: "b", State: app.Claimed, Cause: app.CauseStarting})}, "", ""},
		"one crash":  {changes{instance(app.Instance{Cell: "b", State: app.Running, Crashes: 1})}, "", ""},
		"slow check": {changes{instance(app.Instance{Cell: "b", State: app.Running, Unready: true, Health: app.HealthStarting})}, "", ""},
		"stopped":    {changes{crashing, func(in *input) { in.Apps[0].App.Stopped = true }}, "", ""},
		"crash loop": {changes{crashing}, "crash-loop", "exit code 1 ltc logs web.shop -i 0"},
		"bad image": {changes{instance(app.Instance{Cell: "b", State: app.Crashed, Crashes: 1, Cause: app.CauseImage, Reason: "not found"})},
			"app-down", "not found ltc logs"},
		"never gets healthy": {changes{instance(app.Instance{Cell: "b", State: app.Claimed, Crashes: 1, Cause: app.CauseStarting})},
			"app-down", "after 1 crash"},
		"app's disk": {changes{instance(app.Instance{State: app.Running, DiskMB: 100, DiskBytes: 95 << 20})},
			"disk-full", "ltc update web.shop -d 200M"},
		"no room": {changes{instance(app.Instance{State: app.Unclaimed, Cause: app.CauseRoom, Reason: "no memory"})}, "app-down", "no memory"},
		"app's memory": {changes{instance(app.Instance{State: app.Running, MemoryMB: 100, MemoryBytes: 95 << 20})},
			"memory-full", "ltc update web.shop -m 200M"},

		"machine with all that follows": {changes{lose(1), homeless, oldCopy, tookOver, failedOver},
			"machine-lost (app-down) (failover) (failover)", "a took over in a failover\nvolume web.shop/data/0 failed over"},
		"names the apps":       {changes{lose(1), homeless}, "machine-lost (app-down)", "web.shop is down because of it ltc explain b"},
		"machine of a copy":    {changes{lose(2), oldCopy}, "machine-lost", "brain"},
		"unrelated crash loop": {changes{lose(2), crashing}, "machine-lost crash-loop", ""},
		"app was down before":  {changes{lose(1), homeless, func(in *input) { in.Open = []app.Alert{{ID: "app/web.shop"}} }}, "machine-lost", ""},
		"backup on a lost machine": {changes{lose(2), func(in *input) {
			in.Problems = []app.Problem{{What: "can't back up", Error: "cell c doesn't answer", Rule: app.AlertBackup}}
		}}, "machine-lost", "can't back up"},
		"suspect cell":             {changes{homeless, func(in *input) { in.Cells[1].State = app.CellSuspect }}, "", ""},
		"drained and switched off": {changes{func(in *input) { in.Cells[2].State, in.Cells[2].Draining = app.CellDead, true }}, "", ""},
		"leader is back already":   {changes{tookOver}, "failover", "ltc brains"},
		"volume fails over":        {changes{failedOver}, "failover", "3s are lost"},

		"disk":      {changes{func(in *input) { in.Cells[1].HostStatus.DiskFreeMB = 400 }}, "disk-full", "400 of 10000"},
		"dead disk": {changes{oldCopy, func(in *input) { in.Cells[1].DiskFault.Kind = app.DiskFailing }}, "disk-failed", "disk of cell b"},
		"small and empty disk": {changes{func(in *input) {
			*in.Cells[1].HostStatus = app.HostStatus{DiskFreeMB: 900, DiskTotalMB: 1000, InodesFree: 65000}
		}}, "", ""},
		"standby's disk": {changes{func(in *input) {
			in.Findings = map[string][]app.Finding{"d": {doctor.Disk("disk", "it", 400, 10000, -1)}}
			in.Problems = []app.Problem{{What: "brain d is running out of disk space", Rule: app.AlertDisk}}
		}}, "disk-full", "400 of 10000"},
		"much memory": {changes{func(in *input) { in.Cells[1].HostStatus.MemoryTotalMB = 64000 }}, "memory-full", "1024 of 64000"},
		"memory":      {changes{func(in *input) { in.Cells[1].HostStatus.MemoryFreeMB = 96 }}, "memory-full", "96 of 4096"},
		"volume":      {changes{func(in *input) { in.Volumes[0].Bytes = 95 << 20 }}, "volume-full", "--size 200M"},
		"copy":        {changes{oldCopy}, "copy-behind", "ltc explain c"},
		"certificate": {changes{func(in *input) {
			in.Findings = map[string][]app.Finding{"a": {doctor.Certificate("CA", now.Add(time.Hour), now, "renew")}}
		}}, "certificate", "expires"},
		"backup": {changes{func(in *input) {
			in.Volumes[0].Backups = &app.VolumeBackupPlan{Error: "no space"}
			p, _ := in.Volumes[0].Failure()
			in.Problems = append(in.Problems, p)
		}}, "backup-failed", "no space ltc volume backup web.shop/data/0"},

		"task":                 {changes{task(app.Task{EndedAt: now})}, "task-failed", "exit code 1 ltc logs job"},
		"task of last week":    {changes{task(app.Task{EndedAt: ago(170 * time.Hour)})}, "", ""},
		"cancelled task":       {changes{task(app.Task{EndedAt: now, Cancelled: true})}, "", ""},
		"update":               {changes{rollout(app.RolloutRunning), instance(app.Instance{State: app.Running, Unready: true})}, "", ""},
		"rollback":             {changes{rollout(app.RolloutFailed)}, "rollback", "it crashed"},
		"rollback in a deploy": {changes{rollout(app.RolloutFailed), deploy(app.ReleaseFailed)}, "deploy-failed", "commit 0123456"},
		"repaired deploy":      {changes{rollout(app.RolloutFailed), deploy(app.ReleaseSucceeded), deploy(app.ReleaseFailed)}, "", ""},
	} {
		in := healthy()
		for _, change := range c.changes {
			change(&in)
		}

		var rules []string
		all := slices.DeleteFunc(alertrules.Detect(in), func(c alertrules.Condition) bool { return c.Doubtful || c.Hold > time.Minute })
		for _, found := range all {
			rules = append(rules, fmt.Sprintf(map[bool]string{true: "%s", false: "(%s)"}[found.PartOf == ""], found.Rule))
			if found.Summary == "" || found.Cause == "" || !strings.HasPrefix(found.Command, "ltc ") {
				t.Errorf("%s: %+v lacks a text", name, found)
			}
		}

		if got := strings.Join(rules, " "); got != c.want || (got != "" && !strings.Contains(all[0].Cause+" "+all[0].Command, c.says)) {
			t.Errorf("%s: got %+v, want %q with %q", name, all, c.want, c.says)
		}
	}
}

func TestAlertStaysWhileItsCellIsSilent(t *testing.T) {
	in := healthy()
	in.Cells[1].HostStatus.DiskFreeMB = 400
	in.Open = []app.Alert{alertrules.Detect(in)[0].Alert}
	in.Cells[1].HostStatus = nil
	if got := alertrules.Detect(in); len(got) != 1 || got[0].ID != in.Open[0].ID || !got[0].Doubtful {
		t.Errorf("got %+v", got)
	}
}

func BenchmarkDetect(b *testing.B) {
	in := healthy()
	in.Apps = slices.Repeat(in.Apps, 1000)
	for b.Loop() {
		alertrules.Detect(in)
	}
}
