package main

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/buildkit/cache"
	"github.com/moby/buildkit/client"
)

// engineWithLayer returns an engine whose cache has the given limit in bytes, and holds a layer with a file of 1 MiB.
// The caller must release the layer and close the engine.
func engineWithLayer(t *testing.T, limit int64, isMutable bool) (e *engine, layer cache.Ref, file string) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	ctx := t.Context()
	s, err := openStore(ctx, t.TempDir(), "false", nil, limit) // no step runs, so runc isn't needed
	must(err)
	t.Cleanup(func() { must(s.close()) })
	e, err = newEngine(ctx, s)
	must(err)

	writable, err := e.worker.CacheMgr.New(ctx, nil, nil, cache.CachePolicyRetain)
	must(err)
	mountable, err := writable.Mount(ctx, false, nil)
	must(err)
	mounts, unmount, err := mountable.Mount()
	must(err)

	content := make([]byte, 1<<20)
	rand.Read(content)
	file = filepath.Join(mounts[0].Source, "assets")
	must(errors.Join(os.WriteFile(file, content, 0o600), unmount()))

	if isMutable {
		return e, writable, file
	}

	committed, err := writable.Commit(ctx)
	must(err)
	must(committed.Finalize(ctx))

	// Finalize removes the writable layer's record in a goroutine, which must not meet the caller's virtual time.
	// That goroutine holds the cache's lock until it ends, and DiskUsage waits for the lock.
	for {
		if _, exists := e.worker.MetadataStore.Get(writable.ID()); !exists {
			break
		}
		time.Sleep(time.Millisecond)
	}
	_, err = e.worker.CacheMgr.DiskUsage(ctx, client.DiskUsageInfo{})
	must(err)

	return e, committed, file
}

func TestCacheLimitCoversLayersThatAreReleasedLate(t *testing.T) {
	for _, tt := range []struct {
		name             string
		limit            int64
		heldFor, maxWait time.Duration
		isMutable, kept  bool
	}{
		{"over the limit", 1 << 19, time.Second, 2 * time.Second, false, false},
		{"a cache mount", 1 << 19, time.Second, 2 * time.Second, true, false},
		{"within the limit", 1 << 21, time.Second, 0, false, true},
		{"never released", 1 << 19, time.Hour, releaseTimeout, false, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			e, layer, file := engineWithLayer(t, tt.limit, tt.isMutable)
			synctest.Test(t, func(t *testing.T) {
				release := time.AfterFunc(tt.heldFor, func() { layer.Release(t.Context()) })
				defer release.Stop()

				began := time.Now()
				if err := e.close(t.Context()); err != nil {
					t.Fatal(err)
				}
				if waited := time.Since(began); waited > tt.maxWait {
					t.Errorf("waited for %s, want at most %s", waited, tt.maxWait)
				}
			})

			if _, err := os.Stat(file); (err == nil) != tt.kept {
				t.Errorf("the layer was kept: got %v, want %v", err == nil, tt.kept)
			}
		})
	}
}
