package plan

import (
	"path"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/source"
)

// planAgent plans the service agent, which has these attributes, beside a file app.db.
func planAgent(t *testing.T, attributes string, state apply.State, o Options, leave ...string) (Step, error) {
	t.Helper()
	dir := projectTree(t, "app.db", "rows", "compose.yaml", "{volumes: {app-db: }, services: {agent: {image: box, "+attributes+"}}}")
	f, err := source.Load(t.Context(), source.Source{Dir: dir, LeaveData: leave})
	if err != nil {
		t.Fatal(err)
	}
	layout, err := directories.Place(t.Context(), new(apply.Env), f, state, false)
	if err != nil {
		t.Fatal(err)
	}

	d, err := New(f, layout, state, o)
	if err != nil {
		return Step{}, err
	}
	return d.Steps[0], nil
}

// describeMounts lists the volumes of an app, and then its config files.
func describeMounts(a app.App) string {
	var all []string
	for _, v := range a.Volumes {
		all = append(all, strings.TrimSuffix(v.Key(a.Name, 0).String()+" "+v.Subpath, " "))
	}
	for _, f := range a.ConfigFiles {
		all = append(all, f.String())
	}
	return strings.Join(all, ", ")
}

func TestAGlobalServiceKeepsWhatItWritesToAFile(t *testing.T) {
	const file = " .lattice-file/app.db"
	for mounts, want := range map[string]string{
		"./app.db:/f":              "agent.shop/app-db/0" + file,
		"./app.db:/f:ro":           "/f",
		"./app.db:/f, app-db:/d":   "agent.shop/app-db/0, agent.shop/app-db-*/0" + file,
		"./app.db:/f, ./app.db:/g": "agent.shop/app-db/0" + file + ", agent.shop/app-db-*/0" + file,
	} {
		s, err := planAgent(t, "deploy: {mode: global}, volumes: ["+mounts+"]", apply.State{}, Options{})
		if matches, _ := path.Match(want, describeMounts(s.Want)); !matches {
			t.Errorf("%s: got %q and %v, want %q", mounts, describeMounts(s.Want), err, want)
		}
	}
}

func TestNewContainersLoseNoWritesToAFile(t *testing.T) {
	const (
		same    = "volumes: [./app.db:/f]"
		changed = same + ", command: other"
		refused = "--leave-data agent:/f"
	)
	first, err := planAgent(t, "volumes: [./app.db:/f:ro]", apply.State{}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	first.Want.ConfigFiles[0].Writable = true
	state := apply.State{Apps: []app.Status{{App: first.Want, Instances: []app.Instance{{ID: "a"}}}}}

	for _, c := range []struct {
		name, attributes, leave string
		options                 UpOptions
		want                    string
	}{
		{name: "no change", attributes: same, want: "/f writable"},
		{name: "a change", attributes: changed, want: refused},
		{name: "a global service", attributes: changed + ", deploy: {mode: global}", want: refused},
		{name: "--force-recreate", attributes: same, options: UpOptions{ForceRecreate: true}, want: refused},
		{name: "--no-recreate", attributes: changed, options: UpOptions{NoRecreate: true}, want: "/f writable"},
		{name: "saved", attributes: changed, leave: "agent:/f", want: "app-db.shop .lattice-file/app.db"},
		{name: "read-only", attributes: "volumes: [./app.db:/f:ro]", want: "/f"},
		{name: "no longer mounted", attributes: "command: other", want: ""},
	} {
		s, err := planAgent(t, c.attributes, state, Options{UpOptions: c.options}, c.leave)
		got := describeMounts(s.Want)
		if err != nil && strings.Contains(apply.FailureText(err), refused) {
			got = refused
		}
		if got != c.want || (err != nil) != (c.want == refused) {
			t.Errorf("%s: got %q and %v, want %q", c.name, got, err, c.want)
		}
	}
}
