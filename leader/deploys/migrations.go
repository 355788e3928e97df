package deploys

import (
	"slices"
	"time"

	"lattice/internal/changes"
)

// awaitMigrations deals with the migrations that an undone release has started, and that are still running. If its client has merely
// left, the release keeps its claim until they end, so that the next operation doesn't cut them short.
func (r *Runner) awaitMigrations(l *runningRelease, hasLostClient bool) {
	migrations := l.record().Migrations
	for _, e := range l.content().journal.apps() {
		if !slices.Contains(migrations, e.Name) || !r.read("", e.subject).Running {
			continue
		}

		if hasLostClient {
			l.printf("Waiting until %s has completed.", e.Name)
			l.op.SetStep("Its command has ended, but " + e.Name + " is still running")
			r.awaitExit(l, e.subject)
		}
		if r.read("", e.subject).Running {
			l.printf("warning: %s is still running, and the next deploy may replace it halfway; 'ltc stop %[1]s' stops it", e.Name)
		}
	}
}

// awaitExit waits until an app has no running instance, the release is cancelled, or deployTimeout has passed.
func (r *Runner) awaitExit(l *runningRelease, s subject) {
	feed := r.cfg.Apps.Subscribe(changes.Key{Kind: changes.App, Name: s.Name})
	defer feed.Close()

	timeout := time.After(deployTimeout)
	for {
		changed := feed.Changed()
		if !r.read("", s).Running {
			return
		}

		select {
		case <-changed:
		case <-timeout:
			return
		case <-l.ctx.Done():
			return
		}
	}
}
