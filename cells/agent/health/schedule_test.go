package health

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestNextStartupDelay(t *testing.T) {
	for _, c := range []struct {
		check  app.Check
		second time.Duration
		probes int // until the delay is the longest
	}{
		{app.Check{}, 5 * firstProbeDelay / 4, 30},
		{app.Check{Type: app.CheckCommand}, 3 * firstProbeDelay / 2, 17},
	} {
		var got []time.Duration
		for d := time.Duration(0); len(got) < c.probes; got = append(got, d) {
			d = nextStartupDelay(c.check, d, app.DefaultStartupInterval)
		}
		if got[0] != firstProbeDelay || got[1] != c.second || got[c.probes-1] != app.DefaultStartupInterval {
			t.Errorf("delays between probes of type %q: %v, want %v growing to %v", c.check.Type, got, firstProbeDelay, app.DefaultStartupInterval)
		}
	}

	if d := nextStartupDelay(app.Check{}, 0, time.Millisecond); d != time.Millisecond {
		t.Errorf("first delay of a check that runs every ms: %v", d)
	}
}

func TestProbeDefaults(t *testing.T) {
	own := app.Check{Interval: app.Duration(time.Minute), Failures: 1}
	for _, c := range []struct {
		name string
		app  app.App
		want time.Duration
	}{
		{"usual", app.App{}, app.DefaultStartupInterval},
		{"the check's interval only applies after the startup", app.App{Spec: app.Spec{Check: own}}, app.DefaultStartupInterval},
		{"a startup check", app.App{Spec: app.Spec{Check: own, Startup: &app.Check{}}}, app.DefaultStartupInterval},
		{"a command", app.App{Spec: app.Spec{Check: app.Check{Type: app.CheckCommand, Interval: app.Duration(time.Minute)}}}, time.Second},
		{"a startup check with an interval", app.App{Spec: app.Spec{Startup: &own}}, time.Minute},
	} {
		if _, got := StartupCheck(&c.app); got != c.want {
			t.Errorf("%s: probed every %v, want %v", c.name, got, c.want)
		}
	}

	if d := probeInterval(own, app.DefaultCheckInterval); d != time.Minute {
		t.Errorf("own interval: %v", d)
	}
	if a, b := failureThreshold(app.Check{}), failureThreshold(own); a != app.DefaultCheckFailures || b != 1 {
		t.Errorf("failure thresholds: %d and %d", a, b)
	}
}

// TestReadinessDelay checks how soon an instance can get requests.
func TestReadinessDelay(t *testing.T) {
	rare := app.Check{Type: app.CheckCommand, Interval: app.Duration(time.Minute)}
	for _, tt := range []struct {
		name            string
		ready, starting bool
		most            time.Duration
	}{
		{"ready", true, false, time.Minute * 11 / 10},
		{"starting", false, true, time.Second},
		{"no longer ready", false, false, app.DefaultCheckInterval * 11 / 10},
	} {
		var d time.Duration
		for range 20 {
			d = readinessDelay(rare, d, tt.ready, tt.starting)
		}
		if d > tt.most || d < tt.most*8/10 {
			t.Errorf("%s: the next check is in %v, want about %v", tt.name, d, tt.most)
		}
	}
}

// TestHealthThreshold plays sequences of probes: + passes, - fails. The result
// shows changes: B for unhealthy, G for healthy.
func TestHealthThreshold(t *testing.T) {
	for _, c := range []struct {
		good         bool
		limit        int
		probes, want string
	}{
		{true, 3, "--+--+---", "........B"},
		{true, 3, "-----+-", "..B..G."},
		{true, 1, "-+-", "BGB"},
		{false, 3, "----+--", "....G.."},
		{false, 3, "+---+", "G..BG"},
	} {
		s := tally{check: app.Check{Failures: c.limit}, status: app.HealthUnhealthy}
		if c.good {
			s.status = app.HealthHealthy
		}

		var got strings.Builder
		for _, p := range c.probes {
			switch changed := s.add(p == '+'); {
			case changed && s.status == app.HealthHealthy:
				got.WriteByte('G')
			case changed:
				got.WriteByte('B')
			default:
				got.WriteByte('.')
			}
		}
		if got.String() != c.want {
			t.Errorf("%s: got %s, want %s", c.probes, &got, c.want)
		}
	}
}

func TestProbeJitter(t *testing.T) {
	const every = 5 * time.Second
	seen := map[time.Duration]bool{}
	for range 1000 {
		d := Jitter(every)
		if d < every*9/10 || d > every*11/10 {
			t.Fatalf("%v is far from %v", d, every)
		}
		seen[d] = true
		if d := RandomOffset(every); d < 0 || d >= every {
			t.Fatalf("%v is not in the first %v", d, every)
		}
	}

	if len(seen) < 900 {
		t.Errorf("only %d of 1000 pauses differ", len(seen))
	}
}
