package registry_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"

	"lattice/internal/diskspace/disktest"
	"lattice/registry"
)

func (b *testBrain) send(t *testing.T, method, path string, body io.Reader) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	req := httptest.NewRequestWithContext(asAdmin(t), method, path, body)
	if strings.Contains(path, "/manifests/") {
		req.Header.Set("Content-Type", "application/vnd.oci.image.index.v1+json")
	}
	b.ServeHTTP(w, req)
	return w
}

// startUpload returns the URL of a new upload to shop/web.
func (b *testBrain) startUpload(t *testing.T) string {
	return b.send(t, http.MethodPost, "/v2/shop/web/blobs/uploads/", nil).Header().Get("Location")
}

// upload sends a whole blob, and returns the status.
func (b *testBrain) upload(t *testing.T, url, content string) int {
	return b.send(t, http.MethodPut, url+"&digest="+digest.FromString(content).String(), strings.NewReader(content)).Code
}

func (b *testBrain) blob(t *testing.T, content string) *httptest.ResponseRecorder {
	return b.send(t, http.MethodGet, "/v2/shop/web/blobs/"+digest.FromString(content).String(), nil)
}

// stall begins a request, and returns when the registry waits for its body. finish sends that and returns the status.
func (b *testBrain) stall(t *testing.T, method, path string) (finish func(body string) int) {
	from, to := io.Pipe()
	status := make(chan int, 1)
	var request sync.WaitGroup
	request.Go(func() {
		status <- b.send(t, method, path, from).Code
		from.Close()
	})
	t.Cleanup(func() {
		to.Close()
		request.Wait() // the request may still write to the test's directory
	})

	to.Write(nil)
	return func(body string) int {
		io.WriteString(to, body)
		to.Close()
		return <-status
	}
}

// All projects share the file of a blob, so a request that is still open must not be able to change it.
func TestBlobCannotBeChangedAfterItsUpload(t *testing.T) {
	b := newBrain(t, t.TempDir())
	url := b.startUpload(t)
	finish := b.stall(t, http.MethodPatch, url)
	b.upload(t, url, "genuine")
	finish("MARKER!")
	if status := b.upload(t, b.startUpload(t), "genuine"); status != http.StatusCreated {
		t.Fatalf("another upload: got %d", status)
	}
	if got := b.blob(t, "genuine").Body.String(); got != "genuine" {
		t.Errorf("got the content %q", got)
	}
}

// A stalledClient reads no response until it is released.
type stalledClient struct {
	*httptest.ResponseRecorder
	waiting func()
	release <-chan struct{}
}

func (c stalledClient) Write(p []byte) (int, error) {
	c.waiting()
	<-c.release
	return len(p), nil
}

func TestSlowTransfersDoNotHoldUpPruning(t *testing.T) {
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	image, img, _ := u.push(t, "team/web:1", 1000, 1)
	if _, err := b.resolveFor(t, "shop", image); err != nil {
		t.Fatal(err)
	}

	_, layer, repo := firstLayer(t, image, img)
	var waiting, running sync.WaitGroup
	release := make(chan struct{})
	defer running.Wait()
	defer close(release)

	u.setHandler(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if strings.HasSuffix(r.URL.Path, "/slow") || strings.Contains(r.URL.Path, "/blobs/") {
			waiting.Done()
			<-release
		}
		next.ServeHTTP(w, r)
	})

	b.upload(t, b.startUpload(t), "first layer")
	waiting.Add(4)
	running.Go(func() { b.resolveFor(t, "shop", u.host+"/team/web:slow") })
	running.Go(func() { b.send(t, http.MethodGet, "/v2/"+repo+"/blobs/"+layer.String(), nil) })

	for _, req := range []*http.Request{
		httptest.NewRequest(http.MethodGet, "/v2/shop/web/blobs/"+digest.FromString("first layer").String(), nil),
		httptest.NewRequest(http.MethodPut, "/v2/shop/web/manifests/1", strings.NewReader("invalid")),
	} {
		running.Go(func() { b.ServeHTTP(stalledClient{httptest.NewRecorder(), sync.OnceFunc(waiting.Done), release}, req) })
	}
	waiting.Wait()
	b.stall(t, http.MethodPatch, b.startUpload(t))
	b.stall(t, http.MethodPut, "/v2/shop/web/manifests/2")
	finish := b.stall(t, http.MethodPut, b.startUpload(t)+"&digest="+digest.FromString("second layer").String())

	if p, err := b.Prune(asAdmin(t), registry.PruneOptions{}); err != nil || len(p.Images) != 1 {
		t.Fatalf("got %+v, %v", p, err)
	}
	if finish("second layer") != http.StatusCreated || b.blob(t, "first layer").Code != http.StatusOK {
		t.Error("the push has lost a layer")
	}
}

