package failures_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/logs/failures"
)

var errFull = errors.New("no space left on device")

func TestWhatKeepsFailing(t *testing.T) {
	const (
		s = time.Second
		m = time.Minute
		h = time.Hour
	)
	for name, c := range map[string]struct {
		pauses []time.Duration // after each failure
		want   bool
	}{
		"once":                           {[]time.Duration{m}, false},
		"twice":                          {[]time.Duration{m, s}, false},
		"a burst":                        {[]time.Duration{s, s, s, s, 40 * s}, false},
		"for half a minute":              {[]time.Duration{10 * s, 10 * s, 10 * s, s}, true},
		"until a minute ago":             {[]time.Duration{10 * s, 10 * s, 10 * s, m + s}, false},
		"with a growing backoff":         {[]time.Duration{20 * s, 40 * s, 80 * s, 160 * s, 320 * s}, true},
		"every hour":                     {[]time.Duration{h, h, h}, true},
		"every hour, until it worked":    {[]time.Duration{h, h, 3*h + s}, false},
		"once, and a burst much later":   {[]time.Duration{h, s, s, s}, false},
		"a burst, and once much later":   {[]time.Duration{s, s, h, s}, false},
		"once, and for long much later":  {[]time.Duration{h, 15 * s, 15 * s, s}, true},
		"that has ended a minute later":  {[]time.Duration{h, 15 * s, 15 * s, m + s}, false},
		"several at a time, each minute": {[]time.Duration{0, 0, m, 0, 0, m, 0, 0, m}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			tracker, log := failures.Watch(slog.New(slog.NewTextHandler(new(bytes.Buffer), nil)))
			for _, pause := range c.pauses {
				log.With("part", "logs").Warn("can't delete old logs", "err", errFull)
				time.Sleep(pause)
			}
			if got := tracker.Problems(time.Now()); len(got) > 0 != c.want {
				t.Errorf("%s: got %v, want a problem: %v", name, got, c.want)
			}
		})
	}
}

func TestOnlyFailuresOfBackgroundWorkCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		tracker, log := failures.Watch(slog.New(slog.NewTextHandler(&out, nil)))
		began := time.Now()

		for i := range 40 {
			log.Warn("login refused", "err", "wrong password")
			log.Info("can't say", "err", errFull)
			log.Error("can't remove container, will retry", "app", "web", "err", fmt.Errorf("attempt %d: %w", min(i, 1), errFull))
			time.Sleep(10 * time.Second)
		}

		got := tracker.Problems(time.Now())
		want := app.Problem{What: "can't remove container, will retry", Apps: []string{"web"}}
		if len(got) != 1 || !got[0].Is(want) || !got[0].Since.Equal(began) || got[0].Error != "attempt 1: "+errFull.Error() {
			t.Errorf("got %+v, want only %+v with its last error", got, want)
		}

		for text, want := range map[string]int{"login refused": 40, "can't say": 40, "attempt 0": 1, "attempt 1": 2} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("the log has %q %d times, want %d", text, got, want)
			}
		}
	})
}

func TestManySingleFailuresHideNoProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker, log := failures.Watch(slog.New(slog.NewTextHandler(new(bytes.Buffer), nil)))
		for i := range 10 * app.MaxProblems {
			log.Warn("can't clean up session", "app", fmt.Sprint("app-", i), "err", errFull)
		}

		for range 5 {
			log.Warn("can't delete old logs", "err", errFull)
			time.Sleep(15 * time.Second)
		}

		if got := tracker.Problems(time.Now()); len(got) != 1 {
			t.Errorf("got %v, want the problem with the logs", got)
		}
	})
}
