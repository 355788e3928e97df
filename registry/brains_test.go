package registry_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/internal/diskspace/disktest"
	"lattice/internal/notify"
	"lattice/registry"
	"lattice/store"
	"lattice/store/storetest"
	"lattice/test/tier"
)

// A group is the storages of several brains, which reach each other on loopback. The test says who leads.
type group struct {
	t        *testing.T
	store    *store.Store
	machines []*machine
	leader   *testBrain

	mu      sync.Mutex // guards brains
	brains  []app.Brain
	changed notify.Broadcast
}

type machine struct {
	dir     string
	storage *registry.Storage
	down    atomic.Bool // it answers no requests
}

// newGroup returns brains with these roles, and begins a term of the first.
func newGroup(t *testing.T, roles ...app.BrainRole) *group {
	g := &group{t: t, store: storetest.Open(t)}
	for _, role := range roles {
		g.add(role)
	}
	g.elect(0)
	return g
}

func threeBrains(t *testing.T) *group {
	return newGroup(t, app.BrainFollower, app.BrainFollower, app.BrainFollower)
}

func (g *group) add(role app.BrainRole) app.Brain { return g.addAt(g.t.TempDir(), role) }

func (g *group) addAt(dir string, role app.BrainRole) app.Brain {
	m := &machine{dir: dir}
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m.down.Load() {
			panic(http.ErrAbortHandler)
		}
		m.storage.Handler().ServeHTTP(w, r)
	}))
	g.t.Cleanup(srv.Close)

	b := app.Brain{Name: fmt.Sprint("b", len(g.machines)), API: srv.Listener.Addr().String(), Role: role, Healthy: true}
	m.storage = openStorage(g.t, registry.StorageConfig{Dir: m.dir, Name: b.Name, Client: srv.Client(), Brains: g.all})
	g.machines = append(g.machines, m)

	g.mu.Lock()
	defer g.mu.Unlock()

	g.brains = append(g.brains, b)
	g.changed.Notify()
	return b
}

func (g *group) all() ([]app.Brain, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.brains), g.changed.Changed()
}

// elect ends the current term, and lets a brain lead.
func (g *group) elect(n int) *testBrain {
	if g.leader != nil {
		must(g.t, g.leader.Close())
	}

	g.mu.Lock()
	for i, b := range g.brains {
		if b.Role == app.BrainLeader {
			g.brains[i].Role = app.BrainFollower
		}
	}
	g.brains[n].Role = app.BrainLeader
	g.changed.Notify()
	g.mu.Unlock()

	g.leader = newLeader(g.t, g.machines[n].dir, g.machines[n].storage, g.store)
	return g.leader
}

// background calls run until stop is called or the test ends.
func (g *group) background(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(asAdmin(g.t))
	var wg sync.WaitGroup
	wg.Go(func() { _ = run(ctx) })
	stop = func() { cancel(); wg.Wait() }
	g.t.Cleanup(stop)
	return stop
}

func (g *group) follow(n int) (stop func()) { return g.background(g.machines[n].storage.Run) }

// blobs returns the digests of the blobs that a brain has.
func (g *group) blobs(n int) []string {
	files, _ := filepath.Glob(filepath.Join(g.machines[n].dir, "storage/docker/registry/v2/blobs/*/*/*/data"))
	for i, f := range files {
		files[i] = filepath.Base(filepath.Dir(f))
	}
	return files
}

// waitForSameBlobs waits until brain n has exactly the blobs of another one.
func (g *group) waitForSameBlobs(n, other int) {
	g.t.Helper()
	g.waitUntil(fmt.Sprintf("b%d has the blobs of b%d", n, other), func() bool { return slices.Equal(g.blobs(n), g.blobs(other)) })
}

