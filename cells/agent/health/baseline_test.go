package health

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"lattice/app"
)

func listening(process, address string) []app.Listener {
	return []app.Listener{{Process: process, Address: netip.MustParseAddrPort(address)}}
}

func TestMaySpeakHTTP(t *testing.T) {
	for port, want := range map[int]bool{8000: true, 5432: false, 7000: false} {
		if got := MaySpeakHTTP(port, listening("redis-server", "0.0.0.0:7000")); got != want {
			t.Errorf("port %d: got %v, want %v", port, got, want)
		}
	}
}

func TestKeptPorts(t *testing.T) {
	for name, tt := range map[string]struct {
		inFile   []int
		noRoutes bool
		address  string
		want     []int
	}{
		"named in the file":           {[]int{80}, true, "0.0.0.0:81", []int{80}},
		"the image's, routed":         {nil, false, "0.0.0.0:81", []int{80}},
		"the image's, open":           {nil, true, "0.0.0.0:80", []int{80}},
		"the image's, moved":          {nil, true, "0.0.0.0:81", nil},
		"the image's, only localhost": {nil, true, "127.0.0.1:80", []int{80}},
	} {
		a := app.App{Spec: app.Spec{Ports: tt.inFile}, Routing: app.Routing{NoRoutes: tt.noRoutes}}
		declared := []app.PortMapping{{Container: 80}, {Container: 443}}
		if got := keptPorts(app.Baseline{Ports: []int{80, 90}}, &a, declared, listening("", tt.address)); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestRequiredPortsFollowTheRoutes(t *testing.T) {
	for name, tt := range map[string]struct {
		route              app.RoutedPort
		hasOwnCheck        bool
		wantPorts, wantWeb []int
	}{
		"moved":                   {route: app.RoutedPort{From: 80, To: 3000}, wantPorts: []int{3000}, wantWeb: []int{3000}},
		"to the image's port":     {route: app.RoutedPort{From: 80, IsDefault: true}, wantPorts: []int{4000}, wantWeb: []int{4000}},
		"was closed":              {route: app.RoutedPort{From: 81, To: 3000}},
		"published, no HTTP":      {route: app.RoutedPort{From: 1883, To: 3000}, wantPorts: []int{3000}},
		"default route, no HTTP":  {route: app.RoutedPort{From: 1883, To: 3000, IsDefault: true}},
		"with a check of its own": {route: app.RoutedPort{From: 90, To: 3000, IsDefault: true}, hasOwnCheck: true, wantPorts: []int{3000}},
	} {
		a := app.App{Spec: app.Spec{Compose: true}}
		if tt.hasOwnCheck {
			a.Readiness = &app.Check{Type: app.CheckCommand}
		}

		b := app.Baseline{Ports: []int{80, 90, 1883}, HTTP: []int{80}, Routes: []app.RoutedPort{tt.route}}
		got := Required(b, &a, []app.PortMapping{{Container: 4000}, {Container: 3000}}, nil)
		if !slices.Equal(got.Ports, tt.wantPorts) || !slices.Equal(got.HTTP, tt.wantWeb) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestTrialWaitsForAnInstanceAtWork(t *testing.T) {
	for _, tt := range []struct {
		age           time.Duration
		busy, hasData bool
		want          app.Cause
	}{
		{time.Second, false, false, ""},
		{time.Minute, false, false, app.CauseStarting},
		{2 * time.Minute, false, true, app.CauseReadyTimeout},
		{2 * time.Minute, true, false, app.CauseStarting},
		{time.Hour, true, false, app.CauseReadyTimeout},
		{time.Hour, true, true, app.CauseAtWork},
	} {
		p := Trial(&app.App{}).(*trial)
		p.hasData = tt.hasData
		if tt.busy {
			p.work.workedAt = tt.age
		}
		if got := p.record(errors.New("closed"), tt.age, tt.age); got.Cause != tt.want || got.final {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}
