package plan

import (
	"cmp"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

// routedApp returns an app with routes such as "web, web/admin basic-auth=me:x".
func routedApp(t *testing.T, routes string) app.App {
	t.Helper()
	a := app.App{Name: "web", ApplySet: "site", Spec: app.Spec{Image: "web", Ports: []int{80}}}
	for text := range strings.SplitSeq(routes, ",") {
		words := strings.Fields(text)
		if len(words) == 0 {
			continue
		}

		host, _, _ := strings.Cut(words[0], "/")
		r := app.Route{Host: host, Path: words[0][len(host):], Options: &app.RouteOptions{}}
		if _, port, ok := strings.Cut(host, "-"); ok {
			r.Port, _ = strconv.Atoi(port)
		}
		for _, option := range words[1:] {
			key, value, _ := strings.Cut(option, "=")
			if err := r.Options.Set(key, value); err != nil {
				t.Fatal(err)
			}
		}
		a.Routes = append(a.Routes, r)
	}

	return a.WithDefaults()
}

// deployed returns a as a deploy of its file leaves it.
func deployed(a app.App) app.App {
	a.Declared = app.Declare(a)
	return a
}

func planOver(t *testing.T, have, file app.App) (step Step, notes string) {
	t.Helper()
	d, err := New(&source.Files{Set: "site", Specs: []manifest.Spec{{App: file}}}, directories.Layout{},
		apply.State{Apps: []app.Status{{App: have}}}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	return d.Steps[0], strings.Join(d.Notes, "\n")
}

func TestPlanOnlyRemovesProtectionsThatAFileHasSet(t *testing.T) {
	const (
		me   = " basic-auth=me:x"
		you  = " basic-auth=you:y"
		lan  = " allow=10.0.0.0/8"
		both = "web" + me + ", web-80" + me
	)
	otherPort := func(a *app.App) { a.Ports = []int{81} }
	atLoopback := func(a *app.App) {
		a.PortRoutes = []app.PortRoute{{ExternalPort: 8000, Port: 80, Address: netip.MustParseAddr("127.0.0.1")}}
	}

	for name, tt := range map[string]struct {
		lastFile, have, file, want string
		change                     func(file *app.App)
		note                       string
	}{
		"default routes":        {have: both, want: both, note: "'ltc update web --route-option basic-auth=' removes it"},
		"a route of the file":   {have: "a" + lan, file: "a", want: "a" + lan, note: "keeps the allow list of a,"},
		"exported":              {have: "a" + me, file: "a" + me, want: "a" + me},
		"removed from the file": {lastFile: "a" + me, have: "a" + me, file: "a", want: "a"},
		"back to the defaults":  {lastFile: "a" + me, have: "a" + me},
		"one of each":           {lastFile: "a" + me, have: "a" + me + lan, file: "a", want: "a" + lan, note: "allow="},
		"changed by hand":       {lastFile: "a" + me, have: "a" + you, file: "a" + me, want: "a" + you, note: "keeps"},
		"changed in the file":   {have: "a" + me, file: "a" + you, want: "a" + you},
		"removed by hand":       {lastFile: "a" + me, have: "a", file: "a" + me, want: "a" + me},
		"another host":          {lastFile: "a", have: "a" + me, file: "b", want: "b" + me, note: "of b,"},
		"a second host":         {have: "a" + me, file: "a, b", want: "a" + me + ", b" + me, note: "of a, b,"},
		"what was open":         {have: "a" + me + ", a/pub, b", file: "a, a/pub, b", want: "a" + me + ", a/pub, b", note: "of a,"},
		"a new path":            {have: "a" + me, file: "a, a/x", want: "a" + me + ", a/x" + me, note: "of a, a/x,"},
		"a path by hand":        {lastFile: "a", have: "a, a/x" + me, file: "b", want: "b, a/x" + me + ", b/x" + me, note: "b/x,"},
		"beside the file's":     {have: "a" + me + ", b", file: "a, b" + you, want: "a" + me + ", b" + you, note: `"a:basic-auth="`},
		"new in the file":       {lastFile: "a", have: "a, b", file: "a" + me, want: "a" + me + ", b" + me},
		"a path in the file":    {lastFile: "a", have: "a, b", file: "a, a/x" + me, want: "a, a/x" + me + ", b, b/x" + me},
		"open in the file, too": {lastFile: "a", have: "a, b", file: "a, c" + me, want: "a, c" + me + ", b"},
		"opened by hand":        {lastFile: "a" + me, have: "a" + me + ", b", file: "a" + you, want: "a" + you + ", b"},
		"inherited":             {lastFile: "a" + me, have: "a" + me + ", b" + me, file: "a" + you, want: "a" + you + ", b" + you, note: "of b,"},
		"another port":          {have: both, change: otherPort, want: "web" + me + ", web-81" + me, note: "of web,"},
		"renamed":               {have: both, change: func(a *app.App) { a.Name = "x" }, want: "x" + me + ", x-80" + me, note: "x keeps"},
		"no routes":             {have: both, change: func(a *app.App) { a.NoRoutes = true }, note: "set its password again"},
		"loopback only":         {have: "web" + me, change: atLoopback, want: "web" + me + " allow=127.0.0.0/8 allow=::1", note: "keeps"},
	} {
		t.Run(name, func(t *testing.T) {
			have := routedApp(t, tt.have)
			have.Declared = app.Declare(routedApp(t, tt.lastFile))
			file := routedApp(t, tt.file)
			if tt.change != nil {
				tt.change(&file)
			}

			step, notes := planOver(t, have, file)
			want := step.Want
			want.Routes = routedApp(t, tt.want).Routes
			if changes := appdiff.Diff(step.Want, want); len(changes) > 0 {
				t.Errorf("the routes lack these changes: %v", changes)
			}
			if !strings.Contains(notes, tt.note) || (tt.note == "" && notes != "") {
				t.Errorf("got the notes %q, want %q", notes, tt.note)
			}
			if tt.have == tt.want && step.Action != Keep {
				t.Errorf("got the changes %v, want none", step.Changes)
			}

			sent, _ := step.Want.KeepProtections(have)
			if changes := appdiff.Diff(step.Want, sent); len(changes) > 0 {
				t.Errorf("the check before sending changes %v", changes)
			}
			if again, _ := planOver(t, step.Want, file); again.Action != Keep {
				t.Errorf("the next deploy changes %v", again.Changes)
			}
		})
	}
}

func TestPlanKeepsThePasswordForAllRoutes(t *testing.T) {
	open := routedApp(t, "")
	protected, emptied := open, open
	protected.Access.BasicAuth = []string{"me:x"}
	emptied.Access.BasicAuth = []string{}

	for name, tt := range map[string]struct {
		have, file app.App
		users      int
	}{
		"of unknown origin": {protected, open, 1},
		"an empty list":     {protected, emptied, 0},
		"from the file":     {deployed(protected), open, 0},
	} {
		if step, _ := planOver(t, tt.have, tt.file); len(step.Want.Access.BasicAuth) != tt.users {
			t.Errorf("%s: got %v, want %d users", name, step.Want.Access, tt.users)
		}
	}
}

// Otherwise the same allow list, set by hand later, would count as the file's.
func TestPlanForgetsProtectionsThatHaveLeftTheFile(t *testing.T) {
	have := deployed(routedApp(t, "a allow=10.0.0.0/8"))
	have.Routes[0].Options = nil

	if step, _ := planOver(t, have, routedApp(t, "a")); step.Want.Declared.Routes[0].Options != nil {
		t.Error("the record still has the allow list")
	}
}

func TestPlanKeepsTheProtectionsOfARemovedApp(t *testing.T) {
	const me = " basic-auth=me:x"
	for name, tt := range map[string]struct {
		have, lastFile, file, want string
		newName                    string
		others                     []app.Status
	}{
		"default routes":  {have: "web" + me + ", web-80" + me, want: "web" + me + ", web-80" + me},
		"a route":         {lastFile: "a", have: "a" + me, file: "a", want: "a" + me},
		"a path":          {lastFile: "a", have: "a, a/x" + me, file: "a", want: "a, a/x" + me},
		"a domain":        {have: "web, b" + me + ", c", want: "web, b" + me},
		"a taken domain":  {have: "web, b" + me, others: []app.Status{{App: app.App{Name: "x", Routing: routedApp(t, "b").Routing}}}},
		"from the file":   {lastFile: "a" + me, have: "a" + me, file: "a", want: "a"},
		"renamed":         {have: "web" + me, newName: "x", want: "x" + me},
		"a later service": {have: "web" + me, newName: "x", others: []app.Status{{App: app.App{Name: "y", ApplySet: "site"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			have := routedApp(t, tt.have)
			have.Declared = app.Declare(routedApp(t, tt.lastFile))
			file := routedApp(t, tt.file)
			file.Name = cmp.Or(tt.newName, file.Name)

			project := app.Project{Name: app.DefaultProject}.AfterRemovalOf(have, nil)
			d, err := New(&source.Files{Set: "site", Specs: []manifest.Spec{{App: file}}}, directories.Layout{},
				apply.State{Apps: tt.others, Projects: []app.Project{project}}, Options{})
			if err != nil {
				t.Fatal(err)
			}

			got := d.Steps[0].Want
			want := got
			want.Routes = routedApp(t, tt.want).Routes
			if changes := appdiff.Diff(got, want); len(changes) > 0 {
				t.Errorf("the routes lack these changes: %v", changes)
			}
			if again, _ := planOver(t, got, file); again.Action != Keep {
				t.Errorf("the next deploy changes %v", again.Changes)
			}
		})
	}
}

func TestADockerfileKeepsThePasswordOfARemovedApp(t *testing.T) {
	have := routedApp(t, "web basic-auth=me:x")
	have.Declared = app.Declare(routedApp(t, ""))
	state := apply.State{Projects: []app.Project{app.Project{Name: app.DefaultProject}.AfterRemovalOf(have, nil)}}

	d, err := New(&source.Files{Specs: []manifest.Spec{{App: have.Blank(), ImageOnly: true}}}, directories.Layout{}, state, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if got := d.Steps[0].Want; got.RoutesText() != have.RoutesText() {
		t.Errorf("got the routes %s, want %s", got.RoutesText(), have.RoutesText())
	}
}
