package plan

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
)

func TestFitPorts(t *testing.T) {
	service := func(name, routes string) app.App {
		a := app.App{Name: name, Spec: app.Spec{Compose: true, Image: "x"}}
		for text := range strings.FieldsSeq(routes) {
			protocol := app.TCP
			if strings.HasSuffix(text, "/udp") {
				protocol = app.UDP
			}

			r, err := app.ParsePortRoute(protocol, strings.TrimSuffix(text, "/udp"))
			if err != nil {
				t.Fatal(err)
			}

			a.PortRoutes = append(a.PortRoutes, r)
			if protocol == app.TCP && r.Size() == 1 {
				a.Ports = append(a.Ports, r.Port)
			}
		}

		return a
	}

	for _, c := range []struct {
		name, file, had, others string
		editor                  bool
		allowed                 app.Permission
		want, note              string
	}{
		{name: "admin", file: "80:81 443:443/udp", want: "[80:81,passthrough 443:443/udp]"},
		{name: "editor", file: "80:80", editor: true, allowed: app.PermissionPorts, want: "[80:80]", note: "allow shop passthrough"},
		{name: "allowed", file: "80:80", editor: true, allowed: app.PermissionPassthrough, want: "[80:80,passthrough]"},
		{name: "has it", file: "80:80", had: "80:80,passthrough", editor: true, want: "[80:80,passthrough]"},
		{name: "shared before", file: "80:80", had: "80:80", others: "80:80", want: "[80:80]", note: "web.blog has it, too"},
		{name: "taken", file: "80:80", others: "80:80", want: "[80:80,passthrough]"},
		{name: "any port", file: "127.0.0.1:auto:80,per-instance", editor: true, want: "[] and no URL", note: "allow shop ports"},
		{name: "reserved", file: "7443:1 7442-7500:2-60", want: "[7442:2 7444-7500:4-60]", note: "the API uses it"},
		{name: "tunnel", file: "49152-65535/udp", want: "[49152-51819:49152-51819/udp 51821-65535:51821-65535/udp]", note: "51820"},
	} {
		a := service("web.shop", c.file)
		d := &Deployment{Files: &source.Files{}}
		d.fitPorts(&a, service("web.shop", c.had), apply.State{
			RouterPorts: []int{80, 443}, ReservedPorts: map[int]string{7443: "the API"}, NeedsPermissions: c.editor,
			Projects: []app.Project{{Name: "shop", Allowed: []app.Permission{c.allowed}}},
			Apps:     []app.Status{{App: service("web.blog", c.others)}},
		})
		got := fmt.Sprint(a.PortRoutes)
		notes := strings.Join(d.Notes, "\n")
		if a.NoRoutes {
			got += " and no URL"
		}
		if got != c.want || !strings.Contains(notes, c.note) || (notes == "") != (c.note == "") {
			t.Errorf("%s: got %s with the notes %q", c.name, got, notes)
		}
		if err := a.WithDefaults().Validate(); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestClosedPortStaysClosed(t *testing.T) {
	published, err := app.ParsePortRoute(app.TCP, "auto:80,per-instance")
	if err != nil {
		t.Fatal(err)
	}

	password := []app.Route{{Host: "web-shop", Options: &app.RouteOptions{BasicAuth: []string{"ann:hash"}}}}
	for name, c := range map[string]struct {
		had           app.Routing
		onlyVariables bool
		note          string
	}{
		"a deploy opens it":             {},
		"a change of variables doesn't": {onlyVariables: true, note: "the last deploy left it closed"},
		"an open port stays open":       {had: app.Routing{Routes: password, PortRoutes: []app.PortRoute{published}}, onlyVariables: true},
	} {
		spec := app.Spec{Compose: true, Image: "x", Ports: []int{80}}
		a := app.App{Name: "web.shop", Spec: spec, Routing: app.Routing{PortRoutes: []app.PortRoute{published}}}
		d := &Deployment{Files: &source.Files{}}
		if c.onlyVariables {
			var err error
			if d.Files, err = source.LoadStored(t.Context(), "shop", app.ReleaseSource{}, app.ProjectVariables{}, nil); err != nil {
				t.Fatal(err)
			}
		}

		d.fitPorts(&a, app.App{Name: "web.shop", Spec: spec, Routing: c.had}, apply.State{})
		if isOpen := len(a.PortRoutes) > 0; isOpen != (c.note == "") || !strings.Contains(strings.Join(d.Notes, "\n"), c.note) {
			t.Errorf("%s: got %v with the notes %q", name, a.PortRoutes, d.Notes)
		}
	}
}
