package clustertest_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/images"
	"lattice/apply/plan"
	"lattice/apply/source"
	"lattice/test/clustertest"
)

const amd64, arm64 = "linux/amd64", "linux/arm64"

// pushFor pushes an image that greets with its platform, or an index if there are several. It returns the digest.
func pushFor(c *clustertest.Cluster, image string, platforms ...string) (string, error) {
	var index v1.ImageIndex = empty.Index
	var all interface {
		remote.Taggable
		Digest() (v1.Hash, error)
	}
	for _, platform := range platforms {
		p := v1.Platform{OS: "linux", Architecture: strings.TrimPrefix(platform, "linux/")}
		img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
			OS: p.OS, Architecture: p.Architecture, Config: v1.Config{Cmd: []string{"serve"}, Env: []string{"GREETING=" + platform}},
		})
		if err != nil {
			return "", err
		}

		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: &p}})
		all = index
		if len(platforms) == 1 {
			all = img
		}
	}

	base, via := c.RegistryEndpoint()
	to, err := name.ParseReference(base.Host + "/" + strings.TrimPrefix(image, app.ClusterImagePrefix))
	if err == nil {
		err = remote.Push(to, all, remote.WithTransport(via), remote.WithAuth(&authn.Basic{Username: "test", Password: c.Ready.Token}))
	}
	digest, _ := all.Digest()
	return digest.String(), err
}

// A mixedCluster has the images cluster/amd64, cluster/arm64 and cluster/both, and the amd64 cell pc.
type mixedCluster struct {
	*clustertest.Cluster
	t *testing.T
}

func newMixedCluster(t *testing.T) mixedCluster {
	c := mixedCluster{clustertest.New(t), t}
	c.ok(pushFor(c.Cluster, "cluster/amd64", amd64))
	c.ok(pushFor(c.Cluster, "cluster/arm64", arm64))
	c.ok(pushFor(c.Cluster, "cluster/both", amd64, arm64))
	c.AddCellOn(amd64, "pc", "--disk-mb", "20000")
	return c
}

func (c mixedCluster) ok(_ any, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func appOf(name, image string, instances int) app.App {
	return app.App{Name: name, Spec: app.Spec{Image: image, MemoryMB: 16}, Scale: app.Scale{Instances: instances}}
}

// wantOn waits until an app has an instance on each of the cells, which are in order, and no others.
func (c mixedCluster) wantOn(name string, cells ...string) {
	c.t.Helper()
	c.WaitRunning(name, len(cells))
	var got []string
	for _, in := range c.Status(name).Instances {
		got = append(got, in.Cell)
	}

	slices.Sort(got)
	if !slices.Equal(got, cells) {
		c.t.Fatalf("%s runs on %v, want %v", name, got, cells)
	}
}

// wantGreetings waits until an app has greeted with each of the platforms.
func (c mixedCluster) wantGreetings(name string, platforms ...string) {
	c.t.Helper()
	for _, p := range platforms {
		c.Wait(name+" runs the image for "+p, func() bool { _, body := c.Get(name, "/"); return strings.HasPrefix(body, p) })
	}
}

func TestAppsAndTasksGoWhereTheirImageRuns(t *testing.T) {
	clustertest.Virtual(t, testAppsAndTasksGoWhereTheirImageRuns)
}

func testAppsAndTasksGoWhereTheirImageRuns(t *testing.T) {
	c := newMixedCluster(t)
	ctx := t.Context()
	const why = "its image only runs on linux/arm64; 1 cell is linux/amd64"

	dry, err := c.DryRunCreate(ctx, appOf("arm", "cluster/arm64", 1))
	if err != nil || len(dry.Unplaceable) != 1 || dry.Unplaceable[0].Reason != why {
		t.Errorf("dry run: got %+v, %v", dry.Unplaceable, err)
	}
	if err := await.CheckRoom(dry); err == nil || !strings.Contains(err.Error(), "no suitable cell") {
		t.Errorf("dry run: got %v", err)
	}

	c.ok(c.CreateApp(ctx, appOf("arm", "cluster/arm64", 2)))
	c.Wait("arm says why it waits", func() bool {
		all := c.Status("arm").Instances
		return len(all) > 0 && all[0].Reason == why && all[0].Cause == app.CausePlatform
	})

	job := app.Task{Name: "job", App: appOf("job", "cluster/arm64", 1)}
	job.App.Command = []string{"exit", "0"}
	c.ok(c.CreateTask(ctx, job))
	c.Wait("job says why it waits", func() bool { job, _ = c.Task(ctx, "job"); return job.Reason == why })

	// An update to an image that runs nowhere stops nothing.
	c.ok(c.CreateApp(ctx, appOf("amd", "cluster/amd64", 1)))
	c.wantOn("amd", "pc")
	next := c.Status("amd").App
	next.Image = "cluster/arm64"
	if _, err := c.UpdateApp(ctx, next, app.RolloutOptions{Strategy: app.Recreate}, false); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("recreate: got %v", err)
	}
	c.ok(c.UpdateApp(ctx, next, app.RolloutOptions{}, false))
	c.Wait("the update says why it waits", func() bool { return strings.Contains(c.Status("amd").Instances[0].Reason, why) })
	if _, err := c.UpdateApp(ctx, c.Status("amd").App, app.RolloutOptions{Strategy: app.Recreate}, false); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("recreate while the update waits: got %v", err)
	}
	c.wantGreetings("amd", amd64)
	c.ok(c.Rollback(ctx, "amd", 0))

	c.AddCellOn(arm64, "pi")
	if got := c.Cell("pi").Platform; got != arm64 {
		t.Errorf("pi is %q", got)
	}
	c.wantOn("arm", "pi", "pi")
	c.Wait("job has run on pi", func() bool { job, _ = c.Task(ctx, "job"); return job.State == app.Completed && job.Cell() == "pi" })
	c.ok(c.Scale(ctx, "amd", 3))
	c.wantOn("amd", "pc", "pc", "pc")

	// The platforms survive an update that leaves the image alone.
	next = c.Status("amd").App
	next.Global = true
	next.Env = map[string]string{"A": "b"}
	c.ok(c.UpdateApp(ctx, next, app.RolloutOptions{}, false))
	c.wantOn("amd", "pc")

	c.ok(c.CreateApp(ctx, appOf("both", "cluster/both", 2)))
	c.wantOn("both", "pc", "pi")
	c.wantGreetings("both", amd64, arm64)
}

