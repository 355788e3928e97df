package alertrules_test

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/diagnose/alertrules"
)

func TestAppsThatRunButFail(t *testing.T) {
	type input = alertrules.Input
	type changes = []func(*input)

	// Each character stands for 30 seconds: x is one failed request, o is one good one, X and O are a hundred, and % is a hundred
	// of which five fail.
	requests := func(pattern string) func(*input) {
		var all []app.RequestCount
		for i, char := range pattern {
			c := map[rune]app.RequestCount{
				'x': {Total: 1, Failed: 1}, 'X': {Total: 100, Failed: 100}, 'o': {Total: 1}, 'O': {Total: 100}, '%': {Total: 100, Failed: 5},
			}[char]
			c.Start = ago(time.Duration(len(pattern)-i) * 30 * time.Second)
			all = append(all, c)
		}
		return func(in *input) { in.Requests = map[string][]app.RequestCount{"web.shop": all} }
	}

	db := func(name string, instances ...app.Instance) func(*input) {
		a := app.App{Name: name, Spec: app.Spec{Image: "db"}, Scale: app.Scale{Instances: 1}}
		a.Stopped = len(instances) == 0
		return func(in *input) { in.Apps = append(in.Apps, app.Status{App: a, Instances: instances}) }
	}

	closed := func(ports ...app.ClosedPort) func(*input) {
		return func(in *input) {
			in.Apps[0].App.Routes = []app.Route{{Host: "a"}, {Host: "b", Port: 443}}
			web := &in.Apps[0].Instances[0]
			web.Ports = []app.PortMapping{{Container: 80}}
			web.ClosedPorts = ports
			web.Cause = app.CauseClosedPort
			web.Reason = ports[0].String()
		}
	}

	failed := func(cause app.Cause, minutesAgo ...time.Duration) func(*input) {
		return func(in *input) {
			f := &in.Apps[0].Instances[0].RecentFailures
			for _, n := range minutesAgo {
				*f = f.Add(ago(n*time.Minute), "it died", cause)
			}
		}
	}

	grew := func(at time.Time) func(*input) {
		return func(in *input) {
			in.Apps[0].Instances[0].MemoryGrowth = app.MemoryGrowth{At: at, UsualBytes: 20 << 20, Bytes: 600 << 20}
		}
	}
	ranOut := func(at time.Time) func(*input) {
		return func(in *input) {
			in.Apps[0].Instances[0].Cell = in.Cells[0].ID
			in.Cells[0].HostStatus = &app.HostStatus{OutOfMemoryAt: at, DiskFreeMB: 9000, DiskTotalMB: 9000, InodesFree: -1}
		}
	}
	isFork := func(in *input) { in.Forks = map[string]bool{"shop": true} }
	task := func(in *input) {
		var t app.Task
		t.Name = "import"
		t.Attempts = []app.Attempt{{Cell: in.Cells[0].ID}}
		t.State = app.Completed
		t.StartedAt = ago(time.Minute)
		t.EndedAt = now
		in.Tasks = append(in.Tasks, t)
	}
	crashLoop := func(in *input) {
		in.Apps[0].Instances[0].State = app.Crashed
		in.Apps[0].Instances[0].Crashes = app.CrashLoop
	}

	lost := closed(app.ClosedPort{Port: 80, Since: now})
	neverOpen := closed(app.ClosedPort{Port: 80}, app.ClosedPort{Port: 443})
	crashingDB := db("db.shop", app.Instance{State: app.Crashed, Crashes: 3})
	oldAlert := func(in *input) { in.Open = []app.Alert{{ID: "app/db.shop", Since: ago(time.Hour)}} }

	for name, c := range map[string]struct {
		changes changes
		want    string // the rules; a question mark only keeps an alert open
		ending  string // of the last cause
	}{
		"server died":           {changes{lost}, "port-closed", "nothing listens on port 80"},
		"and visitors notice":   {changes{lost, requests("XXX")}, "port-closed", ""},
		"unused port":           {changes{closed(app.ClosedPort{Port: 443})}, "", ""},
		"never listened":        {changes{neverOpen}, "port-closed", ""},
		"but has visitors":      {changes{neverOpen, requests("XXX")}, "requests-failing", ""},
		"worker without routes": {changes{neverOpen, func(in *input) { in.Apps[0].App.Routes = nil }}, "", ""},
		"cell has restarted":    {changes{func(in *input) { in.Open = []app.Alert{{ID: "serving/web.shop"}} }}, "port-closed?", ""},

		"errors":           {changes{requests("OXXX")}, "requests-failing", "in the last 1m30s failed with a status of 500 or above"},
		"few visitors":     {changes{requests("x.......xo.......x...")}, "requests-failing", ""},
		"two errors":       {changes{requests("x...x")}, "", ""},
		"usual errors":     {changes{requests("%%%%%%")}, "", ""},
		"two blips":        {changes{requests("XOOX")}, "requests-failing?", ""},
		"one success":      {changes{requests("XXXo")}, "requests-failing?", ""},
		"recovered":        {changes{requests("XXXO")}, "", ""},
		"long ago":         {changes{requests("XXX" + strings.Repeat(".", 30))}, "", ""},
		"stopped database": {changes{requests("XXX"), db("db.shop")}, "requests-failing", "db.shop, which it may need, is stopped"},
		"another project":  {changes{requests("XXX"), db("db.bank")}, "requests-failing", "or above"},
		"nobody notices":   {changes{db("db.shop")}, "", ""},
		"crashed database": {changes{requests("XXX"), crashingDB}, "crash-loop requests-failing?", ""},
		"unrelated crash":  {changes{requests("XXX"), crashingDB, oldAlert}, "crash-loop requests-failing", ""},
		"database is back": {changes{requests("XXX..."), db("db.shop", app.Instance{State: app.Running, Since: ago(time.Minute)})}, "", ""},
		"periodic worker": {changes{requests("XXX"), db("job.shop", app.Instance{State: app.Running, Since: now, Cause: app.CauseCompleted})},
			"requests-failing", ""},

		"failed hook": {changes{func(in *input) { in.Apps[0].Instances[0].SnapshotHookFailed = true }}, "backup-failed", "failed"},

		"filled its cell":    {changes{grew(now)}, "out-of-memory", "its cell ran out of memory; no other app there had grown as much"},
		"and keeps crashing": {changes{grew(now), crashLoop}, "crash-loop out-of-memory", ""},
		"another cause":      {changes{ranOut(now)}, "out-of-memory", "another program on its machine has taken the memory"},
		"a fork grew":        {changes{ranOut(now), grew(now), isFork}, "out-of-memory", "and its cell ran out of memory"},
		"a task grew":        {changes{ranOut(now), task}, "out-of-memory", "were running there: import"},
		"an old shortage":    {changes{ranOut(ago(time.Hour))}, "", ""},
		"an hour ago":        {changes{grew(ago(time.Hour))}, "", ""},

		"one kill":      {changes{failed(app.CauseMemory, 5)}, "", ""},
		"two kills":     {changes{failed(app.CauseMemory, 9, 4)}, "out-of-memory", "2 times in 5m0s; last time: it died"},
		"old kills":     {changes{failed(app.CauseMemory, 70, 65)}, "", ""},
		"two crashes":   {changes{failed("", 9, 4)}, "", ""},
		"three crashes": {changes{failed("", 90, 50, 10)}, "crash-loop", ""},
		"stopped app":   {changes{lost, failed("", 90, 50, 10), func(in *input) { in.Apps[0].App.Stopped = true }}, "", ""},
	} {
		in := healthy()
		for _, change := range c.changes {
			change(&in)
		}

		var rules []string
		cause := ""
		for _, found := range alertrules.Detect(in) {
			rules = append(rules, string(found.Rule)+map[bool]string{true: "?"}[found.Doubtful])
			cause = found.Cause
		}
		if got := strings.Join(rules, " "); got != c.want || !strings.HasSuffix(cause, c.ending) {
			t.Errorf("%s: got %q with %q, want %q with %q", name, got, cause, c.want, c.ending)
		}
	}
}
