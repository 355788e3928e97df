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

func TestRequiredPorts(t *testing.T) {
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
		if got := RequiredPorts(app.Baseline{Ports: []int{80, 90}}, &a, declared, listening("", tt.address)); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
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
