package health

import (
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
)

// Each case is an instance that never becomes healthy.
func TestAStartGetsMoreTimeWhileItIsAtWork(t *testing.T) {
	const s, minute = time.Second, time.Minute
	type did func(age time.Duration, probes int) Sample
	printing := func(every, until time.Duration) did {
		return func(age time.Duration, _ int) Sample { return Sample{Lines: uint64(min(age, until) / every)} }
	}
	for name, c := range map[string]struct {
		did     did
		noticed bool
		want    time.Duration // when it's given up
	}{
		"idle":                 {printing(s, 0), false, minute},
		"a few lines at first": {printing(s, 5*s), false, minute},
		"progress for 75 s":    {printing(s, 75*s), false, 135 * s},
		"a line every 25 s":    {printing(25*s, 10*minute), false, 11 * minute},
		"an HTTP check":        {printing(s, 75*s), true, 135 * s},
		"for ever":             {printing(s, 100*time.Hour), false, app.MaxWorkingStart + 30*s},
		"logs its probes":      {func(_ time.Duration, n int) Sample { return Sample{Lines: uint64(n)} }, true, minute},
		"an idle runtime":      {func(age time.Duration, _ int) Sample { return Sample{CPU: age / 100} }, false, minute},
		"computes": {
			func(age time.Duration, _ int) Sample { return Sample{CPU: min(age, 3*minute) / 10} }, false, 4 * minute,
		},
		"writes": {
			func(age time.Duration, _ int) Sample { return Sample{DiskBytes: int64(min(age, 3*minute))} }, false, 4 * minute,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := &app.App{Spec: app.Spec{ImageVolumes: []string{"/data"}, Check: app.Check{Type: app.CheckPort}}}
			if c.noticed {
				a.Check.Type = app.CheckHTTP
			}

			began := time.Now()
			v, _ := Watch(t.Context(), &script{began: began, did: c.did}, Startup(a), func(Verdict) {})
			if v.Cause != app.CauseStartTimeout {
				t.Errorf("%s: got %+v", name, v)
			}
			if got := time.Since(began); got < min(c.want-3*s, app.MaxWorkingStart) || got > c.want+5*s {
				t.Errorf("%s: given up after %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestOnlyInstancesWithDataAndTheDefaultTimeoutAreWatched(t *testing.T) {
	for name, c := range map[string]struct {
		spec app.Spec
		want bool
	}{
		"no volume":     {app.Spec{}, false},
		"read-only":     {app.Spec{Volumes: []app.Volume{{Source: "data", Path: "/data", ReadOnly: true}}}, false},
		"a volume":      {app.Spec{Volumes: []app.Volume{{Source: "data", Path: "/data"}}}, true},
		"a directory":   {app.Spec{Volumes: []app.Volume{{Source: "/srv", Path: "/data"}}}, true},
		"of its image":  {app.Spec{ImageVolumes: []string{"/data"}}, true},
		"a timeout set": {app.Spec{ImageVolumes: []string{"/data"}, StartTimeout: app.Duration(time.Hour)}, false},
	} {
		if got := newWorkWatch(new(app.App{Spec: c.spec}.WithDefaults()), app.Check{}) != nil; got != c.want {
			t.Errorf("%s: watched is %t", name, got)
		}
	}
}
