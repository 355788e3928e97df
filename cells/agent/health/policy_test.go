package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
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
		h := docker{tally: tally{check: app.Check{StartPeriod: app.Duration(tt.startPeriod)}, status: app.HealthStarting}}
		got := ""
		for i, probe := range tt.probes {
			age := time.Duration(i+1) * time.Second
			h.record(map[rune]error{'-': errRefused}[probe], age, age)
			got += string(h.status[:1])
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestHealthInterval(t *testing.T) {
	check := app.Check{Interval: app.Duration(time.Minute), StartPeriod: app.Duration(time.Hour)}
	h := docker{tally: tally{check: check, status: app.HealthStarting}}
	got := []time.Duration{h.intervalAt(0), h.intervalAt(time.Hour)}
	h.check.StartInterval = app.Duration(time.Second)
	got = append(got, h.intervalAt(0))
	h.record(nil, 0, 0)

	got = append(got, h.intervalAt(0))
	if want := []time.Duration{5 * time.Second, time.Minute, time.Second, time.Minute}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

var errRefused = errors.New("refused")

// A script is a Target whose probes pass from one age until another.
type script struct {
	began       time.Time
	from, until time.Duration
	listensFrom time.Duration
	probeTime   time.Duration
	did         func(age time.Duration, probes int) Sample
	probes      int
}

func (s *script) Age() time.Duration            { return time.Since(s.began) }
func (s *script) Listens(context.Context) bool  { return s.Age() >= s.listensFrom }
func (s *script) Sample(context.Context) Sample { return s.did(s.Age(), s.probes) }

func (*script) Explain(context.Context, app.Check, error) error { return errors.New("wrong port") }

func (s *script) Probe(context.Context, app.Check) error {
	s.probes++
	time.Sleep(s.probeTime)
	if s.Age() < s.from || s.Age() >= s.until {
		return errRefused
	}
	return nil
}

func TestVerdicts(t *testing.T) {
	const never = 1000 * time.Hour
	check := app.Check{Type: app.CheckPort, Interval: app.Duration(30 * time.Second)}
	plain := &app.App{Spec: app.Spec{Check: check, Readiness: &check}}
	database := &app.App{Spec: app.Spec{Check: check, Readiness: &check, ImageVolumes: []string{"/data"}}}
	converts := func(age time.Duration, _ int) Sample { return Sample{DiskBytes: int64(min(age, 20*time.Minute))} }

	for _, tt := range []struct {
		name   string
		policy Policy
		target script
		want   string        // STATUS/CAUSE of each verdict that differs in these; the final verdict ends with a full stop
		at     time.Duration // of the last verdict, give or take a quarter
	}{
		{"a quick start", Startup(plain), script{from: 40 * time.Millisecond, until: never}, "healthy/.", 40 * time.Millisecond},
		{"no start", Startup(plain), script{}, "starting/starting unhealthy/start-timeout.", time.Minute},
		{"a fixed limit", UntilPassing(check, 5*time.Second), script{}, "starting/starting unhealthy/start-timeout.", 5 * time.Second},
		{"a slow probe", UntilPassing(check, time.Second), script{probeTime: 2 * time.Second}, "unhealthy/start-timeout.", 2 * time.Second},
		{"hangs", Liveness(check), script{until: 5 * time.Minute}, "unhealthy/unhealthy.", 375 * time.Second},
		{"one failure", Liveness(check), script{from: 30 * time.Second, until: never}, "", 0},
		{"warms up", Readiness(plain, false), script{from: time.Minute, until: never}, "unhealthy/ unhealthy/unready healthy/", time.Minute},
		{"overloaded", Readiness(plain, true), script{until: 5 * time.Minute}, "healthy/ unhealthy/unready", 375 * time.Second},
		{
			"never ready", Readiness(database, false), script{did: converts},
			"unhealthy/ unhealthy/unready unhealthy/at-work unhealthy/ready-timeout", 21 * time.Minute,
		},
		{"an early probe", Docker(plain, "", false), script{from: 4 * time.Second, until: never}, "healthy/", 4 * time.Second},
		{"a temporary server", Docker(plain, "", true), script{until: never, listensFrom: 9 * time.Second}, "healthy/", 9 * time.Second},
		{"falls ill", Docker(plain, app.HealthHealthy, true), script{}, "healthy/ unhealthy/unready", 90 * time.Second},
		{
			"never healthy", Docker(database, "", true), script{did: converts},
			"starting/ unhealthy/at-work unhealthy/ready-timeout", 21 * time.Minute,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()

			var verdicts []string
			var at time.Duration
			note := func(v Verdict) {
				text := fmt.Sprintf("%s/%s", v.Status, v.Cause)
				if v.final {
					text += "."
				}
				if len(verdicts) == 0 || verdicts[len(verdicts)-1] != text {
					verdicts = append(verdicts, text)
					at = tt.target.Age()
				}
			}

			tt.target.began = time.Now()
			if v, err := Watch(ctx, &tt.target, tt.policy, note); err == nil {
				note(v)
				if v.Status == app.HealthUnhealthy && !strings.HasSuffix(v.Reason, "wrong port") {
					t.Errorf("%s: the reason %q lacks the explanation", tt.name, v.Reason)
				}
			}
			if got := strings.Join(verdicts, " "); got != tt.want || (at-tt.at).Abs() > tt.at/4 {
				t.Errorf("%s: got %q after %s, want %q after %s", tt.name, got, at, tt.want, tt.at)
			}
		})
	}
}
