package auth_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/store/storetest"
)

// A rotation waits for each cell at each step, but not forever, and it reports the cells that were too slow.
func TestKeyRotatorWaitsForCells(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secrets := openSecrets(t, storetest.Open(t))
		old := secrets.Keyring().PrimaryFirst()[0]
		var applied atomic.Value
		k := &auth.KeyRotator{Secrets: secrets, Local: "local", Log: slog.New(slog.DiscardHandler)}
		k.Cells = func() ([]app.Cell, <-chan struct{}) {
			return []app.Cell{{ID: "local"}, {ID: "quick"}, {ID: "silent"}}, nil
		}

		k.SetKeys = func(keys [][]byte) error {
			applied.Store(keys)
			k.Confirm("quick", secrets.Keyring().Revision)
			return nil
		}

		go k.Run(t.Context())
		synctest.Wait()
		r, err := k.RotateGossipKey(t.Context())
		if err != nil || fmt.Sprint(r.Cells, r.Missing) != "[local quick] [silent]" || time.Duration(r.Took) < 10*time.Second {
			t.Errorf("got %+v, %v", r, err)
		}

		synctest.Wait()
		if keys := applied.Load().([][]byte); len(keys) != 1 || bytes.Equal(keys[0], old) {
			t.Errorf("this node has %d keys, or still the old one", len(keys))
		}

		k.Confirm("silent", math.MaxUint64)
		if r, err := k.RotateGossipKey(t.Context()); err != nil || len(r.Missing) > 0 || r.Took > 0 {
			t.Errorf("when all cells confirm: got %+v, %v", r, err)
		}
	})
}
