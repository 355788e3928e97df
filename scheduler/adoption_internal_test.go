package scheduler

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

func TestMergeStrays(t *testing.T) {
	// Versions are written as "IMAGE REVISION TIME". The last stored one is current, and time 0 is unknown.
	parse := func(list string) (all []wire.Assignment) {
		for i, text := range strings.FieldsFunc(list, func(r rune) bool { return r == ',' }) {
			as := wire.Assignment{ID: fmt.Sprint(i), Index: i, App: app.App{Name: "db", Scale: app.Scale{Instances: 1}}}
			var at int64
			if _, err := fmt.Sscan(text, &as.App.Image, &as.App.Revision, &at); err != nil {
				t.Fatal(err)
			}
			if at > 0 {
				as.ChangedAt = time.Unix(at, 0)
			}
			all = append(all, as)
		}
		return all
	}

	for _, c := range []struct{ name, stored, strays, want string }{
		{"unknown app", "", "b 2 20, a 1 10", "2 of b at 2, 2 added, map[0:2 1:1]"},
		{"updated", "a 1 10", "c 3 30", "1 of c at 3, 1 added, map[0:3]"},
		{"updated on an old cell", "a 1 10", "c 3 0", "1 of c at 3, 1 added, map[0:3]"},
		{"scaled", "a 1 10", "a 1 10, a 1 10", "2 of a at 1, 0 added, map[0:1 1:1]"},
		{"rolled back", "a 1 10, b 2 20", "a 1 30", "1 of a at 1, 0 added, map[0:1]"},
		{"updated and rolled back", "a 1 10", "a 1 30, b 2 20", "1 of a at 1, 1 added, map[0:1 1:2]"},
		{"older than the backup", "a 1 10, b 2 20", "a 1 10, a 1 10", "1 of b at 2, 0 added, map[0:1 1:1]"},
		{"older than an adopted version", "a 1 10, c 3 30", "b 2 20", "1 of c at 3, 1 added, map[0:2]"},
		{"number is taken", "a 1 10, x 2 40", "b 2 20, b 2 20", "2 of b at 3, 1 added, map[0:3 1:3]"},
	} {
		var stored app.App
		var revisions []app.Revision
		for _, as := range parse(c.stored) {
			stored = as.App
			stored.CreatedAt = as.ChangedAt
			revisions = append(revisions, app.Revision{App: stored})
		}

		m := mergeStrays(stored, revisions, parse(c.strays), time.Unix(100, 0))
		got := fmt.Sprintf("%d of %s at %d, %d added, %v", m.app.Instances, m.app.Image, m.app.Revision, len(m.added), m.numbers)
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}
