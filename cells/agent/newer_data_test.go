package agent

import (
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells/agent/lifecycle"
)

func TestWriterIsAhead(t *testing.T) {
	last := lastWriter{App: "db", Image: "db:2", Set: "shop", Peers: []string{"db", "cron"}, Store: "lost", ChangedAt: time.Unix(2, 0)}
	for name, c := range map[string]struct {
		change func(*lastWriter)
		want   bool
	}{
		"an older image":            {func(*lastWriter) {}, true},
		"a former name":             {func(w *lastWriter) { w.App, w.Image = "old", last.Image }, true},
		"the same image":            {func(w *lastWriter) { w.Image = last.Image }, false},
		"a clock that was set back": {func(w *lastWriter) { w.Store = last.Store }, false},
		"a later decision":          {func(w *lastWriter) { w.ChangedAt = time.Unix(3, 0) }, false},
		"an old brain":              {func(w *lastWriter) { w.ChangedAt = time.Time{} }, false},
		"data that was rolled back": {func(w *lastWriter) { w.Epoch++ }, false},
		"another instance":          {func(w *lastWriter) { w.Index++ }, false},
		"a service that shares it":  {func(w *lastWriter) { w.App = "cron" }, false},
		"another subpath":           {func(w *lastWriter) { w.App, w.Subpath = "old", "x" }, false},
		"another project":           {func(w *lastWriter) { w.App = "old.other" }, false},
	} {
		next := lastWriter{App: "db", Image: "db:1", Set: "shop", Store: "restored", ChangedAt: time.Unix(1, 0)}
		c.change(&next)
		next.Peers = []string{next.App}
		if got := last.isAheadOf(next); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestOldVersionStaysOffAConvertedDirectory(t *testing.T) {
	a := &Agent{cfg: Config{Dir: t.TempDir()}}
	directory := []app.Volume{{Source: "/srv/db", Path: "/data"}}
	conversion := app.Conversion{Name: "/srv/db", Cell: "a", Volume: app.VolumeKey{Name: "data", Project: app.DefaultProject}}
	version := func(store string, changedAt int64, mounts []app.Volume) *lifecycle.State {
		var s lifecycle.State
		s.Store = store
		s.Assignment = &wire.Assignment{
			App: app.App{Name: "db", Spec: app.Spec{Volumes: mounts}}, ChangedAt: time.Unix(changedAt, 0),
			Volumes: []app.AssignedVolume{{Name: "data", ID: app.NewGUID()}},
		}
		return &s
	}
	check := func(when string, changedAt int64, wantHeld bool) {
		if reason, err := a.newerData(version("restored", changedAt, directory)); err != nil || (reason != "") != wantHeld {
			t.Errorf("%s: got %q, %v", when, reason, err)
		}
	}

	a.recordWriter(version("lost", 2, app.Conversions{conversion}.Apply(app.DefaultProject, directory)))
	check("after the conversion", 1, true)
	check("after the user's decision", 3, false)
	a.recordWriter(version("lost", 3, directory))
	check("after the way back", 1, false)
}