func (g *group) waitUntil(what string, done func() bool) {
	g.t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			g.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// No standby follows the leader here, so only what the push itself has waited for counts.
func TestPushSurvivesItsLeader(t *testing.T) {
	for _, next := range []int{1, 2} {
		g := threeBrains(t)
		g.machines[2].down.Store(true)
		g.leader.pushNew(t, "web:1")
		dgst := g.leader.pushNew(t, "web:1")
		files := g.leader.pushNew(t, app.FilesRepo+":1")
		g.leader.saveSource(t, "a", "the code")
		g.machines[0].down.Store(true)
		g.machines[2].down.Store(false)
		b := g.elect(next)
		must(t, b.UseFiles(asAdmin(t), files))
		b.wantImage(t, "cluster/web:1", dgst)
		b.wantSource(t, "a", "the code")
	}
}

func TestPushNeedsASecondBrain(t *testing.T) {
	tier.Long(t, "brains")
	g := threeBrains(t)
	first := g.leader.pushNew(t, "web:1")
	g.machines[1].down.Store(true)
	g.machines[2].down.Store(true)

	img, err := g.leader.tryPush(t, "web:1")
	if err == nil || !strings.Contains(err.Error(), "must be on two") || !strings.Contains(err.Error(), "brain b2") {
		t.Errorf("got %v", err)
	}

	ref, err := name.ParseReference(g.leader.host + "/web:1")
	must(t, err)
	for range 4 { // in the end, the leader has all layers, and only the manifest is sent
		if remote.Push(ref, img, remote.WithRetryStatusCodes()) == nil {
			t.Fatal("pushing again succeeds")
		}
	}
	g.leader.wantImage(t, "cluster/web:1", first)
}

func TestPushWithFullDisks(t *testing.T) {
	g := newGroup(t, app.BrainFollower, app.BrainFollower)
	full := disktest.New(t, 20)
	g.addAt(full, app.BrainFollower)
	filler := filepath.Join(full, "filler")
	must(t, os.WriteFile(filler, make([]byte, diskspace.Measure(full).Room()), 0o600))
	g.leader.pushNew(t, "web:1")
	g.machines[1].down.Store(true)
	if _, err := g.leader.tryPush(t, "web:2"); err == nil || !strings.Contains(err.Error(), "brain b2: copy sha256:") ||
		!strings.Contains(err.Error(), diskspace.ErrFull.Error()) {
		t.Errorf("got %v", err)
	}

	g.follow(2)
	must(t, os.Remove(filler))
	g.waitUntil("the brain has caught up", func() bool {
		missing, err := registry.MissingImages(full, g.store)
		return err == nil && len(missing) == 0
	})
}

func TestPushGoesOnWithoutALearner(t *testing.T) {
	g := newGroup(t, app.BrainFollower, app.BrainLearner)
	g.leader.pushNew(t, "web:1")
	if !slices.Equal(g.blobs(0), g.blobs(1)) {
		t.Error("the push didn't wait for the learner")
	}

	g.machines[1].down.Store(true)
	g.leader.pushNew(t, "web:2")
	g.machines[1].down.Store(false)
	g.follow(1)
	g.waitForSameBlobs(1, 0)
}

func TestReturningBrainForgetsWhatHasChanged(t *testing.T) {
	for _, follows := range []bool{true, false} {
		g := threeBrains(t)
		g.leader.pushNew(t, "web:1")
		g.leader.pushNew(t, "gone:1")
		g.machines[0].down.Store(true)
		b := g.elect(1)
		dgst := b.pushNew(t, "web:1")
		b.prune(t, registry.PruneOptions{Name: "cluster/gone", IncludePushed: true})
		b.prune(t, registry.PruneOptions{})
		g.machines[0].down.Store(false)
		if follows {
			g.follow(0)
			g.waitForSameBlobs(0, 1)
		}

		b = g.elect(0)
		b.wantImage(t, "cluster/web:1", dgst)
		b.wantImage(t, "cluster/gone:1", "")
	}
}

// A standby deletes what the leader doesn't list, and the layers of a push have no name yet.
func TestStandbyKeepsTheLayersOfAPush(t *testing.T) {
	g := newGroup(t, app.BrainFollower, app.BrainFollower)
	g.leader.pushNew(t, "gone:1")
	layer, err1 := random.Layer(1000, "application/vnd.oci.image.layer.v1.tar+gzip")
	repo, err2 := name.NewRepository(g.leader.host + "/web")
	must(t, err1, err2, remote.WriteLayer(repo, layer))
	g.leader.prune(t, registry.PruneOptions{IncludePushed: true})
	g.follow(1)
	g.waitForSameBlobs(1, 0)
	if n := len(g.blobs(1)); n != 1 {
		t.Errorf("the standby has %d blobs, want the layer", n)
	}
}

func TestLeaderKeepsThePartsOfAnImageThatItLacks(t *testing.T) {
	g := threeBrains(t)
	g.machines[2].down.Store(true)
	index, err1 := random.Index(1000, 1, 2)
	ref, err2 := name.ParseReference(g.leader.host + "/web:1")
	must(t, err1, err2, remote.WriteIndex(ref, index))
	dgst, err := index.Digest()
	must(t, err, os.Remove(filepath.Join(g.machines[1].dir, "storage/docker/registry/v2/blobs/sha256", dgst.Hex[:2], dgst.Hex, "data")))
	g.machines[0].down.Store(true)
	b := g.elect(1)
	before := g.blobs(1)
	b.prune(t, registry.PruneOptions{})
	if !slices.Equal(g.blobs(1), before) {
		t.Errorf("%d of %d blobs are left", len(g.blobs(1)), len(before))
	}
	if all, err := b.List(asAdmin(t)); err != nil || len(all) != 1 || !all[0].Partial {
		t.Errorf("got %+v, %v, want one partial image", all, err)
	}

	g.machines[0].down.Store(false)
	g.background(b.Run)
	g.waitForSameBlobs(1, 0)
}

func TestDamagedCopiesAreReplaced(t *testing.T) {
	g := threeBrains(t)
	dgst := g.leader.pushNew(t, "web:1")
	brains, _ := g.all()
	must(t, g.leader.CopyTo(asAdmin(t), brains...))

	for _, m := range g.machines[:2] {
		for _, file := range findFiles(t, m.dir, isBlob) {
			must(t, os.WriteFile(file, []byte("garbage"), 0o600))
		}
	}
	g.leader.wantImage(t, "cluster/web:1", dgst)
}

func TestCopyToANewBrain(t *testing.T) {
	g := newGroup(t, app.BrainFollower)
	dgst := g.leader.pushNew(t, "web:1")
	joined := g.add(app.BrainLearner)
	g.machines[1].down.Store(true)
	if err := g.leader.CopyTo(asAdmin(t), joined); err == nil {
		t.Error("no error although the brain is down")
	}

	g.machines[1].down.Store(false)
	must(t, g.leader.CopyTo(asAdmin(t), joined))
	g.machines[0].down.Store(true)
	g.elect(1).wantImage(t, "cluster/web:1", dgst)
}

func TestNextLeaderHasTheCachedImagesOfApps(t *testing.T) {
	u := newTestRegistry(t)
	g := threeBrains(t)
	image, _, _ := u.push(t, "team/db:1", 1000, 2)
	unused, _, _ := u.push(t, "team/unused:1", 1000, 2)
	tag, err := g.leader.Pull(asAdmin(t), "shop", image, registry.PullOptions{Platforms: []string{"linux/amd64"}})
	must(t, err)
	needed := g.blobs(0)
	g.follow(1)
	g.waitForSameBlobs(1, 0)
	must(t, g.leader.pull(asAdmin(t), unused))
	u.Close()
	g.elect(1).wantImage(t, image, tag.Digest)
	g.follow(0)
	g.waitForSameBlobs(0, 1)
	if !slices.Equal(g.blobs(0), needed) {
		t.Errorf("the former leader has %.8q, want %.8q", g.blobs(0), needed)
	}
}

// A record gives a repository its parts on every brain, so a manifest must not get another project's layer into it.
func TestNamingALayerGrantsNothing(t *testing.T) {
	g := threeBrains(t)
	img, err := g.leader.tryPush(t, "bank/db:1")
	must(t, err)
	layer, _ := img.ConfigName()
	const kind = "application/vnd.oci.image.index.v1+json"
	body := fmt.Sprintf(`{"schemaVersion": 2, "mediaType": %q, "subject": null, "manifests": [{"mediaType": "x", "size": 1, "digest": %q}]}`,
		kind, layer)
	req, err := http.NewRequest(http.MethodPut, "http://"+g.leader.host+"/v2/shop/web/manifests/1", strings.NewReader(body))
	must(t, err)
	req.Header.Set("Content-Type", kind)
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	resp.Body.Close()
	if resp.StatusCode != http.StatusCreated {
		t.Fatalf("push: got %s", resp.Status)
	}

	b := g.elect(1)
	for path, want := range map[string]int{"bank/db/blobs/": 200, "shop/web/blobs/": 404, "shop/web/manifests/": 404} {
		resp, err := http.Get("http://" + b.host + "/v2/" + path + layer.String())
		must(t, err)
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("%s: got %s, want %d", path, resp.Status, want)
		}
	}
}
