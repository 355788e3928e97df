package serve

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestHangingLogOnlyDelaysOneLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, out := io.Pipe()
		dropped := make(chan int64)
		w := newLogWriter()
		defer close(w.queue)
		go w.run(out, func(n int64) { dropped <- n })

		for range 2 { // after the log has caught up, lines are awaited again
			start := time.Now()
			kept := make([]byte, 1+logQueueSize)
			for i := range len(kept) + 3 {
				_, _ = w.Write([]byte{byte(i)})
			}
			if waited := time.Since(start); waited != logPatience {
				t.Errorf("writing took %v", waited)
			}

			_, err := io.ReadFull(disk, kept)
			if n := <-dropped; err != nil || n != 3 || kept[200] != 200 {
				t.Errorf("%d lines were dropped, and line 200 is %d: %v", n, kept[200], err)
			}
		}
	})
}
