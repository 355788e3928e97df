package firewall

import (
	"testing"
	"testing/synctest"
	"time"

	"lattice/internal/notify"
)

func TestKeeperWaitsForTheEndOfAReload(t *testing.T) {
	const step = 30 * time.Millisecond
	for _, reload := range []time.Duration{0, 25 * step, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			changed := notify.NewSignal()
			for at := step; at <= reload; at += step {
				defer time.AfterFunc(at, changed.Notify).Stop()
			}

			began := time.Now()
			waitUntilSettled(t.Context(), changed)

			least := min(reload+settleTime, settleLimit)
			if waited := time.Since(began); waited < least || waited > least+settleTime {
				t.Errorf("waited %v for a reload of %v, want about %v", waited, reload, least)
			}
		})
	}
}
