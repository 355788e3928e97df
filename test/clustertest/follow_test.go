package clustertest_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/control"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// A following is a cluster, and Debian's docker-registry behind a proxy that records requests. For the repository private, the
// proxy wants a login.
type following struct {
	*clustertest.Cluster
	t            *testing.T
	direct, host string // of the registry and of the proxy

	mu       sync.Mutex
	requests []string // METHOD PATH
	busy     bool     // the proxy answers 429
}

func newFollowing(t *testing.T, c *clustertest.Cluster) *following {
	f := &following{Cluster: c, t: t, direct: fmt.Sprint("127.0.0.1:", clustertest.Port(t))}
	dir := t.TempDir()
	config := filepath.Join(dir, "config.yml")
	must(0, os.WriteFile(config, fmt.Appendf(nil, "version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: '%s'}\n",
		dir, f.direct), 0o600))(t)
	cmd := exec.Command("docker-registry", "serve", config)
	must(0, cmd.Start())(t)
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	c.Wait("the registry answers", func() bool {
		resp, err := http.Get("http://" + f.direct + "/v2/")
		return err == nil && resp.Body.Close() == nil
	})

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: f.direct})
	srv := clustertest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		f.requests = append(f.requests, r.Method+" "+r.URL.Path)
		busy := f.busy
		f.mu.Unlock()

		switch _, password, _ := r.BasicAuth(); {
		case busy:
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(http.StatusTooManyRequests)
		case strings.HasPrefix(r.URL.Path, "/v2/private/") && password != "sesame":
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		default:
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(srv.Close)
	f.host = strings.TrimPrefix(srv.URL, "http://")
	return f
}

// release pushes an index whose image greets with a text, or crashes if that begins with "broken". It returns the index's digest.
func (f *following) release(tag, greeting string) string {
	config := v1.Config{Cmd: []string{"serve"}, Env: []string{"GREETING=" + greeting}}
	if strings.HasPrefix(greeting, "broken") {
		config.Cmd = []string{"exit", "1"}
	}
	index := mutate.AppendManifests(empty.Index, mutate.IndexAddendum{
		Add: must(mutate.Config(empty.Image, config))(f.t), Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: "amd64"}},
	})
	must(0, remote.WriteIndex(must(name.ParseReference(f.direct+"/"+tag))(f.t), index))(f.t)
	return must(index.Digest())(f.t).String()
}

// create differs from Create in that it keeps the image and its command.
func (f *following) create(name string, instances int, spec app.Spec) {
	must(f.CreateApp(f.t.Context(), app.App{Name: name, Spec: spec, Scale: app.Scale{Instances: instances}}))(f.t)
}

// count returns how many requests have contained a text.
func (f *following) count(text string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(f.requests), func(r string) bool { return !strings.Contains(r, text) }))
}

// follow sets what an app follows, which also checks it at once.
func (f *following) follow(as *client.Client, name string, settings app.Follow) (err error) {
	f.Wait(name+" takes the update", func() bool {
		a := f.Status(name).App
		a.Follow = settings
		_, err = as.UpdateApp(f.t.Context(), a, app.RolloutOptions{}, false)
		return err == nil || errors.Is(err, api.ErrForbidden) // not a conflict with an automatic update, or a failover
	})
	return err
}

func (f *following) mustFollow(name string, settings app.Follow) {
	must(0, f.follow(f.Client, name, settings))(f.t)
}

func (f *following) waitFor(name, what string, condition func(app.App) bool) app.App {
	f.t.Helper()
	f.Wait(name+" "+what, func() bool { return condition(f.Status(name).App) })
	return f.Status(name).App
}

func (f *following) waitRuns(name, digest string) app.App {
	f.t.Helper()
	return f.waitFor(name, "runs "+digest, func(a app.App) bool {
		return a.Digest == digest && (a.Rollout == nil || a.Rollout.Ended()) && a.Following.Updating == 0
	})
}

func (f *following) waitError(name, text string) {
	f.t.Helper()
	f.waitFor(name, "fails with "+text, func(a app.App) bool { return strings.Contains(a.Following.Error, text) })
}

