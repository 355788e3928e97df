package clustertest_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
	"lattice/test/tier"
)

// releaseBuilt pushes an index whose images for amd64 and arm64 were built in the given years, and returns its digest.
func (f *following) releaseBuilt(tag string, amd64Year, arm64Year int) string {
	var index v1.ImageIndex = empty.Index
	for arch, year := range map[string]int{"amd64": amd64Year, "arm64": arm64Year} {
		image := must(mutate.Config(empty.Image, v1.Config{Cmd: []string{"serve"}}))(f.t)
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add:        must(mutate.CreatedAt(image, v1.Time{Time: time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)}))(f.t),
			Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
		})
	}

	must(0, remote.WriteIndex(must(name.ParseReference(f.direct+"/"+tag))(f.t), index))(f.t)
	return must(index.Digest())(f.t).String()
}

func followOnlyWhatIsNewer(f *following) {
	anyVersion := app.Follow{Tags: "x"}
	f.releaseBuilt("media:5.1-ls9", 2022, 2022)
	f.create("media", 1, app.Spec{Image: f.host + "/media:5.1-ls9", PlacementRules: app.PlacementRules{Platform: "linux/amd64"}})
	f.WaitRunning("media", 1)

	f.releaseBuilt("media:5.1-ls9", 2022, 2023)
	f.releaseBuilt("media:20.04-ls1", 2020, 2020)
	f.expectNoUpdate("media", anyVersion)
	if s := f.Status("media").App.Following; s.Available.Digest != "" || !strings.Contains(s.Skipped, "built on 2020-01-01") {
		f.t.Errorf("got %+v", s)
	}

	next := f.releaseBuilt("media:5.2-ls10", 2023, 2023)
	f.mustFollow("media", anyVersion)
	f.waitRuns("media", next)

	// The same failed image must not return just because its index has changed.
	must(f.Rollback(f.t.Context(), "media", 0))(f.t)
	f.releaseBuilt("media:5.2-ls10", 2023, 2024)
	f.expectNoUpdate("media", anyVersion)
	if v := f.Status("media").App.Following.Available; v.Digest != "" {
		f.t.Errorf("%s is available", v)
	}
}

func TestFollowTogether(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	f := newFollowing(t, clustertest.New(t))
	f.AddCell("a")
	f.Program("work", func(p *clustertest.Process) int {
		if slices.Contains(p.Env, "GREETING=bad for workers") {
			return 1
		}
		return fakehost.Serve(p)
	})
	f.release("blog:1", "one")
	f.applies(f.t.TempDir(), "compose.yaml", strings.ReplaceAll(`name: blog
services:
  cron: {image: HOST/blog:1}
  web: {image: HOST/blog:1, x-lattice: {follow: true}}
  queue: {image: HOST/blog:1, command: work, depends_on: [web], x-lattice: {follow: {tags: tag, interval: 24h}}}
`, "HOST", f.host))

	second := f.release("blog:1", "two")
	f.mustFollow("web.blog", ownTag)
	web := f.waitRuns("web.blog", second)
	if queue := f.waitRuns("queue.blog", second); queue.Rollout.StartedAt.Before(web.Rollout.EndedAt) {
		f.t.Error("queue was replaced before its dependency was back")
	}

	f.release("blog:1", "bad for workers")
	f.mustFollow("web.blog", ownTag)
	for _, name := range []string{"queue.blog", "web.blog"} {
		f.waitFor(name, "is rolled back", func(a app.App) bool { return len(a.Following.Rejected) == 1 })
		f.waitRuns(name, second)
	}

	var events string
	must(0, f.Events(t.Context(), app.EventQuery{App: "cron.blog", Kind: app.EventFollowAvailable, Limit: 1}, false, func(e app.Event) error {
		events += e.Message
		return nil
	}))(t)
	if revision := f.Status("cron.blog").App.Revision; revision != 1 || !strings.Contains(events, "doesn't follow it") {
		t.Errorf("the service that follows nothing has the revision %d and the events %q", revision, events)
	}

	releases := slices.DeleteFunc(must(f.Releases(f.t.Context()))(f.t), func(d app.Release) bool {
		return d.Project != "blog" || d.Trigger != app.TriggerUpdate
	})
	if len(releases) != 2 {
		f.t.Errorf("want one release for each version, got %+v", releases)
	}
}
