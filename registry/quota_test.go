package registry_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/opencontainers/go-digest"

	"lattice/app"
	"lattice/registry"
)

// callerTransport sends requests as a caller.
type callerTransport struct{ who registry.Caller }

func (c callerTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	caller, _ := json.Marshal(c.who)
	req = req.Clone(req.Context())
	req.Header.Set("X-Test-Caller", string(caller))
	return http.DefaultTransport.RoundTrip(req)
}

func (b *testBrain) pushAs(t *testing.T, who registry.Caller, image string, img v1.Image) error {
	to, err := name.ParseReference(b.host + "/" + image)
	must(t, err)
	return remote.Write(to, img, remote.WithTransport(callerTransport{who}))
}

func (b *testBrain) wantUsage(t *testing.T, project string, mb int) {
	t.Helper()
	all := []app.Project{{Name: project}}
	b.AddUsage(all)
	if got := all[0].Usage.ImageMB; got != mb {
		t.Errorf("%s uses %d MiB, want %d", project, got, mb)
	}
}

func (b *testBrain) pruneProject(t *testing.T, project string, rule registry.PruneOptions) {
	t.Helper()
	_, err := b.PruneProject(t.Context(), project, rule)
	must(t, err)
}

func TestPushesCountTowardsTheQuota(t *testing.T) {
	for _, tt := range []struct {
		name, repo string
		who        registry.Caller
	}{
		{"push", "shop/web", editorOf("shop")},
		{"build", "shop/web", buildOf("shop")},
		{"files", app.FilesRepo, editorOf("shop")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := newBrain(t, t.TempDir())
			b.quotas.Store("shop", 2)
			first, firstDigest := randomImage(t, 1, 1)
			second, secondDigest := randomImage(t, 1, 1)
			must(t, b.pushAs(t, editorOf("bank"), "bank/web@"+firstDigest, first))
			must(t, b.pushAs(t, tt.who, tt.repo+"@"+firstDigest, first))
			b.wantUsage(t, "shop", 2)

			err := b.pushAs(t, tt.who, tt.repo+"@"+secondDigest, second)
			if !strings.Contains(fmt.Sprint(err), "ltc image prune --project shop") {
				t.Fatalf("beyond the quota: %v", err)
			}

			b.pruneProject(t, "shop", registry.PruneOptions{})
			must(t, b.pushAs(t, tt.who, tt.repo+"@"+secondDigest, second))
			b.wantImage(t, "cluster/bank/web@"+firstDigest, firstDigest)
		})
	}
}

func TestProjectPruneKeepsWhatIsNeeded(t *testing.T) {
	b := newBrain(t, t.TempDir())
	tagged := b.pushNew(t, "shop/web:1")
	used := b.pushNew(t, "shop/web:2")
	common := b.pushNew(t, "shop:1")
	b.inUse[registry.ImageKey("cluster/shop/web", used)] = []string{"web.bank"}

	b.pruneProject(t, "shop", registry.PruneOptions{})
	b.pruneProject(t, "shop", registry.PruneOptions{IncludePushed: true, DryRun: true})
	b.pruneProject(t, "empty", registry.PruneOptions{IncludePushed: true})
	b.wantImage(t, "cluster/shop/web:1", tagged)

	b.pruneProject(t, "shop", registry.PruneOptions{IncludePushed: true})
	b.wantImage(t, "cluster/shop/web:2", used)
	b.wantImage(t, "cluster/shop:1", common)
	if all, err := b.List(t.Context()); err != nil || len(all) != 2 {
		t.Errorf("got %+v, %v", all, err)
	}
}

func TestUploadsShareTheQuota(t *testing.T) {
	b := newBrain(t, t.TempDir())
	b.quotas.Store("shop", 1)
	content := strings.Repeat("x", 600<<10)
	first := b.stall(t, http.MethodPatch, b.startUpload(t))
	second := b.stall(t, http.MethodPatch, b.startUpload(t))
	if one, two := first(content), second(content); one != http.StatusAccepted || two != http.StatusForbidden {
		t.Errorf("two at once: %d and %d", one, two)
	}

	b.pruneProject(t, "shop", registry.PruneOptions{})
	one := b.upload(t, b.startUpload(t), content)
	two := b.upload(t, b.startUpload(t), content+"y")
	if one != http.StatusCreated || two != http.StatusForbidden {
		t.Errorf("two without a manifest: %d and %d", one, two)
	}

	b.quotas.Store("bank", 0)
	mount := "/v2/bank/web/blobs/uploads/?from=shop/web&mount=" + digest.FromString(content).String()
	if got := b.send(t, http.MethodPost, mount, nil).Code; got != http.StatusForbidden {
		t.Errorf("a mount: %d", got)
	}
}

