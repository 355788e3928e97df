package plan

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

func TestPlanApply(t *testing.T) {
	live := func(name, set string, env map[string]string) app.Status {
		return app.Status{App: app.App{
			Name: name, Spec: app.Spec{Image: "x", Env: env}, Scale: app.Scale{Instances: 3}, ApplySet: set, AppStatus: app.AppStatus{Revision: 4},
		}}
	}

	spec := func(name string, unset ...string) manifest.Spec {
		return manifest.Spec{App: app.App{Name: name, Spec: app.Spec{Image: "x"}, Scale: app.Scale{Instances: 1}}.WithDefaults(), UnsetEnv: unset}
	}
	leaving := app.Status{App: app.App{Name: "gone", ApplySet: "s"}}
	for _, tt := range []struct {
		name  string
		set   string
		specs []manifest.Spec
		live  []app.Status
		prune bool
		want  string // actions, or the error
	}{
		{"nothing there", "s", []manifest.Spec{spec("a")}, nil, true, "create a set=s n=1"},
		{"unchanged, the number is not its matter",
			"s", []manifest.Spec{spec("a")}, []app.Status{live("a", "s", nil)}, false, "keep a set=s n=3"},
		{"made by hand stays so", "s", []manifest.Spec{spec("a")}, []app.Status{live("a", "", nil)}, true, "keep a set= n=3"},
		{"without a set", "", []manifest.Spec{spec("a")}, []app.Status{live("a", "s", nil)}, false, "keep a set=s n=3"},
		{"another set's", "s", []manifest.Spec{spec("a")}, []app.Status{live("a", "t", nil)}, false, "ends with /default/t"},
		{"prunes its own only", "s", []manifest.Spec{spec("a")},
			[]app.Status{live("b", "s", nil), live("c", "t", nil), live("d", "", nil), leaving}, true, "create a set=s n=1; remove b set= n=0"},
		{"prunes on request only", "s", []manifest.Spec{spec("a")}, []app.Status{live("b", "s", nil)}, false, "create a set=s n=1"},
		{"one that is on its way out is created again", "s", []manifest.Spec{spec("gone")}, []app.Status{leaving}, true, "create gone set=s n=1"},
		{"a value stays", "s", []manifest.Spec{spec("a", "X")},
			[]app.Status{live("a", "s", map[string]string{"X": "1"})}, false, "keep a set=s n=3"},
		{"a value of the caller", "s", []manifest.Spec{spec("a", "HOME")}, nil, false, "create a set=s n=1"},
		{"a variable goes", "s", []manifest.Spec{spec("a")},
			[]app.Status{live("a", "s", map[string]string{"X": "1"})}, false, "update a set=s n=3"},
		{"no value", "s", []manifest.Spec{spec("a", "NIX")}, nil, false, "the variable NIX has no value"},
	} {
		f := &source.Files{Set: tt.set, Specs: tt.specs, Source: source.Source{Env: map[string]string{"HOME": "/h"}}}
		d, err := New(f, directories.Layout{}, apply.State{Apps: tt.live}, Options{Prune: tt.prune})
		var got []string
		for _, s := range cmp.Or(d, &Deployment{}).Steps {
			got = append(got, string(s.Action)+" "+s.App+" set="+s.Want.ApplySet+" n="+string(rune('0'+s.Want.Instances)))
		}

		if err != nil {
			got = []string{err.Error()}
		}
		if text := strings.Join(got, "; "); text != tt.want && (err == nil || !strings.Contains(text, tt.want)) {
			t.Errorf("%s: got %q, want %q", tt.name, text, tt.want)
		}
	}
}

