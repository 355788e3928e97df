package backup

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"lattice/test/tier"
)

func TestWatchdog(t *testing.T) {
	tier.Integration(t)
	type restic struct {
		say     func(format string, args ...any)
		request func(path string)
	}
	for name, tt := range map[string]struct {
		step   func(r restic, i int)
		stalls bool
	}{
		"reads a large file":  {step: func(r restic, i int) { r.say(`{"bytes_done": %d}`, i+1) }},
		"skips many files":    {step: func(r restic, i int) { r.say(`{"action": "unchanged", "item": "%s/%d"}`, dataPath, i) }},
		"uploads slowly":      {step: func(r restic, _ int) { r.request("/data/1") }},
		"silent":              {step: func(restic, int) {}, stalls: true},
		"repeats its status":  {step: func(r restic, _ int) { r.say(`{"bytes_done": 7}`) }, stalls: true},
		"only keeps its lock": {step: func(r restic, _ int) { r.request("/locks/1") }, stalls: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var dog watchdog
				ctx, stop := dog.watch(t.Context())
				defer stop()

				status := &statusWriter{done: func(int64) {}, dog: &dog}
				repository := dog.serving(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(3 * stallTimeout) }))
				r := restic{
					say: func(format string, args ...any) { fmt.Fprintf(status, format+"\n", args...) },
					request: func(path string) {
						repository.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, nil))
					},
				}
				for i := range 20 {
					tt.step(r, i)
					time.Sleep(stallTimeout/2 - time.Second)
				}

				if err := context.Cause(ctx); errors.Is(err, errStalled) != tt.stalls {
					t.Errorf("the run has ended with %v", err)
				}
			})
		})
	}
}
