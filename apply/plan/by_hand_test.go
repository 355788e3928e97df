package plan

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
	"lattice/app/redact"
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

const annsPassword = "options: {basic_auth: ['ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=']}"

// webSpec returns the app web with the given fields of an app file.
func webSpec(t *testing.T, fields string) manifest.Spec {
	t.Helper()
	specs, _, err := manifest.Parse([]byte("{name: web, image: web, " + fields + "}"))
	if err != nil {
		t.Fatal(err)
	}
	specs[0].App.ApplySet = "site"
	return specs[0]
}

func TestPlanMergesSettingsMadeByHand(t *testing.T) {
	const domain = "routes: [{host: web}, {host: a.org, " + annsPassword + "}]"
	for name, tt := range map[string]struct {
		last, have, file, want string
		noRecord, reset        bool
		overridden, err        string
	}{
		"variables": {last: "env: {A: a, B: b}", have: "env: {A: a, B: b, C: c}", file: "env: {A: x}", want: "env: {A: x, C: c}"},
		"secrets": {last: "secrets: [{secret: a}]", have: "secrets: [{secret: a}, {secret: b}]",
			file: "secrets: [{secret: c}]", want: "secrets: [{secret: c}, {secret: b}]"},
		"options": {last: "routes: [{host: a}]", have: "routes: [{host: a, options: {sticky: s}}]",
			file: "routes: [{host: a, options: {retries: 1}}]", want: "routes: [{host: a, options: {sticky: s, retries: 1}}]"},
		"the port moves": {last: "ports: [80]", have: "ports: [80], routes: [{host: web}, {host: web-80, port: 80}, {host: a, port: 80}]",
			file: "ports: [81]", want: "ports: [81], routes: [{host: web}, {host: web-81, port: 81}, {host: a}]"},
		"no URL by hand": {last: "ports: [80]", have: "ports: [80], no_routes: true", file: "ports: [81]", want: "ports: [81], no_routes: true"},
		"any free port": {last: "tcp_routes: [{port: 80}]", have: "tcp_routes: [{external: 6100, port: 80}]",
			file: "tcp_routes: [{port: 80}]", want: "tcp_routes: [{external: 6100, port: 80}]"},
		"a port moves to loopback": {have: "no_routes: true, tcp_routes: [{external: 81}]", overridden: "TCP routes",
			file: "tcp_routes: [{external: 81, address: '::1'}]", want: "no_routes: true, tcp_routes: [{external: 81, address: '::1'}]"},

		"the file wins":    {last: "disk_mb: 1", have: "disk_mb: 2", file: "disk_mb: 1", want: "disk_mb: 1", overridden: "Disk"},
		"removed by hand":  {last: "env: {A: a}", file: "env: {A: a}", want: "env: {A: a}", overridden: "Env A"},
		"a stated default": {have: "memory_mb: 200, clients: [a.b]", file: "memory_mb: 0, clients: []", overridden: "Memory Clients"},
		"a command":        {last: "args: [a]", have: "command: [b]", file: "args: [a]", want: "args: [a]", overridden: "Command Arguments"},
		"a contradiction":  {have: "cap_drop: [ALL]", file: "privileged: true", err: "conflicts with settings that were made by hand"},
		"without a record": {noRecord: true, have: "env: {A: a}, " + domain, want: domain},
		"reset":            {reset: true, have: "instances: 2, disk_mb: 1, " + domain, overridden: "Instances Disk Routes"},
		"reset with a password": {reset: true, have: "routes: [{host: a}, {host: web, " + annsPassword + "}]",
			want: "routes: [{host: web, " + annsPassword + "}]", overridden: "Routes"},
	} {
		t.Run(name, func(t *testing.T) {
			plan := func(have app.App) (*Deployment, error) {
				files := &source.Files{Set: "site", Specs: []manifest.Spec{webSpec(t, tt.file)}}
				return New(files, directories.Layout{}, apply.State{Apps: []app.Status{{App: have}}}, Options{Reset: tt.reset})
			}
			have := webSpec(t, tt.have).App
			if !tt.noRecord {
				have.Declared = app.Declare(webSpec(t, tt.last).App)
			}

			d, err := plan(have)
			if !strings.Contains(fmt.Sprint(err), cmp.Or(tt.err, "<nil>")) {
				t.Fatalf("got the error %v, want %q", err, tt.err)
			} else if err != nil {
				return
			}

			step := d.Steps[0]
			if changes := appdiff.Diff(step.Want, webSpec(t, tt.want).App); len(changes) > 0 {
				t.Errorf("these changes are missing: %v", changes)
			}
			var overridden []string
			for _, c := range step.Overridden {
				overridden = append(overridden, c.What)
			}
			if strings.Join(overridden, " ") != tt.overridden {
				t.Errorf("it overrides %v, want %q", step.Overridden, tt.overridden)
			}
			if d, err = plan(step.Want); err != nil || d.Steps[0].Action != Keep || !merge.Equal(d.Steps[0].Want.Declared, step.Want.Declared) {
				t.Errorf("the next deploy changes something: %v, %v", d, err)
			}
		})
	}
}

func TestADockerfileOnlyRemovesItsOwnVariables(t *testing.T) {
	a := webSpec(t, "memory_mb: 200, env: {HAND: x}").App
	a = merge.DeployImage("one", map[string]string{"OLD": "x", "KEY": "x"}, a)
	a = merge.DeployImage("two", map[string]string{"KEY": "s3cret"}, a)

	if got := fmt.Sprintln(a.Image, a.MemoryMB, a.Env, len(appdiff.ByHand(a))); got != "two 200 map[HAND:x KEY:s3cret] 2\n" {
		t.Errorf("got %s", got)
	}
	if record := fmt.Sprint(redact.ForViewer(a).Declared); strings.Contains(record, "s3cret") {
		t.Errorf("a viewer sees %s", record)
	}
}

func TestBypassWarnings(t *testing.T) {
	const site = "ports: [80, 81], routes: [{host: a, " + annsPassword + "}"
	for fields, want := range map[string]string{
		"], tcp_routes: [{external: 8000}]":                 "bypasses the password of a",
		"], tcp_routes: [{external: 8000, port: 81}]":       "[]",
		"], tcp_routes: [{external: 8000, address: '::1'}]": "[]",
		", {host: b}]":           "b was added by hand, and lacks the password of a",
		", {host: b, port: 81}]": "[]",
	} {
		a := webSpec(t, site+fields).App
		a.Declared = app.Declare(webSpec(t, site+"]").App)
		if got := fmt.Sprint(a.BypassWarnings()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}
}

func TestFirstDirectoryOfAChangedApp(t *testing.T) {
	for byHand, want := range map[string]bool{"command: [sh]": true, "env: {A: a}": true, "memory_mb: 200, routes: [{host: a}]": false} {
		have := webSpec(t, byHand).App
		have.Declared = app.Declare(webSpec(t, "").App)
		spec := webSpec(t, "")
		spec.App.Volumes = []app.Volume{{Source: "/srv/src", Path: "/src", Grant: app.Grant{Dir: "/srv", Proof: "x"}}}

		for _, reset := range []bool{false, true} {
			d, err := New(&source.Files{Set: "site", Specs: []manifest.Spec{spec}}, directories.Layout{},
				apply.State{Apps: []app.Status{{App: have}}}, Options{Reset: reset})
			if err != nil {
				t.Fatal(err)
			}
			if got := d.Steps[0].MountsIntoChangedApp(); got != (want && !reset) {
				t.Errorf("%s, reset %t: got %t", byHand, reset, got)
			}
		}
	}
}
