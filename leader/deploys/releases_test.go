package deploys

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
)

func version(image string, changes ...func(*app.App)) *app.App {
	a := app.App{Name: "web", Spec: app.Spec{Image: image}}
	for _, change := range changes {
		change(&a)
	}
	return &a
}

func withVolume(a *app.App) { a.Volumes = []app.Volume{{Source: "data", Path: "/data"}} }
func stopped(a *app.App)    { a.Stopped = true }

// changeOf returns the entry of an app that was running, if it existed.
func changeOf(name string, before, after *app.App) entry {
	return entry{subject: subject{ofApp, name}, Before: state{App: before, Running: before != nil}, After: &state{App: after}}
}

func (p reversal) words() string {
	var all []string
	for word, is := range map[string]bool{
		"remove": p.remove, "recreate": p.recreate, "back": p.rollBack, "settings": p.settings, "start": p.start, "kept": p.kept != "",
	} {
		if is {
			all = append(all, word)
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestPlanReversal(t *testing.T) {
	old := version("old")
	next := version("new")
	database := version("new", withVolume)
	rolling := func(a *app.App) { a.Rollout = &app.Rollout{State: app.RolloutRunning} }

	for name, tt := range map[string]struct {
		before, written, now *app.App
		want                 string
	}{
		"created":                 {nil, next, next, "remove"},
		"created by another":      {nil, nil, next, ""},
		"created, then repaired":  {nil, next, old, ""},
		"updated":                 {old, next, next, "back settings"},
		"rolled back already":     {old, next, old, "settings"},
		"updated by another":      {old, next, version("other"), "kept"},
		"replaced by another":     {old, next, version("new", func(a *app.App) { a.CreatedAt = time.Unix(1, 0) }), ""},
		"removed by another":      {old, next, nil, ""},
		"removed":                 {old, nil, nil, "recreate"},
		"removed with data":       {database, nil, nil, ""},
		"stopped":                 {old, version("old", stopped), version("old", stopped), "settings start"},
		"stopped by another":      {old, next, version("new", stopped), "back settings"},
		"new image on data":       {old, database, database, "kept"},
		"new build on data":       {old, version("cluster/web", withVolume), version("cluster/web", withVolume), "back settings"},
		"still rolling out":       {old, database, version("new", withVolume, rolling), "back settings"},
		"the same image, on data": {next, database, database, "back settings"},
	} {
		if got := planReversal(changeOf("web", tt.before, tt.written), tt.now, false, false).words(); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestANewJobNeverStaysWithASuccessor(t *testing.T) {
	j := journal{
		changeOf("old", version("old", withVolume), nil),
		changeOf("job", nil, version("new")),
		changeOf("new", nil, version("new", withVolume)),
	}
	appNow := func(name string) *app.App { return j[j.index(subject{ofApp, name})].After.App }

	for _, isRunning := range []bool{false, true} {
		plans := planUndo(j, appNow, map[string]bool{"job": isRunning}, true, nil)
		if successor := plans[0]; successor.remove || !successor.isSuccessor {
			t.Errorf("the app with the data doesn't stay: %+v", successor)
		}
		if job := plans[1]; job.remove == isRunning || job.isRunningJob != isRunning || job.isSuccessor {
			t.Errorf("running %t: the job is removed neither now nor when it has ended: %+v", isRunning, job)
		}
	}
}

func TestARemovedServiceComesBackUnlessItsVolumeIsDetached(t *testing.T) {
	for appliedFrom, comesBack := range map[string]bool{"laptop:/home/shop": false, "push:/repository/shop": true} {
		removed := version("old", func(a *app.App) {
			a.Compose = true
			a.AppliedFrom = appliedFrom
			a.Volumes = []app.Volume{{Source: app.PathVolume("/data"), Path: "/data"}}
		})
		plans := planUndo(journal{changeOf("old", removed, nil)}, func(string) *app.App { return nil }, nil, false, nil)
		if plans[0].recreate != comesBack {
			t.Errorf("from %s: got %+v", appliedFrom, plans[0])
		}
	}
}

func TestWhenNewAppsStay(t *testing.T) {
	database := version("old", withVolume)
	migration := changeOf("old", version("old"), version("new"))
	migration.Before.Running = false

	for name, tt := range map[string]struct {
		other        entry
		local, brain string // the plans for the new app and the other
	}{
		"beside an update":      {changeOf("old", version("old"), version("new")), "remove, back settings", "remove, back settings"},
		"beside a new app":      {changeOf("old", nil, version("new")), ", ", "remove, remove"},
		"beside a migration":    {migration, ", kept", "remove, kept"},
		"after a renaming":      {changeOf("old", database, nil), "remove, recreate", "remove, recreate"},
		"after an older owner":  {changeOf("old", version("older", withVolume), nil), ", ", ", "},
		"after a stopped owner": {changeOf("old", database, version("old", withVolume, stopped)), ", settings", "remove, settings start"},
	} {
		j := journal{tt.other, changeOf("new", nil, database)}
		for isLocal, want := range map[bool]string{true: tt.local, false: tt.brain} {
			plans := planUndo(j, func(name string) *app.App { return j[j.index(subject{ofApp, name})].After.App }, nil, isLocal, nil)
			if got := plans[0].words() + ", " + plans[1].words(); got != want {
				t.Errorf("%s, local %v: got %q, want %q", name, isLocal, got, want)
			}
		}
	}
}

// history returns releases, newest first. Their letters are oldest first: c changes an app, n changes none, f fails, and a
// digit is a rollback.
func history(letters string) (all []record) {
	for i, letter := range letters {
		rec := record{Release: app.Release{ID: fmt.Sprint(i + 1), Number: i + 1, State: app.ReleaseSucceeded}, Members: []string{"web"}}
		switch letter {
		case 'c':
			rec.Apps = rec.Members
		case 'f':
			rec.State = app.ReleaseFailed
		case 'n':
		default:
			rec.RollbackTo = int(letter - '0')
		}
		all = slices.Insert(all, 0, rec)
	}
	return all
}

func TestPreviousRelease(t *testing.T) {
	for letters, want := range map[string]int{
		"": 0, "c": 0, "cc": 1, "cfc": 1, "ccf": 1, "ccnn": 1, "ccc2": 1, "ccc2n": 1, "ccc21": 0, "ccc2c": 4, "ccc13": 2,
	} {
		if got, err := chooseTarget("shop", history(letters), 0); got.Number != want || (err != nil) != (want == 0) {
			t.Errorf("%s: got release %d and %v, want %d", letters, got.Number, err, want)
		}
	}
}

func TestReleasesAreBounded(t *testing.T) {
	large := history("cccc")
	for i := range large {
		large[i].Bytes = maxProjectBytes * 2 / 3
	}

	for name, tt := range map[string]struct {
		all     []record
		hasApps bool
		want    string
	}{
		"successes":       {history(strings.Repeat("c", keptPerProject+2)), true, "[2 1]"},
		"failures":        {history("ccc" + strings.Repeat("f", keptPerProject+1)), true, "[4 1]"},
		"without its app": {history("ccc" + strings.Repeat("f", keptPerProject)), false, "[3 2 1]"},
		"large":           {large, true, "[2 1]"},
	} {
		if got := fmt.Sprint(expired(tt.all, func(record) bool { return tt.hasApps })); got != tt.want {
			t.Errorf("%s: %s expire, want %s", name, got, tt.want)
		}
	}
}

func TestRollbackToAnUnnumberedDeployHasAdvice(t *testing.T) {
	var old record
	old.State = app.ReleaseSucceeded
	if _, err := chooseTarget("shop", []record{old}, 0); err == nil || !strings.Contains(err.Error(), "ltc rollback APP") {
		t.Errorf("got %v", err)
	}
}

func TestRefusalAdvice(t *testing.T) {
	who := app.ProjectPrincipal("shop")
	shop := app.Project{Name: "shop"}
	for _, c := range []struct {
		err  error
		want string
	}{
		{who.NotFound("blog_data"), "ltc apply"},
		{who.ImageRefusal("cluster/bank/web", "shop"), "ltc apply"},
		{shop.Check(app.PermissionFolders, "/srv"), "--directories copy"},
		{shop.Check(app.PermissionFolders, "nfs://nas/shop"), ""},
		{shop.Check(app.PermissionPorts, "port 22"), ""},
		{app.ErrNotFound, ""},
	} {
		got := refusalAdvice(api.NewErrorBody(c.err).Error.Err()) // as the child gets it
		if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%v: got %q, want %q in it", c.err, got, c.want)
		}
	}
}
