package notify

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimePassesWhileWaitingForAMutex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu Mutex
		var holders sync.WaitGroup
		began := time.Now()
		for range 3 {
			holders.Go(func() {
				mu.Lock()
				defer mu.Unlock()
				time.Sleep(time.Hour)
			})
		}

		holders.Wait()
		if took := time.Since(began); took != 3*time.Hour {
			t.Errorf("three holders took %v", took)
		}
	})
}
