package agent

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
)

func TestHealthState(t *testing.T) {
	for _, tt := range []struct {
		name        string
		startPeriod time.Duration
		probes      string // one each second: + passes, - fails
		want        string // after each: starting, healthy or unhealthy
	}{
		{"gives up after its retries", 0, "----", "ssuu"},
		{"recovers", 0, "---+", "ssuh"},
		{"only failures in a row count", 0, "+--+---", "hhhhhhu"},
		{"the start period excuses failures", 3 * time.Second, "-----", "ssssu"},
		{"a success ends the start period", time.Hour, "-+---", "shhhu"},
	} {
		h, got := healthState{check: app.Check{StartPeriod: app.Duration(tt.startPeriod)}, status: app.HealthStarting}, ""
		for i, probe := range tt.probes {
			h.record(probe == '+', time.Duration(i+1)*time.Second)
			got += string(h.status[:1])
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestHealthInterval(t *testing.T) {
	check := app.Check{Interval: app.Duration(time.Minute), StartPeriod: app.Duration(time.Hour)}
	h := healthState{check: check, status: app.HealthStarting}
	got := []time.Duration{h.interval(0), h.interval(time.Hour)}
	h.check.StartInterval = app.Duration(time.Second)
	got = append(got, h.interval(0))
	h.record(true, 0)
	got = append(got, h.interval(0))
	if want := []time.Duration{5 * time.Second, time.Minute, time.Second, time.Minute}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestServiceGetsOnlyItsVariables(t *testing.T) {
	a := app.App{Name: "api", Spec: app.Spec{Compose: true, MemoryMB: 64, Env: map[string]string{"A": "file", "VCAP_APPLICATION": "own"}}}
	lease := cells.Attachment{IP: netip.MustParseAddr("10.0.0.2"), Ports: []app.PortMapping{{Container: 8080}}}
	s, err := buildSpec(a, cells.Image{Cmd: []string{"api"}, Env: []string{"A=image", "B=image"}}, runtimeInfo{lease: lease})
	if want := []string{defaultPath, "A=file", "B=image", "VCAP_APPLICATION=own"}; err != nil || !slices.Equal(s.Env, want) {
		t.Errorf("got %q, %v, want %q", s.Env, err, want)
	}
}