// expectNoUpdate makes sure that a complete check leaves an app at its revision. The check is over when it has cleared an error.
func (f *following) expectNoUpdate(name string, settings app.Follow) {
	f.t.Helper()
	before := f.Status(name).App.Revision
	f.mustFollow(name, app.Follow{Tags: "99.x"})
	f.waitError(name, "check the pattern")
	f.mustFollow(name, settings)
	if a := f.waitFor(name, "is checked", func(a app.App) bool { return a.Following.Error == "" }); a.Revision != before {
		f.t.Fatalf("%s went from revision %d to %d", name, before, a.Revision)
	}
}

var ownTag = app.Follow{Tags: app.FollowTag}

func TestFollowRemembersRollbacksAcrossAFailover(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	f := newFollowing(t, clustertest.NewThree(t))
	ctx := t.Context()
	f.AddCell("a")
	f.release("web:stable", "one")
	f.create("web", 1, app.Spec{Image: f.host + "/web:stable"})
	f.WaitRunning("web", 1)
	f.expectNoUpdate("web", ownTag)
	if n := f.count("GET /v2/web/manifests/stable"); n != 1 {
		t.Errorf("%d GET requests for the tag, want only the one that created the app", n)
	}

	second := f.release("web:stable", "two")
	f.mustFollow("web", ownTag)
	f.waitRuns("web", second)
	if r := must(f.Revisions(ctx, "web"))(t)[0]; r.Cause != "follow" {
		t.Errorf("the revision's cause is %s", r.Cause)
	}

	broken := f.release("web:stable", "broken")
	f.mustFollow("web", ownTag)
	f.waitFor("web", "is rolled back", func(a app.App) bool { _, is := a.Following.RolledBackAt(broken); return is && a.Digest == second })
	f.Leader().Stop()
	f.Leader()
	f.expectNoUpdate("web", ownTag)

	f.mustFollow("web", app.Follow{Tags: app.FollowTag, Interval: app.Duration(app.MinFollowInterval)})
	f.waitRuns("web", f.release("web:stable", "three"))
	must(f.Rollback(ctx, "web", 0))(t)
	f.waitRuns("web", second)
	f.expectNoUpdate("web", ownTag)
}

func TestFollow(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	c.AddCell("a", "--allow-privileged")
	for _, check := range []func(*following){
		followPattern, followOnlyWhatIsNewer, followHolds, followRights, followRateLimit, followInCompose, followOwnRegistry,
	} {
		check(newFollowing(t, c))
	}
}

// applies deploys a file, and returns what it did with the first app.
func (f *following) applies(dir, file, text string) plan.Action {
	f.t.Helper()
	ctx := f.t.Context()
	e := &apply.Env{Brain: f.Client, Progress: apply.Silent{}}
	must(0, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))(f.t)
	d := must(prepare.Files(ctx, e, must(source.Load(ctx, source.Source{Dir: dir, Paths: []string{file}, Host: "laptop"}))(f.t),
		plan.Options{}))(f.t)
	must(execute.New(e).Run(ctx, d))(f.t)
	return d.Steps[0].Action
}

func followPattern(f *following) {
	dir := f.t.TempDir()
	file := "name: site\nimage: " + f.host + "/site:1.9.0\n"
	f.release("site:1.9.0", "old")
	newest := f.release("site:1.10.0", "new")
	for _, tag := range []string{"1.9.1", "1.11.0-rc1", "2.0.0", "latest"} {
		f.release("site:"+tag, tag)
	}

	f.applies(dir, "site.yaml", file)
	f.mustFollow("site", app.Follow{Tags: "1.x"})
	if a := f.waitRuns("site", newest); a.Image != f.host+"/site:1.10.0" {
		f.t.Errorf("it runs %s", a.Image)
	}
	if got := f.applies(dir, "site.yaml", file); got != plan.Keep {
		f.t.Errorf("the unchanged file: %s", got)
	}

	f.applies(dir, "site.yaml", file+"follow: 1.x\n")
	exported := "name: site\nimage: " + f.host + "/site:1.10.0\ndigest: sha256:" + strings.Repeat("0", 64) + "\nfollow: 1.x\n"
	if got := f.applies(dir, "site.yaml", exported); got != plan.Keep {
		f.t.Errorf("a file with an earlier digest: %s", got)
	}
	if got := f.applies(dir, "site.yaml", file+"follow: 1.x\n"); got != plan.Keep || f.Status("site").App.Digest != newest {
		f.t.Errorf("the file with the pattern: %s", got)
	}

	older := f.Status("site").App
	older.Image = f.host + "/site:1.9.1"
	f.waitRuns("site", must(f.UpdateApp(f.t.Context(), older, app.RolloutOptions{}, false))(f.t).Digest)
	f.expectNoUpdate("site", older.Follow.Settings())
	f.applies(dir, "site.yaml", file+"follow: 1.x\n")
	if a := f.Status("site").App; a.Image != older.Image {
		f.t.Errorf("it runs %s, although the user has gone back to %s", a.Image, older.Image)
	}

	f.applies(dir, "site.yaml", "name: site\nimage: "+f.host+"/site:1.10.0\n")
	if got := f.Status("site").App.Follow; got.IsOn() {
		f.t.Errorf("it still follows %s", got)
	}
}

