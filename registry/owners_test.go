package registry_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/registry"
	"lattice/test/tier"
)

func rightsOf(project string) app.Principal {
	return app.ProjectPrincipal(project)
}

func editorOf(project string) registry.Caller {
	return registry.Caller{Principal: app.Principal{Name: project + "-editor", Role: app.RoleEditor, Projects: []string{project}}}
}

func buildOf(project string) registry.Caller {
	who := rightsOf(project)
	who.Name = "build." + project
	return registry.Caller{Principal: who, Build: &app.Build{Image: "cluster/" + project + "/web"}}
}

// resolveFor resolves an image for an editor who is limited to a project.
func (b *testBrain) resolveFor(t *testing.T, project, image string) (string, error) {
	return b.Resolve(app.WithPrincipal(t.Context(), rightsOf(project)), image, "app web."+project, app.PullCredentials{})
}

// do sends a request such as "GET /v2/", with a form as its body, and returns the status and the response.
func (b *testBrain) do(t *testing.T, who registry.Caller, line, form string) (int, string) {
	t.Helper()
	method, path, _ := strings.Cut(line, " ")
	req := httptest.NewRequestWithContext(asAdmin(t), method, path, strings.NewReader(form))

	caller, err := json.Marshal(who)
	if err != nil {
		t.Error(err)
	}

	req.Header.Set("X-Test-Caller", string(caller))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set(app.LayerPeersHeader, "take")
	w := httptest.NewRecorder()
	b.ServeHTTP(w, req)
	return w.Code, w.Body.String()
}

func TestPrivateImageStaysInItsProject(t *testing.T) {
	dir := t.TempDir()
	u := newTestRegistry(t)
	b := newBrain(t, dir)
	image, img, _ := u.push(t, "bank/app:1", 1000, 1)
	u.setHandler(basicAuth)
	if _, err := b.upstreams.SetLogin("app web.bank", image, app.PullCredentials{Username: "me", Password: "s3cret"}); err != nil {
		t.Fatal(err)
	}

	dgst, err := b.resolveFor(t, "bank", image)
	if err != nil {
		t.Fatal(err)
	}

	_, layer, repo := firstLayer(t, image, img)
	pinned := strings.TrimSuffix(image, ":1") + "@" + dgst
	check := func(when string) {
		t.Helper()
		for _, project := range []string{"bank", "shop"} {
			for _, name := range []string{image, pinned} {
				if _, err := b.resolveFor(t, project, name); (err == nil) != (project == "bank") {
					t.Errorf("%s, %s for %s: got %v", when, name, project, err)
				}
			}

			for _, path := range []string{"/manifests/1", "/manifests/" + dgst, "/blobs/" + layer.String()} {
				if code, _ := b.do(t, buildOf(project), "GET /v2/"+repo+path, ""); (code == http.StatusOK) != (project == "bank") {
					t.Errorf("%s, %s for a build of %s: got %d", when, path, project, code)
				}
			}
		}

		mount := "POST /v2/shop/web/blobs/uploads/?from=" + repo + "&mount=" + layer.String()
		if code, _ := b.do(t, buildOf("shop"), mount, ""); code != http.StatusAccepted {
			t.Errorf("%s, a mount: got %d", when, code)
		}
		if _, err := b.resolveFor(t, "shop", "cluster/"+repo+"@"+dgst); err == nil {
			t.Errorf("%s, it passes for an image of the cluster", when)
		}
	}

	check("at first")
	if err := b.Close(); err != nil { // commits the layer
		t.Fatal(err)
	}

	b = newBrain(t, dir)
	check("after a restart")
	u.Close()
	check("with the registry down")

	stores.Delete(dir) // with its grants
	b = newBrain(t, dir)
	b.inUse[registry.ImageKey(image, dgst)] = []string{"web.bank"}
	check("after an upgrade")
}