func TestPruneDeletesLayersWithoutImage(t *testing.T) {
	dir := t.TempDir()
	b := newBrain(t, dir)
	if _, err := b.Prune(asAdmin(t), registry.PruneOptions{}); err != nil {
		t.Fatalf("empty registry: %v", err)
	}

	b.upload(t, b.startUpload(t), "abandoned")
	// A repository without layers must not stop the cleanup of the others.
	w := b.send(t, http.MethodPut, "/v2/shop/empty/manifests/1", strings.NewReader(`{"schemaVersion":2,"manifests":[]}`))
	if w.Code != http.StatusCreated {
		t.Fatal(w.Body)
	}

	b = newBrain(t, dir) // which knows of no push that is under way
	if _, err := b.Prune(asAdmin(t), registry.PruneOptions{UnusedFor: time.Hour}); err != nil {
		t.Fatal(err)
	}
	if got := b.blob(t, "abandoned").Code; got != http.StatusNotFound {
		t.Errorf("got %d for the layer", got)
	}
}

func TestImagesLeaveRoomOnTheDisk(t *testing.T) {
	dir := disktest.New(t, 40)
	u := newTestRegistry(t)
	b := newBrain(t, dir)
	image, _, _ := u.push(t, "team/web:1", 3<<20, 1)
	large := strings.Repeat("x", 3<<20)
	finish := b.stall(t, http.MethodPut, b.startUpload(t)+"&digest="+digest.FromString(large).String())
	free := disktest.Fill(t, dir, 3<<20)
	if got := finish(large); got != http.StatusInsufficientStorage {
		t.Errorf("an upload that was under way: got %d", got)
	}
	if left := findFiles(t, dir, func(path string) bool { return strings.Contains(path, "_uploads") }); len(left) > 0 {
		t.Errorf("it has left %v", left)
	}
	if err := b.pull(asAdmin(t), image); err == nil || !strings.Contains(err.Error(), "4 MiB are needed") {
		t.Errorf("a download: got %v", err)
	}

	disktest.Fill(t, dir, 1<<20)
	if w := b.send(t, http.MethodPost, "/v2/shop/web/blobs/uploads/", nil); !strings.Contains(w.Body.String(), "the last 5 %") {
		t.Errorf("a new upload: got %d %s", w.Code, w.Body)
	}

	free()
	if err := b.pull(asAdmin(t), image); err != nil {
		t.Errorf("with room: %v", err)
	}
}

// Cells download layers on behalf of all projects that have the image.
func TestStalledDownloadsHoldUpNoOtherProject(t *testing.T) {
	own := newTestRegistry(t)
	public := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	slow, _, _ := own.push(t, "team/slow:1", 1000, 1)
	image, img, _ := public.push(t, "team/web:1", 1000, 1)

	for _, use := range [][2]string{{"bank", slow}, {"bank", image}, {"shop", image}} {
		if _, err := b.resolveFor(t, use[0], use[1]); err != nil {
			t.Fatal(err)
		}
	}

	var waiting, running sync.WaitGroup
	release := make(chan struct{})
	defer running.Wait()
	defer close(release)

	own.setHandler(onlyBlobs(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		waiting.Done()
		<-release
		w.WriteHeader(http.StatusNotFound)
	}))

	cell := registry.Caller{Cell: "a"}
	slowRepo, _ := registry.LocalRepo(slow)
	waiting.Add(8)

	for i := range 8 {
		running.Go(func() {
			b.do(t, cell, fmt.Sprintf("GET /v2/%s/blobs/%s", slowRepo, digest.FromString(fmt.Sprint(i))), "")
		})
	}
	waiting.Wait()
	_, layer, repo := firstLayer(t, image, img)
	req := httptest.NewRequestWithContext(contextFor(t, 20*time.Second), http.MethodGet, "/v2/"+repo+"/blobs/"+layer.String(), nil)
	req.Header.Set("X-Test-Cell", "a")
	w := httptest.NewRecorder()
	b.ServeHTTP(w, req)
	if w.Code != http.StatusOK {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}
