package agent

import (
	"testing"

	"lattice/app"
	"lattice/app/wire"
)

func TestClaimsOfPaths(t *testing.T) {
	writer := func(name, source string) app.App {
		return app.App{Name: name, Spec: app.Spec{Volumes: []app.Volume{{Source: source, Path: "/data"}}}}
	}
	for _, source := range []string{"/srv/db", "nfs://nas/db"} {
		overlapping := writer("db", source)
		overlapping.AllowOverlap = true
		peer := writer("backup", source)
		peer.DataPeers = []string{"backup", "db"}

		for _, tt := range []struct {
			name           string
			second         app.App
			index          int
			retired, waits bool
		}{
			{"the next container", writer("db", source), 0, false, true},
			{"the next container, with a part of it", writer("db", source+"/17"), 0, false, true},
			{"the next container, with permission", overlapping, 0, false, false},
			{"a replica", writer("db", source), 1, false, false},
			{"another app", writer("backup", source), 0, false, false},
			{"the successor of a removed app", writer("postgres", source), 0, true, true},
			{"a peer of a removed app", peer, 0, true, false},
			{"a neighbour of a removed app", writer("postgres", source+"2"), 0, true, false},
		} {
			claims := newVolumeClaims()
			claims.tryAcquire(claimsOf(wire.Assignment{App: writer("db", source)})[0], "first")
			claims.setRetired(map[string]bool{"first": tt.retired})

			want := claimsOf(wire.Assignment{App: tt.second, Index: tt.index})[0]
			if waits := !claims.tryAcquire(want, "second"); waits != tt.waits {
				t.Errorf("%s on %s: it waits: got %v, want %v", tt.name, source, waits, tt.waits)
			}
			claims.release("first")
			if !claims.tryAcquire(want, "second") {
				t.Errorf("%s on %s: it still waits after the release", tt.name, source)
			}
		}
	}
}