func followHolds(f *following) {
	first := f.release("vpn:1", "one")
	f.create("vpn", 1, app.Spec{Image: f.host + "/vpn:1", Privileged: true})
	second := f.release("vpn:1", "two")
	now := time.Now().UTC()
	later := now.Add(2*time.Hour).Format("15:04") + "-" + now.Add(3*time.Hour).Format("15:04")

	for _, tt := range []struct {
		app.Follow
		held  string
		alert bool
	}{
		{app.Follow{Tags: "tag"}, "privileged", true},
		{app.Follow{Tags: "tag", Notify: true}, "", true},
		{app.Follow{Tags: "tag", HostAccess: true, Window: later}, "window", false},
	} {
		f.mustFollow("vpn", tt.Follow)
		a := f.waitFor("vpn", "is held by "+tt.held, func(a app.App) bool {
			s := a.Following
			return s.Available.Digest == second && strings.Contains(s.Held, tt.held) && (s.Held == "") == (tt.held == "")
		})
		if _, _, alert := a.NewVersion(); a.Digest != first || alert != tt.alert {
			f.t.Fatalf("%s: it runs %s, and the alert is %v", tt.Follow, a.Digest, alert)
		}
	}

	f.mustFollow("vpn", app.Follow{Tags: "tag", HostAccess: true})
	if a := f.waitRuns("vpn", second); a.Following.Available.Digest != "" {
		f.t.Errorf("%s is still available", a.Following.Available)
	}
}

func followRights(f *following) {
	t := f.t
	ctx := f.t.Context()
	addAnn := func() *client.Client {
		return f.ClientWithToken(must(f.AddUser(ctx, api.UserRequest{Name: "ann", Role: "editor", Projects: []string{"lab"}}))(t).Token)
	}
	ann := addAnn()
	first := f.release("private:1", "one")
	login := app.WithPullCredentials(ctx, app.PullCredentials{Username: "me", Password: "sesame"})
	must(f.CreateApp(login, app.App{Name: "tool.lab", Spec: app.Spec{Image: f.host + "/private:1"}, Scale: app.Scale{Instances: 1}}))(t)
	f.WaitRunning("tool.lab", 1)
	if err := f.follow(ann, "tool.lab", app.Follow{Tags: "tag", HostAccess: true}); !errors.Is(err, api.ErrForbidden) {
		t.Errorf("an editor grants host access: %v", err)
	}

	before := f.count("/")
	must(0, f.follow(ann, "tool.lab", app.Follow{Tags: "tag", By: "admin"}))(t)
	f.waitError("tool.lab", "ltc registry add") // it's on the brain's loopback address
	if n := f.count("/") - before; n > 0 {
		t.Errorf("%d requests against the rules of the project", n)
	}

	must(0, f.RemoveUser(ctx, "ann"))(t)
	ann = addAnn()
	must(0, f.PutRegistry(ctx, app.Registry{Host: f.host, PlainHTTP: true}, false))(t)
	second := f.release("private:1", "two")
	f.waitError("tool.lab", "take it over")
	if got := f.Status("tool.lab").App.Digest; got != first {
		t.Errorf("a removed user has updated it to %s", got)
	}
	must(0, f.follow(ann, "tool.lab", ownTag))(t)
	f.waitRuns("tool.lab", second)
}