func TestPullsCountTowardsTheQuota(t *testing.T) {
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	resolve := func(project, image string) error {
		_, err := b.resolveFor(t, project, image)
		return err
	}
	first, img, _ := u.push(t, "first", 1<<20, 1)
	second, child, _ := u.push(t, "second", 1<<20, 1)
	to, err := name.ParseReference(second)
	must(t, err, remote.WriteIndex(to, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: child})))

	b.quotas.Store("shop", 2)
	must(t, resolve("shop", first), resolve("bank", first))
	if err := resolve("shop", second); !errors.Is(err, app.ErrQuota) {
		t.Fatalf("beyond the quota: %v", err)
	}

	b.quotas.Store("shop", 0) // what it has keeps working
	key := registry.ImageKey(first, digestOf(t, img))
	b.inUse[key] = []string{"web.bank", "web.shop"}
	b.pruneProject(t, "shop", registry.PruneOptions{})
	must(t, resolve("shop", first), b.pull(t.Context(), first))
	b.wantUsage(t, "shop", 2)

	b.inUse[key] = []string{"web.bank"}
	b.pruneProject(t, "shop", registry.PruneOptions{})
	b.wantUsage(t, "shop", 0)
	b.wantUsage(t, "bank", 2)
}

func TestLayerCantBeLargerThanDeclared(t *testing.T) {
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	image, img, _ := u.push(t, "web", 1<<20, 1)
	m, err := img.Manifest()
	must(t, err)
	m.Layers[0].Size = 1
	u.setHandler(func(w http.ResponseWriter, req *http.Request, next http.Handler) {
		if !strings.Contains(req.URL.Path, "/manifests/") {
			next.ServeHTTP(w, req)
			return
		}
		w.Header().Set("Content-Type", string(m.MediaType))
		_ = json.NewEncoder(w).Encode(m)
	})

	_, err = b.Pull(asAdmin(t), "shop", image, registry.PullOptions{Platforms: []string{"linux/amd64"}})
	if !strings.Contains(fmt.Sprint(err), "larger than its manifest says") {
		t.Errorf("got %v", err)
	}
}

func TestDeletedImagesLeaveTheDisk(t *testing.T) {
	b := newBrain(t, t.TempDir())
	b.quotas.Store("shop", 2)
	img, dgst := randomImage(t, 1, 1)
	m, err := img.Manifest()
	must(t, err, b.pushAs(t, editorOf("shop"), "shop/web@"+dgst, img))

	b.send(t, http.MethodDelete, "/v2/shop/web/manifests/"+dgst, nil)
	if got := b.send(t, http.MethodGet, "/v2/shop/web/blobs/"+m.Layers[0].Digest.String(), nil).Code; got != http.StatusNotFound {
		t.Errorf("the layer of a deleted image: %d", got)
	}
}

// A sweep deletes the directory of an idle upload, but its request can go on writing to the file.
func TestOpenUploadCountsWithoutItsDirectory(t *testing.T) {
	dir := t.TempDir()
	b := newBrain(t, dir)
	b.quotas.Store("shop", 1)
	url := b.startUpload(t)

	body, sender := io.Pipe()
	defer body.Close()

	go func() {
		defer sender.Close()
		io.WriteString(sender, "x")
		filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error {
			if filepath.Base(path) == "_uploads" {
				return os.RemoveAll(path)
			}
			return nil
		})
		io.WriteString(sender, strings.Repeat("x", 3<<20))
	}()

	if got := b.send(t, http.MethodPatch, url, body).Code; got != http.StatusForbidden {
		t.Errorf("beyond the quota: %d", got)
	}
}

func TestFilesCountForTheProjectThatUsesThem(t *testing.T) {
	b := newBrain(t, t.TempDir())
	b.quotas.Store("shop", 2)
	admin := registry.Caller{Principal: app.AdminToken()}
	first, firstDigest := randomImage(t, 1, 1)
	second, secondDigest := randomImage(t, 1, 1)
	must(t, b.pushAs(t, admin, app.FilesRepo+"@"+firstDigest, first), b.pushAs(t, admin, app.FilesRepo+"@"+secondDigest, second))

	must(t, b.CountFiles(asAdmin(t), "shop", firstDigest))
	if err := b.CountFiles(asAdmin(t), "shop", secondDigest); !errors.Is(err, app.ErrQuota) {
		t.Errorf("beyond the quota: %v", err)
	}

	b.quotas.Store("shop", 0) // what it has keeps working
	must(t, b.CountFiles(asAdmin(t), "shop", firstDigest))
	b.pruneProject(t, "shop", registry.PruneOptions{})
	b.wantUsage(t, "shop", 0)
}
