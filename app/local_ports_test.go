package app_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"lattice/app"
)

// publishing returns an app from its image and words: TCP routes, "password", "allow" or "port=N". An empty text is no app.
func publishing(t *testing.T, text string) (a app.App) {
	t.Helper()
	words := strings.Fields(text)
	if len(words) == 0 {
		return a
	}

	a = app.App{Name: "web", Spec: app.Spec{Image: words[0]}}
	for _, word := range words[1:] {
		switch port, isPort := strings.CutPrefix(word, "port="); {
		case word == "password":
			a.Routes = append(a.Routes, app.Route{Host: "a", Port: 80, Options: &app.RouteOptions{BasicAuth: []string{"ann:hash"}}})
		case word == "allow":
			a.Routes = append(a.Routes, app.Route{Host: "b", Port: 80, Options: &app.RouteOptions{AllowedIPs: []string{"10.0.0.0/8"}}})
		case isPort:
			a.Ports = append(a.Ports, 0)
			fmt.Sscan(port, &a.Ports[len(a.Ports)-1])
		default:
			r, err := app.ParsePortRoute(app.TCP, word)
			if err != nil {
				t.Fatal(err)
			}
			a.PortRoutes = append(a.PortRoutes, r)
		}
	}
	return a
}

func TestGuardPorts(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string
		isLocal       bool
	}{
		"a web server":                 {"", "nginx 8080:80", false},
		"a database by its port":       {"", "mine 15432:5432", true},
		"by its primary port":          {"", "mine port=6379 7000", true},
		"by its external port":         {"", "mine 6379", true},
		"by its image":                 {"", "docker.elastic.co/elasticsearch/elasticsearch:9.1@sha256:ab 9200:9200", true},
		"a tool for a database":        {"", "mongo-express 8081:8081", false},
		"a range with its port":        {"", "mine 5000-6000", false},
		"all addresses":                {"", "postgres 0.0.0.0:5432:5432", false},
		"one address":                  {"", "postgres 10.0.0.1:5432:5432", false},
		"published already":            {"postgres 5432:5432", "postgres:18 5432:5432", false},
		"published at a chosen port":   {"postgres 20000:5432", "postgres auto:5432", false},
		"moved to another port":        {"postgres 5432:5432", "postgres 5433:5432", true},
		"no longer limited":            {"postgres 127.0.0.1:5432:5432", "postgres 5432:5432", true},
		"a port beside a password":     {"x password", "x password 8080:80", true},
		"a password beside a port":     {"x 8080:80", "x password 8080:80", true},
		"an allow list beside a port":  {"x 8080:80", "x allow 8080:80", true},
		"another port of the app":      {"x password", "x password 2222:22", false},
		"a bypass that was asked for":  {"x password", "x password 0.0.0.0:8080:80", false},
		"a bypass that exists already": {"x password 8080:80", "x password 8080:80", false},
	} {
		asked := publishing(t, c.after)
		want := asked.PortRoutes[0].String()
		if c.isLocal {
			want = "127.0.0.1:" + want + ",local-by-default"
		}

		got := asked.GuardPorts(publishing(t, c.before))
		if got.PortRoutes[0].String() != want || asked.PortRoutes[0].LocalByDefault || (len(got.LocalPortNotes()) > 0) != c.isLocal {
			t.Errorf("%s: got %v and %q, want %s", name, got.PortRoutes, got.LocalPortNotes(), want)
		}
	}
}

// Whatever changes follow each other, only a port with a named address lets other machines reach a database or get around a password.
func TestRandomChangesOpenNoPort(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(words ...string) string { return words[random.IntN(len(words))] + " " }
		image := pick("x", "redis")

		var now app.App
		for range 10 {
			text := image + pick("", "password", "allow") + pick("", "8080:80", "81:80", "0.0.0.0:81:80") + pick("", "5432:5432", "22:22")
			next := publishing(t, text)
			next.PortRoutes = app.WithAssignedPorts(next.PortRoutes, now.PortRoutes)
			next = next.GuardPorts(now)
			if again := next.GuardPorts(next); !slices.Equal(again.PortRoutes, next.PortRoutes) {
				t.Fatalf("seed %d: %v has become %v", seed, next.PortRoutes, again.PortRoutes)
			}

			for _, r := range next.PortRoutes {
				isNew := !slices.ContainsFunc(now.PortRoutes, func(o app.PortRoute) bool { return o.Plain() == r && !o.LocalByDefault })
				isSensitive := next.RunsDatabase() || r.Port == 5432 || (r.Port == 80 && len(next.Routes) > 0)
				wasAskedFor := slices.ContainsFunc(now.PortRoutes, func(o app.PortRoute) bool { return o.Plain() == r && o.AllAddresses })
				isOpen := !r.Address.IsValid() && !r.AllAddresses
				if isOpen && isSensitive && (isNew || wasAskedFor || len(now.Routes) == 0) {
					t.Fatalf("seed %d: %q after %v has opened %v", seed, text, now.PortRoutes, r)
				}
			}
			now = next
		}
	}
}

func TestLocalPortKeepsTheURLOpen(t *testing.T) {
	a := publishing(t, "x port=80 password 8080:80").GuardPorts(app.App{})
	a.Routes = nil
	if routes := (&app.Status{App: a}).DefaultRoutes(); routes[0].Options != nil {
		t.Errorf("got %+v", routes[0].Options)
	}
}

func TestLocalPortNotesSayHowToOpen(t *testing.T) {
	for text, want := range map[string]string{"redis 6380:6379": `"0.0.0.0:6380:6379"`, "redis auto:6379,per-instance": `"0.0.0.0::6379"`} {
		a := publishing(t, text).GuardPorts(app.App{})
		_, advice, _ := strings.Cut(a.LocalPortNotes()[0], "publish it as ")
		if r, err := app.ParsePortRoute(app.TCP, advice); err != nil || !r.AllAddresses || r.Plain() != a.PortRoutes[0].Plain() {
			t.Errorf("%s: the advice %q gives %v and %v", text, advice, r, err)
		}

		a.Compose = true
		if got := a.LocalPortNotes()[0]; !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %s", text, got, want)
		}
	}
}

func TestDatabaseGetsNoURL(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string
		hasRoutes     bool
	}{
		"a new one":            {"", "bitnami/redis:7", false},
		"one that speaks HTTP": {"", "influxdb:2", false},
		"one that has its URL": {"influxdb:2", "influxdb:3", true},
		"a named route":        {"", "influxdb:2 password", true},
		"another app":          {"", "grafana/grafana", true},
	} {
		if got := publishing(t, c.after).WithoutDatabaseURL(publishing(t, c.before)); got.NoRoutes == c.hasRoutes {
			t.Errorf("%s: got %+v", name, got.Routing)
		}
	}

	s := app.Status{App: publishing(t, "mine"), Instances: []app.Instance{{Ports: []app.PortMapping{{Container: 6379}}}}}
	if routes := s.DefaultRoutes(); len(routes) > 0 {
		t.Errorf("the port of an image has the routes %v", routes)
	}
}

func TestClosingAPortNeedsNoPermission(t *testing.T) {
	open := publishing(t, "x 8080:80")
	local := publishing(t, "x password 8080:80").GuardPorts(open)
	if err := (app.Project{Name: "shop"}).CheckNewAccess(open, local); err != nil {
		t.Error(err)
	}
	if err := (app.Project{Name: "shop"}).CheckNewAccess(local, open); err == nil {
		t.Error("opening it again needs none either")
	}
}
