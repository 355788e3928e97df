package containerd

import (
	"context"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	bolt "go.etcd.io/bbolt"
)

// A gcTest has containerd's real database and content store, with a gcScheduler.
type gcTest struct {
	*gcScheduler
	t     *testing.T
	ctx   context.Context
	blobs content.Store
}

// withGCScheduler calls test in virtual time, after the collection at the start.
func withGCScheduler(t *testing.T, test func(g gcTest)) {
	synctest.Test(t, func(t *testing.T) {
		g := gcTest{t: t, ctx: namespaces.WithNamespace(t.Context(), namespace)}
		file, err := bolt.Open(filepath.Join(t.TempDir(), "meta.db"), 0o600, &bolt.Options{NoSync: true})
		g.check(err)
		defer file.Close()

		g.blobs, err = local.NewStore(t.TempDir())
		g.check(err)
		db := metadata.NewDB(file, g.blobs, nil)
		g.check(db.Init(g.ctx))
		g.gcScheduler = newGCScheduler(db)

		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(g.ctx)
		defer stop()
		running.Go(func() { g.run(ctx) })

		time.Sleep(2 * gcDelay)
		test(g)
	})
}

func (g gcTest) check(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

// add stores a blob that only the lease with its text as the ID refers to.
func (g gcTest) add(text string, opts ...leases.Opt) {
	g.t.Helper()
	_, err := metadata.NewLeaseManager(g.db).Create(g.ctx, append(opts, leases.WithID(text))...)
	g.check(err)

	blob := ocispec.Descriptor{Digest: digest.FromString(text), Size: int64(len(text))}
	g.check(content.WriteBlob(leases.WithLease(g.ctx, text), g.db.ContentStore(), text, strings.NewReader(text), blob))
}

func (g gcTest) release(text string) {
	g.t.Helper()
	g.check(metadata.NewLeaseManager(g.db).Delete(g.ctx, leases.Lease{ID: text}))
}

func (g gcTest) wantOnDisk(text string, want bool) {
	g.t.Helper()
	if _, err := g.blobs.Info(g.ctx, digest.FromString(text)); (err == nil) != want {
		g.t.Errorf("looking for %q: %v; want it on the disk: %t", text, err, want)
	}
}

func TestGarbageIsCollectedSoonAfterADeletion(t *testing.T) {
	withGCScheduler(t, func(g gcTest) {
		g.add("kept")
		for _, text := range []string{"first", "second"} {
			g.add(text)
			g.release(text)
			time.Sleep(2 * gcDelay)
			g.wantOnDisk(text, false)
		}
		g.wantOnDisk("kept", true)
	})
}

func TestSynchronousDeletionsDontWaitForTheDelay(t *testing.T) {
	withGCScheduler(t, func(g gcTest) {
		began := time.Now()
		for _, text := range []string{"first", "second"} {
			g.add(text)
			g.release(text)
			_, err := g.ScheduleAndWait(g.ctx)
			g.check(err)
			g.wantOnDisk(text, false)
		}

		if waited := time.Since(began); waited != 0 {
			t.Errorf("the deletions have waited for %v", waited)
		}
	})
}

func TestOnlyChangesCauseCollections(t *testing.T) {
	withGCScheduler(t, func(g gcTest) {
		g.add("expired", leases.WithExpiration(time.Minute))
		time.Sleep(time.Hour)
		g.wantOnDisk("expired", true)

		for range mutationsPerGC {
			g.check(g.db.Update(func(*bolt.Tx) error { return nil }))
		}
		time.Sleep(2 * gcDelay)
		g.wantOnDisk("expired", false)
	})
}
