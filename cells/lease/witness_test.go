package lease

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"lattice/app"
)

func TestWitnessRemembersWhichCopiesWereInSync(t *testing.T) {
	for name, tc := range map[string]struct {
		end  func(*world)
		want bool
	}{
		"a power cut":  {func(w *world) { w.kill("a") }, true},
		"a fence":      {func(w *world) { w.tell(fenced, "a", "b") }, true},
		"a long lease": {func(w *world) { _ = w.stop() }, false},
		"a new epoch": {func(w *world) {
			next := leased
			next.Epoch++
			w.tell(next, "a", "b")
		}, false},
	} {
		inLeasedWorld(t, func(w *world) {
			before, _ := os.ReadFile(filepath.Join(w.dir, "b"))
			w.after(time.Minute, "renewals write nothing", func() bool {
				now, err := os.ReadFile(filepath.Join(w.dir, "b"))
				return err == nil && string(now) == string(before)
			})

			tc.end(w)
			w.kill("b")
			w.start("b")
			time.Sleep(2 * app.LongLeaseDuration)
			if lapses := w.report("b").Lapses; len(lapses) != 1 || (lapses[0].InSync["b"] != "") != tc.want {
				w.t.Errorf("after %s: got %+v", name, lapses)
			}
		})
	}
}