// RabbitMQ names its data after its host, and a database may have its data in a volume that it has from volumes_from.
func TestServicesOfEarlierVersionsStillFindTheirData(t *testing.T) {
	f, err := source.Load(t.Context(), source.Source{Dir: writeFiles(t, map[string]string{"compose.yaml": `{name: shop, services: {
		data: {image: busybox, volumes: [/data]}, queue: {image: rabbitmq, volumes_from: [data]}}}`})})
	if err != nil {
		t.Fatal(err)
	}

	plan := func(have ...app.Status) Step {
		t.Helper()
		d, err := New(f, directories.Layout{}, apply.State{Apps: have}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		return d.Steps[1]
	}

	if a := plan().Want; a.Hostname != "" || !a.Volumes[0].Shared {
		t.Errorf("a new service has the host name %q and the volume %v, want none and a shared one", a.Hostname, a.Volumes[0])
	}

	own := app.Volume{Source: "path_data", Path: "/data"}
	takenOver := plan(app.Status{App: app.App{Name: "queue.shop", Spec: app.Spec{Image: "rabbitmq", Volumes: []app.Volume{own}}}}).Want
	if takenOver.Hostname != "queue-0" || takenOver.Volumes[0] != own {
		t.Errorf("a plain app has the host name %q and the volume %v, want queue-0 and %v", takenOver.Hostname, takenOver.Volumes[0], own)
	}
	if s := plan(app.Status{App: takenOver}); s.Action != Keep {
		t.Errorf("the next up changes %v", s.Changes)
	}
}

func TestPlanAfterFollowIsRemoved(t *testing.T) {
	pattern := app.Follow{Tags: "17.x"}
	data := []app.Volume{{Source: "data", Path: "/data"}}
	for _, tt := range []struct {
		image   string
		follow  app.Follow
		volumes []app.Volume
		want    string // the notes, or the error
	}{
		{"db:17.2", app.Follow{}, data, "put db:17.5 into the file, or go back first with 'ltc update db --image db:17.2'"},
		{"db:17.2", app.Follow{Tags: "17.x", Notify: true}, data, "put db:17.5 into the file"},
		{"db:17.2", app.Follow{}, nil, "goes back from db:17.5 to db:17.2"},
		{"db:17.2", pattern, data, "keeps db:17.5"},
		{"db:17.5", app.Follow{}, data, ""},
		{"db:18.0", app.Follow{}, data, ""},
		{"db:latest", app.Follow{}, data, ""},
	} {
		have := app.App{Name: "db", Spec: app.Spec{Image: "db:17.5", Digest: "sha256:1", Volumes: tt.volumes}, Follow: pattern}
		have.Declared = app.Declare(have)
		want := app.App{Name: "db", Spec: app.Spec{Image: tt.image, Volumes: tt.volumes}, Follow: tt.follow}
		var got string
		if d, err := New(&source.Files{Specs: []manifest.Spec{{App: want}}}, directories.Layout{}, apply.State{Apps: []app.Status{{App: have}}},
			Options{}); err != nil {
			got = err.Error()
		} else {
			got = strings.Join(d.Notes, "\n")
		}
		if !strings.Contains(got, tt.want) || (tt.want == "" && got != "") {
			t.Errorf("%s, following %q: got %q, want %q", tt.image, tt.follow, got, tt.want)
		}
	}
}

func TestPlanKeepsSleepThatNoFileHasSet(t *testing.T) {
	const hour, minute = app.Duration(time.Hour), app.Duration(time.Minute)
	hourly := app.Scale{SleepAfter: hour}
	for name, tt := range map[string]struct {
		last, have, file app.Scale
		want             app.Duration
		action           Action
	}{
		"set by hand":           {have: hourly, want: hour, action: Keep},
		"exported":              {have: hourly, file: hourly, want: hour, action: Keep},
		"applied again":         {last: hourly, have: hourly, file: hourly, want: hour, action: Keep},
		"the file wins":         {have: hourly, file: app.Scale{SleepAfter: minute}, want: minute, action: Update},
		"removed from the file": {last: hourly, have: hourly, action: Update},
		"only the project's":    {action: Keep},
	} {
		have := app.App{Name: "web", Spec: app.Spec{Image: "web"}, Scale: tt.have}
		have.Declared = app.Declare(app.App{Spec: have.Spec, Scale: tt.last})
		want := app.App{Name: "web", Spec: app.Spec{Image: "web"}, Scale: tt.file}
		state := apply.State{Apps: []app.Status{{App: have}}, Projects: []app.Project{{Name: app.DefaultProject, SleepAfter: 2 * hour}}}
		d, err := New(&source.Files{Specs: []manifest.Spec{{App: want}}}, directories.Layout{}, state, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if s := d.Steps[0]; s.Want.SleepAfter != tt.want || s.Action != tt.action || s.Recreates() {
			t.Errorf("%s: got %s and %v with the changes %v, want %s and %v", name, s.Want.SleepAfter, s.Action, s.Changes, tt.want, tt.action)
		}
	}
}

func TestProjectNameDoesNotAbandonOldServices(t *testing.T) {
	dir := projectTree(t, "compose.yaml", "services: {db: {image: db}}", ".env", "COMPOSE_PROJECT_NAME=blue\n")
	old := app.App{Name: "db.shop", Spec: app.Spec{Image: "db"}, ApplySet: "shop", AppliedFrom: "here:" + dir}
	current, elsewhere := old, old
	current.Compose = true
	elsewhere.AppliedFrom = "there:" + dir

	for name, c := range map[string]struct {
		running app.App
		project string
		refused bool
	}{"older": {old, "", true}, "asked for": {old, "blue", false}, "of today": {current, "", false}, "of others": {elsewhere, "", false}} {
		files, err := source.Load(t.Context(), source.Source{Dir: dir, Host: "here", Project: c.project})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := New(files, directories.Layout{}, apply.State{Apps: []app.Status{{App: c.running}}}, Options{}); (err != nil) != c.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// What the brain adds to an app isn't a change, and planning leaves its input alone.
func TestPlanIsPureAndSettles(t *testing.T) {
	f, err := source.Load(t.Context(), source.Source{Dir: writeFiles(t, map[string]string{"compose.yaml": `{name: shop,
		volumes: {data: {external: true}},
		services: {agent: {image: nginx, deploy: {mode: global}},
			web: {image: nginx, ports: ["6980-7000:6980-7000", "7001:81"], volumes: ["data:/data"]}}}`})})
	if err != nil {
		t.Fatal(err)
	}

	state := apply.State{ReservedPorts: map[int]string{7000: "the API"}}
	f.Source.LeaveData = []string{"data"}
	before, _ := json.Marshal(f.Specs)
	d, err := New(f, directories.Layout{}, state, Options{})
	if err != nil || len(d.Notes) != 1 {
		t.Fatalf("got %+v, %v, want a note about the port", d, err)
	}
	if after, _ := json.Marshal(f.Specs); string(after) != string(before) {
		t.Errorf("Plan changed the files from %s to %s", before, after)
	}

	stored := d.Steps[0].Want
	stored.Digest = "sha256:1"
	stored.ImageVolumes = []string{"/cache"}
	stored.ImageCheck = &app.Check{Type: app.CheckCommand}
	stored.Instances = 5
	stored.SecretVersions = map[string]string{"key": "1"}
	stored.Revision = 3
	state.Apps = []app.Status{{App: stored}}
	if d, err = New(f, directories.Layout{}, state, Options{}); err != nil || d.Steps[0].Action != Keep {
		t.Errorf("got %+v, %v, want to keep the app", d, err)
	}
}
