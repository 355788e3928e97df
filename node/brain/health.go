package brain

import (
	"context"
	"fmt"

	"lattice/app"
	"lattice/internal/backoff"
)

// reportBrains emits an event when a brain has been unhealthy for two checks in a row, until ctx is done.
func (l *leader) reportBrains(ctx context.Context) error {
	checks := map[string]int{}
	for {
		all, changed := l.quorum.Brains()
		if len(all) == 1 {
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
				continue
			}
		}

		for _, b := range all {
			checks[b.Name]++
			if b.Healthy {
				delete(checks, b.Name)
			}
			if checks[b.Name] != 2 {
				continue
			}

			text := fmt.Sprintf("the brain %s is not healthy: %s", b.Name, b.Problem)
			if risk := app.BrainsAtRisk(all); risk != "" {
				text += "; " + risk
			}
			l.log.Warn("a brain is not healthy", "host", b.Name, "reason", b.Problem)
			l.journal.Emit(app.Event{Kind: app.EventBrainWarning, Index: app.NoIndex, Message: text})
		}

		if !backoff.Sleep(ctx, problemsInterval) {
			return nil
		}
	}
}