func TestPublicImageIsSharedWhileItsRegistryIsDown(t *testing.T) {
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	image, _, _ := u.push(t, "library/web:1", 1000, 1)
	want, err := b.resolveFor(t, "bank", image)
	if err != nil {
		t.Fatal(err)
	}

	u.Close()
	if got, err := b.resolveFor(t, "shop", image); got != want {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestBlobMounts(t *testing.T) {
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	image, img, _ := u.push(t, "any:1", 1000, 1)
	_, layer, _ := firstLayer(t, image, img)
	for _, repo := range []string{"bank/web", "shop/base", app.FilesRepo} {
		pushImage(t, b.host+"/"+repo+":1", img)
	}

	for i, tt := range []struct {
		query, form string
		want        int
	}{
		{"from=bank/web", "", http.StatusAccepted},
		{"", "from=bank/web", http.StatusAccepted},
		{"from=shop/none", "from=bank/web", http.StatusAccepted},
		{"from=shop/none&from=bank/web", "", http.StatusAccepted},
		{"from=shop/../bank/web", "", http.StatusAccepted},
		{"from=" + app.FilesRepo, "", http.StatusAccepted},
		{"from=shop/base", "", http.StatusCreated},
	} {
		repo := fmt.Sprint("/v2/shop/web", i)
		code, _ := b.do(t, editorOf("shop"), "POST "+repo+"/blobs/uploads/?mount="+layer.String()+"&"+tt.query, tt.form)
		got, _ := b.do(t, editorOf("shop"), "GET "+repo+"/blobs/"+layer.String(), "")
		if code != tt.want || (got == http.StatusOK) != (tt.want == http.StatusCreated) {
			t.Errorf("%+v: got %d, and %d for the blob", tt, code, got)
		}
	}
}

// A registry can't send the brain to an address that is off limits, at any step of a pull.
func TestRegistryPointsElsewhere(t *testing.T) {
	var reached atomic.Bool
	inner := httptest.NewUnstartedServer(http.NotFoundHandler())
	inner.Config.ConnState = func(net.Conn, http.ConnState) { reached.Store(true) }
	inner.Start()
	defer inner.Close()

	target := strings.Replace(inner.URL, "127.0.0.1", "localhost", 1) // the library refuses some literal addresses itself
	for _, step := range []string{"realm", "/manifests/", "/blobs/"} {
		u := newTestRegistry(t)
		b := newBrain(t, t.TempDir())
		b.offLimits.Store(inner.Listener.Addr().String(), true)
		b.offLimits.Store(strings.Replace(inner.Listener.Addr().String(), "127.0.0.1", "[::1]", 1), true)
		image, img, _ := u.push(t, "shop/web:1", 1000, 1)

		u.setHandler(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			switch {
			case step == "realm":
				w.Header().Set("WWW-Authenticate", `Bearer realm="`+target+`/token"`)
				w.WriteHeader(http.StatusUnauthorized)
			case strings.Contains(r.URL.Path, step):
				http.Redirect(w, r, target, http.StatusTemporaryRedirect)
			default:
				next.ServeHTTP(w, r)
			}
		})

		dgst, err := b.resolveFor(t, "shop", image)
		text := fmt.Sprint(err)
		_, layer, repo := firstLayer(t, image, img)
		if err == nil {
			b.inUse[registry.ImageKey(image, dgst)] = []string{"web.shop"}
			_, text = b.do(t, registry.Caller{Cell: "a"}, "GET /v2/"+repo+"/blobs/"+layer.String(), "")
		}
		if reached.Load() || !strings.Contains(text, "off limits") {
			t.Errorf("%s: reached %v, got %s", step, reached.Load(), text)
		}
	}
}

func TestRegistriesOfAdminsAreNotOffLimits(t *testing.T) {
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	b.offLimits.Store(u.host, true)

	image, img, _ := u.push(t, "team/web:1", 1000, 1)
	if _, err := b.Resolve(asAdmin(t), image, "app web", app.PullCredentials{}); err != nil {
		t.Fatal(err)
	}

	_, layer, repo := firstLayer(t, image, img)
	if code, text := b.do(t, registry.Caller{Cell: "a"}, "GET /v2/"+repo+"/blobs/"+layer.String(), ""); code != http.StatusOK {
		t.Errorf("a layer of an admin's app: got %d %s", code, text)
	}
	if _, err := b.resolveFor(t, "shop", image); !strings.Contains(fmt.Sprint(err), "ltc registry add "+u.host) {
		t.Errorf("an editor: got %v", err)
	}

	viewer := registry.Caller{Principal: app.Principal{Name: "vic", Role: app.RoleViewer}}
	if _, text := b.do(t, viewer, "GET /v2/"+repo+"/manifests/2", ""); !strings.Contains(text, "off limits") {
		t.Errorf("a viewer: got %s", text)
	}
	if err := b.upstreams.Put(app.Registry{Host: u.host}); err != nil {
		t.Fatal(err)
	}
	if _, err := b.resolveFor(t, "shop", image); err != nil {
		t.Errorf("after an admin has added it: got %v", err)
	}
}

// A cell isn't sent to its peers for a layer that an image only claims to have.
func TestNoPeersForForeignLayers(t *testing.T) {
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	image, img, _ := u.push(t, "any:1", 600_000, 1)
	_, layer, _ := firstLayer(t, image, img)
	pushImage(t, b.host+"/bank/web:1", img)
	b.do(t, registry.Caller{Cell: "a"}, "GET /v2/bank/web/blobs/"+layer.String(), "")

	for code := 0; code != http.StatusSeeOther; time.Sleep(50 * time.Millisecond) {
		if code, _ = b.do(t, registry.Caller{Cell: "b"}, "GET /v2/bank/web/blobs/"+layer.String(), ""); code >= http.StatusBadRequest {
			t.Fatalf("got %d", code)
		}
	}

	u.setHandler(onlyBlobs(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { w.Write(make([]byte, 600_000)) }))
	for _, path := range []string{"shop/web/blobs/" + layer.String(), "any/blobs/" + layer.String() + "?ns=" + u.host} {
		for range 2 { // the second time, the download has ended
			if code, _ := b.do(t, registry.Caller{Cell: "c"}, "GET /v2/"+path, ""); code == http.StatusSeeOther {
				t.Errorf("%s: the cell is sent to a peer", path)
			}
		}
	}
}

func TestUnfinishedUploadsAreLimited(t *testing.T) {
	dir := t.TempDir()
	b := newBrain(t, dir)
	start := func(project string) int {
		code, _ := b.do(t, editorOf(project), "POST /v2/"+project+"/web/blobs/uploads/", "")
		return code
	}

	n := 0
	for ; n < 100 && start("shop") == http.StatusAccepted; n++ {
	}
	if n != 64 || start("shop") != http.StatusTooManyRequests || start("bank") != http.StatusAccepted {
		t.Fatalf("%d uploads were started", n)
	}

	files, _ := filepath.Glob(filepath.Join(dir, "storage/docker/registry/v2/repositories/shop/web/_uploads/*/data"))
	if err := os.Chtimes(files[0], time.Time{}, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	if code := start("shop"); code != http.StatusAccepted {
		t.Errorf("after one was abandoned: got %d", code)
	}
	if _, err := os.Stat(files[0]); err == nil {
		t.Error("the abandoned upload is still there")
	}
	if err := os.Chtimes(files[1], time.Time{}, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Prune(asAdmin(t), registry.PruneOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(files[1]); err == nil {
		t.Error("an abandoned upload was not pruned")
	}
}

// A project whose registry hangs has a few connections to it, and holds up nobody else.
func TestLookupsAreLimited(t *testing.T) {
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	image, _, _ := u.push(t, "team/web:1", 1000, 1)
	hanging := make(chan struct{}, 100)

	u.setHandler(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if strings.Contains(r.URL.Path, "/slow/") {
			hanging <- struct{}{}
			<-r.Context().Done()
		}
		next.ServeHTTP(w, r)
	})

	ctx, cancel := context.WithCancel(app.WithPrincipal(t.Context(), rightsOf("shop")))
	var lookups sync.WaitGroup
	for range 20 {
		lookups.Go(func() { b.Resolve(ctx, u.host+"/slow/web:1", "app web.shop", app.PullCredentials{}) })
	}

	for range 8 {
		<-hanging
	}
	if _, err := b.resolveFor(t, "bank", image); err != nil || len(hanging) > 0 {
		t.Errorf("another project: got %v, with %d lookups over the limit", err, len(hanging))
	}

	cancel()
	lookups.Wait()
}

// Names are in the store, and so in the memory of every brain.
func TestNamesOfAProjectAreLimited(t *testing.T) {
	tier.Integration(t)
	b := newBrain(t, t.TempDir())
	child := `{"digest":"sha256:` + strings.Repeat("0", 64) + `"}`
	put := func(project string, n int) int {
		index := fmt.Sprintf(`{"schemaVersion":2,"manifests":[%s%s]}`, strings.Repeat(child+",", 45_000+n), child)
		req := httptest.NewRequestWithContext(asAdmin(t), "PUT", fmt.Sprintf("/v2/%s/web/manifests/v%d", project, n), strings.NewReader(index))
		caller, _ := json.Marshal(editorOf(project))
		req.Header.Set("X-Test-Caller", string(caller))
		req.Header.Set("Content-Type", "application/vnd.oci.image.index.v1+json")
		w := httptest.NewRecorder()
		b.ServeHTTP(w, req)
		return w.Code
	}

	n := 0
	for ; n < 6 && put("shop", n) == http.StatusCreated; n++ {
	}
	if n != 4 || put("shop", n) != http.StatusForbidden || put("shops", 0) != http.StatusCreated {
		t.Errorf("%d large manifests were stored, or the wrong project is refused", n)
	}
}
