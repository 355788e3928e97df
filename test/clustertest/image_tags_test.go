package clustertest_test

import (
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	memory "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/control"
	"lattice/apply/execute"
	"lattice/apply/images"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
)

// An upstream is another registry.
type upstream struct {
	host     string
	requests atomic.Int64
}

func newUpstream(t *testing.T) *upstream {
	u := &upstream{}
	inner := memory.New(memory.Logger(slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)))
	srv := clustertest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u.requests.Add(1)
		inner.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)
	u.host = strings.TrimPrefix(srv.URL, "http://")
	return u
}

// release points the tag db:1 at a version, and returns its digest.
func (u *upstream) release(t *testing.T, version string) string {
	img := must(mutate.Config(empty.Image, v1.Config{Cmd: []string{"serve"}, Env: []string{"GREETING=" + version}}))(t)
	must(0, remote.Write(must(name.ParseReference(u.host+"/db:1"))(t), img, remote.WithTransport(clustertest.HTTPClient(t).Transport)))(t)
	return must(img.Digest())(t).String()
}

// A service from before projects had tags keeps its version through down and up, and no registry is asked for it.
func TestComposeKeepsItsImages(t *testing.T) { clustertest.Virtual(t, testComposeKeepsItsImages) }

func testComposeKeepsItsImages(t *testing.T) {
	c := clustertest.New(t)
	u := newUpstream(t)
	dir := t.TempDir()
	ctx := t.Context()
	c.AddCell("a")
	first := u.release(t, "1")
	old := must(c.CreateApp(ctx, app.App{Name: "db.shop", Spec: app.Spec{Image: u.host + "/db:1"}, Scale: app.Scale{Instances: 1}}))(t)
	old.AppliedFrom = "brain:" + dir // afterwards, or the project would get a tag
	must(c.UpdateApp(ctx, old, app.RolloutOptions{}, false))(t)
	c.WaitRunning("db.shop", 1)
	second := u.release(t, "2")
	migrateFrom(t, c, 2)

	must(0, os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte("name: shop\nservices: {db: {image: '"+u.host+"/db:1'}}"), 0o600))(t)
	e := &apply.Env{Brain: c.Client, Progress: apply.Silent{}}
	src := source.Source{Dir: dir, Host: "brain"}
	up := func(when, want string) {
		t.Helper()
		before := u.requests.Load()
		must(composeUp(ctx, e, src, plan.Options{}))(t)
		if got := c.Status("db.shop").App.Digest; got != want || u.requests.Load() != before {
			t.Fatalf("%s: got %s after %d requests, want %s", when, got, u.requests.Load()-before, want)
		}
	}

	must(control.Remove(ctx, e, []string{"db.shop"}, control.RemoveOptions{}))(t)
	must(c.PruneImages(ctx, api.PruneRequest{}))(t)
	up("after down and the cleaner", first)
	up("without a change", first)

	must(0, images.PullServices(ctx, e, must(source.OpenFiles(ctx, src))(t), images.PullOptions{}))(t)
	changed := c.Status("db.shop").App
	changed.Env = map[string]string{"A": "b"}
	if got := must(c.UpdateApp(ctx, changed, app.RolloutOptions{}, false))(t); got.Digest != first {
		t.Errorf("an update of a variable has changed the image to %s", got.Digest)
	}
	up("after a pull", second)

	third := u.release(t, "3")
	must(c.UpdateApp(ctx, c.Status("db.shop").App, app.RolloutOptions{}, true))(t)
	up("after update --pull", third)
}

func TestMovedTagInTheCluster(t *testing.T) { clustertest.Virtual(t, testMovedTagInTheCluster) }

func testMovedTagInTheCluster(t *testing.T) {
	c := clustertest.New(t)
	dir := t.TempDir()
	ctx := t.Context()
	c.AddCellOn(amd64, "a")
	must(0, os.WriteFile(filepath.Join(dir, "web.yaml"), []byte("name: web\nimage: cluster/web"), 0o600))(t)
	e := &apply.Env{Brain: c.Client, Progress: apply.Silent{}}
	src := source.Source{Dir: dir, Paths: []string{"web.yaml"}}

	applies := func(digest string, action plan.Action) {
		t.Helper()
		d := must(prepare.Files(ctx, e, must(source.Load(ctx, src))(t), plan.Options{}))(t)
		must(execute.New(e).Run(ctx, d))(t)
		if got := c.Status("web").App.Digest; got != digest || d.Steps[0].Action != action {
			t.Fatalf("got %s and %s, want %s and %s", d.Steps[0].Action, got, action, digest)
		}
	}

	first := must(pushFor(c, "cluster/web", amd64))(t)
	applies(first, plan.Create)
	job := app.Task{App: app.App{Spec: app.Spec{Image: "cluster/web"}}}
	must(c.CreateSchedule(ctx, app.Schedule{Name: "job", Cron: "@yearly", Task: job}))(t)
	if must(c.Schedule(ctx, "job"))(t).NewerImage {
		t.Error("a schedule has a newer image at once")
	}

	second := must(pushFor(c, "cluster/web", amd64, arm64))(t)
	if !must(c.Schedules(ctx))(t)[0].NewerImage {
		t.Error("a schedule doesn't say that its tag has moved")
	}

	applies(second, plan.Update)
	applies(second, plan.Keep)

	chosen := c.Status("web").App
	chosen.Digest = first
	if got := must(c.UpdateApp(ctx, chosen, app.RolloutOptions{}, false))(t); got.Digest != second {
		t.Error("an update can choose a digest that isn't the tag's")
	}
}

func TestTagsStayInTheirProject(t *testing.T) { clustertest.Virtual(t, testTagsStayInTheirProject) }

func testTagsStayInTheirProject(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	ann := c.ClientWithToken(must(c.AddUser(ctx, api.UserRequest{Name: "ann", Role: "editor", Projects: []string{"shop"}}))(t).Token)
	theirs := api.TagName{Project: "bank", Name: "postgres"}
	_, listErr := ann.ImageTags(ctx, "bank")
	_, pullErr := ann.PullImage(ctx, api.PullRequest{TagName: theirs})
	_, clusterErr := ann.PullImage(ctx, api.PullRequest{TagName: api.TagName{Project: "shop", Name: "cluster/test"}})

	for i, err := range []error{
		listErr, pullErr, clusterErr, ann.PushImage(ctx, theirs), ann.UntagImage(ctx, theirs), ann.TagImage(ctx, api.TagRequest{TagName: theirs}),
	} {
		if !errors.Is(err, api.ErrForbidden) {
			t.Errorf("request %d: got %v", i, err)
		}
	}
}