// A noteLog records notes and warnings.
type noteLog struct {
	apply.Silent
	text string
}

func (l *noteLog) Info(format string, args ...any) { l.text += fmt.Sprintf(format+"\n", args...) }
func (l *noteLog) Warn(format string, args ...any) { l.Info(format, args...) }

func TestComposePlatform(t *testing.T) { clustertest.Virtual(t, testComposePlatform) }

func testComposePlatform(t *testing.T) {
	c := newMixedCluster(t)
	dir := t.TempDir()
	log := &noteLog{}
	const file = "name: shop\nservices:\n  web: {image: cluster/both, platform: linux/arm64/v8, scale: 2, expose: [8080]}\n"
	c.ok(nil, os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(file), 0o600))
	up := func() {
		t.Helper()
		c.ok(composeUp(t.Context(), &apply.Env{Brain: c.Client, Progress: log}, source.Source{Dir: dir, Host: "brain"}, plan.Options{}))
	}

	wantOn := func(cell string) {
		t.Helper()
		c.Wait("web runs on "+cell, func() bool {
			all := c.Status("web.shop").Instances
			return len(all) == 2 && all[0].Cell == cell && all[1].Cell == cell
		})
	}

	up()
	wantOn("pc")
	if !strings.Contains(log.text, "no cell is linux/arm64") {
		t.Errorf("got the notes %q", log.text)
	}

	c.AddCellOn(arm64, "pi")
	up()
	wantOn("pi")
}

func TestBuildsInAMixedCluster(t *testing.T) { clustertest.Virtual(t, testBuildsInAMixedCluster) }

func testBuildsInAMixedCluster(t *testing.T) {
	c := newMixedCluster(t)
	ctx := t.Context()
	c.AddCellOn(arm64, "pi", "--disk-mb", "20000", "--memory-mb", "2048")

	c.Program(app.HelperProgram, func(p *clustertest.Process) int {
		b, err := p.ReceiveBuild()
		made := app.BuildResult{Image: b.Image}
		if err == nil && b.Args["FAIL"] != "" && strings.HasPrefix(p.Platform, b.Args["FAIL"]) {
			err = errors.New("it doesn't compile")
		}
		if err == nil {
			made.Digest, err = pushFor(c.Cluster, b.Image, p.Platform)
		}
		if err != nil {
			made = app.BuildResult{Error: err.Error()}
		}

		result, _ := json.Marshal(made)
		p.WriteFile(app.BuildResultFile, result)
		return min(1, len(made.Error))
	})

	for _, tt := range []struct {
		name, builder, failOn string
		memoryMB              int
		only                  []string
		want                  []string // platforms of the image; nil if the build fails
		says                  string
	}{
		{name: "all", builder: "both", want: []string{amd64, arm64}},
		{name: "named", builder: "both", only: []string{"arm64"}, want: []string{arm64}},
		{name: "one-fails", builder: "both", failOn: arm64, want: []string{amd64}, says: "won't run on linux/arm64 cells"},
		{name: "all-fail", builder: "both", failOn: "linux", says: "it doesn't compile"},
		{name: "named-fails", builder: "both", failOn: arm64, only: []string{amd64, arm64}, says: "it doesn't compile"},
		{name: "builder", builder: "amd64", want: []string{amd64}, says: "its image only runs on linux/amd64"},
		{name: "too-large", builder: "both", memoryMB: 3000, want: []string{amd64}, says: "has room for the build"},
		{name: "no-cell", builder: "both", only: []string{"riscv64"}, says: `no cell of the platform "linux/riscv64"`},
	} {
		log := &noteLog{}
		image := app.ClusterImagePrefix + tt.name
		r := app.BuildRequest{
			Build:    app.Build{Image: image, Builder: app.ClusterImagePrefix + tt.builder, Args: map[string]string{"FAIL": tt.failOn}},
			MemoryMB: tt.memoryMB,
		}
		made, err := images.Build(ctx, &apply.Env{Brain: c.Client, Progress: log}, r, t.TempDir(), images.BuildTarget{Platforms: tt.only})
		if said := fmt.Sprint(log.text, err); (err != nil) != (tt.want == nil) || !strings.Contains(said, tt.says) {
			t.Fatalf("%s: got %q, want %q in it", tt.name, said, tt.says)
		}

		a, createErr := c.CreateApp(ctx, appOf(tt.name, image, 0)) // a failed build leaves no image of that name
		if (createErr == nil) != (err == nil) || (err == nil && (a.Digest != made.Digest || !slices.Equal(a.ImagePlatforms, tt.want))) {
			t.Errorf("%s: built %+v, and the app has %s for %v: %v", tt.name, made, a.Digest, a.ImagePlatforms, createErr)
		}
	}

	c.ok(c.Scale(ctx, "all", 2))
	c.wantOn("all", "pc", "pi")
	c.wantGreetings("all", amd64, arm64)
}