func followRateLimit(f *following) {
	t := f.t
	ctx := f.t.Context()
	names := []string{"a.busy", "b.busy", "c.busy"}
	f.release("job:1", "one")
	for _, name := range names {
		f.create(name, 0, app.Spec{Image: f.host + "/job:1"})
	}

	f.create("d.other", 0, app.Spec{Image: f.host + "/job:1"})
	second := f.release("job:1", "two")
	ofCreation := f.count("HEAD")
	must(f.SetProjectFollow(ctx, "busy", ownTag))(t)
	for _, name := range names {
		f.waitFor(name, "waits for its start", func(a app.App) bool { return a.Following.Available.Digest == second })
	}

	if n := f.count("HEAD") - ofCreation; n != 1 {
		t.Errorf("%d HEAD requests for three apps with one image", n)
	}

	f.mu.Lock()
	f.busy = true
	f.requests = nil
	f.mu.Unlock()

	must(f.SetProjectFollow(ctx, "busy", ownTag))(t)
	f.waitError("c.busy", "isn't asked again before")
	f.mustFollow("d.other", app.Follow{Tags: "1.x"})
	f.waitError("d.other", "too many requests")
	if n := f.count("/"); n != 1 {
		t.Errorf("%d requests, although the first got 429", n)
	}

	must(f.SetProjectFollow(ctx, "busy", app.Follow{}))(t)
	f.waitFor("a.busy", "has no status left", func(a app.App) bool { return a.Following.Error == "" && !a.Follows().IsOn() })
}

func followInCompose(f *following) {
	t := f.t
	ctx := f.t.Context()
	dir := f.t.TempDir()

	file := strings.ReplaceAll(`name: shop
x-lattice: {follow: true}
services:
  db: {image: HOST/db:1.0, x-lattice: {follow: 1.x}}
  web: {image: HOST/web:1, depends_on: {db: {condition: service_started, restart: true}}}
`, "HOST", f.host)

	f.release("db:1.0", "one")
	f.release("web:1", "one")
	f.applies(dir, "compose.yaml", file)
	f.Wait("web runs", func() bool { return f.Status("web.shop").RunningCount() == 1 })
	process := f.Status("web.shop").Instances[0].GUID
	db := f.release("db:1.1", "two")
	f.mustFollow("db.shop", app.Follow{Tags: "1.x"})
	f.waitRuns("db.shop", db)
	f.Wait("web restarts with db", func() bool {
		s := f.Status("web.shop")
		return s.RunningCount() == 1 && s.Instances[0].GUID != process
	})

	again := app.Follow{Tags: "tag"}
	web := f.release("web:1", "two")
	f.mustFollow("web.shop", again)
	f.waitRuns("web.shop", web)
	f.release("web:1", "broken")
	f.mustFollow("web.shop", again)
	f.waitFor("web.shop", "is rolled back", func(a app.App) bool { return len(a.Following.Rejected) == 1 })
	f.Wait("the project's tag is back", func() bool { return must(f.ImageTags(ctx, "shop", f.host+"/web:1"))(t)[0].Digest == web })

	for _, when := range []string{"the unchanged file", "down and up"} {
		f.applies(dir, "compose.yaml", file)
		if when == "down and up" { // the new app tries the broken version once more
			f.mustFollow("web.shop", again)
			f.waitFor("web.shop", "is rolled back again", func(a app.App) bool { return len(a.Following.Rejected) == 1 })
		}
		if a, b := f.Status("db.shop").App, f.Status("web.shop").App; a.Digest != db || b.Digest != web || b.Revision > 2 {
			t.Errorf("after %s: db runs %s, and web is at revision %d with %s", when, a.PinnedImage(), b.Revision, b.Digest)
		}
		must(control.Remove(ctx, &apply.Env{Brain: f.Client, Progress: apply.Silent{}}, []string{"web.shop", "db.shop"},
			control.RemoveOptions{}))(t)
	}
}

func followOwnRegistry(f *following) {
	must(pushFor(f.Cluster, "cluster/own:1.0", amd64))(f.t)
	f.create("own", 1, app.Spec{Image: "cluster/own:1.0"})
	second := must(pushFor(f.Cluster, "cluster/own:1.1", amd64, arm64))(f.t)
	f.mustFollow("own", app.Follow{Tags: "1.x"})
	f.waitRuns("own", second)
}
