package scheduler

import (
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"lattice/app"
)

func TestAssignPorts(t *testing.T) {
	taken := func(r app.PortRoute) string {
		if r.ConflictsWith(app.PortRoute{ExternalPort: 8443, SNI: "a.lab"}) {
			return `used by a TCP route of app "a"`
		}
		return map[int]string{80: "used by the router", 6379: `used by a TCP route of app "redis"`, 20000: "used by the API"}[r.ExternalPort]
	}

	shared := func(r app.PortRoute) bool { return r.ExternalPort == 80 }
	named := func(sni string) []app.PortRoute { return []app.PortRoute{{ExternalPort: 8443, SNI: sni}} }
	auto := func(port int) app.PortRoute { return app.PortRoute{Port: port} }
	at := func(external, port int) app.PortRoute { return app.PortRoute{ExternalPort: external, Port: port} }

	for _, c := range []struct {
		name        string
		routes, had []app.PortRoute
		want        []app.PortRoute
		problem     string
	}{
		{"none", nil, nil, nil, ""},
		{"named", []app.PortRoute{at(5432, 0)}, nil, []app.PortRoute{at(5432, 0)}, ""},
		{"taken", []app.PortRoute{at(6379, 0)}, nil, nil, `port 6379 is used by a TCP route of app "redis"`},
		{"shared", []app.PortRoute{at(80, 8080)}, nil, []app.PortRoute{at(80, 8080)}, ""},
		{"another name", named("b.lab"), nil, named("b.lab"), ""},
		{"the same name", named("a.lab"), nil, nil, `port 8443 is used by a TCP route of app "a"`},
		{"no name", named(""), nil, nil, `port 8443 is used by a TCP route of app "a"`},
		{"first free", []app.PortRoute{auto(0), auto(0)}, nil, []app.PortRoute{at(20001, 0), at(20002, 0)}, ""},
		{"named before automatic", []app.PortRoute{auto(0), at(20001, 1)}, nil, []app.PortRoute{at(20002, 0), at(20001, 1)}, ""},
		{"stays", []app.PortRoute{auto(1), auto(0)}, []app.PortRoute{at(20003, 0)}, []app.PortRoute{at(20001, 1), at(20003, 0)}, ""},
		{"none is free", []app.PortRoute{auto(0), auto(0), auto(0), auto(0)}, nil, nil, "no port from 20000 to 20003 is free"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := assignPorts(c.routes, c.had, taken, shared, portRange{20000, 20003})
			if c.problem != "" {
				if !errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), c.problem) {
					t.Errorf("got %v, want %q", err, c.problem)
				}
				return
			}
			if err != nil || !reflect.DeepEqual(got, c.want) {
				t.Errorf("got %v, %v, want %v", got, err, c.want)
			}
		})
	}
}

func TestChoosePorts(t *testing.T) {
	taken := func(r app.PortRoute) string {
		if r.Covers(20001) {
			return "used by another project"
		}
		return ""
	}

	for _, c := range []struct {
		routes    string
		instances int
		had       []int // ports of the first route, by index
		want      string
	}{
		{"auto:80,per-instance", 2, nil, "20000 20002"},
		{"auto:80,per-instance", 0, []int{20005}, ""},
		{"auto:80,per-instance", 3, []int{20001, 20000}, "20002 20000 20003"},
		{"auto:80,per-instance 20000:81 auto:82,per-instance", 1, nil, "20002 20003"},
		{"auto:80-82,per-instance", 2, nil, "20002-20004 20005-20007"},
		{"8000-8001:80,per-instance", 2, []int{20000}, "8000 8001"},
		{"10000-60000:80,per-instance auto:81,per-instance", 501, nil, "the limit is 1000"},
		{"8000-8001:80,per-instance", 3, nil, "all ports from 8000 to 8001 are already allocated"},
	} {
		a := app.App{Scale: app.Scale{Instances: c.instances}}
		for text := range strings.FieldsSeq(c.routes) {
			r, _ := app.ParsePortRoute(app.TCP, text)
			a.PortRoutes = append(a.PortRoutes, r)
		}

		for i, port := range c.had {
			a.ChosenPorts = append(a.ChosenPorts, app.PortRoute{ExternalPort: port, Port: 80, PerInstance: true, Index: i})
		}

		chosen, err := choosePorts(a, taken, portRange{20000, 20009})
		var got []string
		for _, r := range chosen {
			got = append(got, r.ExternalPorts())
		}
		if (err == nil && strings.Join(got, " ") != c.want) || (err != nil && (c.want == "" || !strings.Contains(err.Error(), c.want))) {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}

func TestPortsTaken(t *testing.T) {
	u := portUses{
		project: "shop", reserved: map[int]string{7443: "the API"}, router: []int{80, 443},
		programs: []app.PortInUse{{Port: 5050, Address: netip.MustParseAddr("10.0.0.1"), By: "sshd"}},
		others: []portRouteOwner{
			{app.PortRoute{ExternalPort: 80}, "web.blog"}, {app.PortRoute{ExternalPort: 443, Passthrough: true}, "proxy.blog"},
			{app.PortRoute{ExternalPort: 9000, LastExternalPort: 9100, Port: 1, LastPort: 101}, "sip.shop"},
		},
	}

	for text, want := range map[string]string{
		"80": "", "80,passthrough": "another project", "443": "another project", "443,passthrough": "another project", "70-90": "the router",
		"7000-8000": "the API", "8900-9000": `"sip.shop"`, "9100": `"sip.shop"`, "9101": "", "5050": "", "5000-5100": "sshd",
	} {
		r, _ := app.ParsePortRoute(app.TCP, text)
		if got := u.taken(r); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
