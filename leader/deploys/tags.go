package deploys

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/registry"
)

// This file adds the tags that a release moves to its journal. A new tag isn't added: it has no earlier image to go back to.

// A movedTag is a tag that a client has moved for a release that hasn't begun, because images are built before the plan is known.
type movedTag struct {
	entry
	release string
	at      time.Time
}

// tagsBeforeBuild are the tags of a repository in the cluster's registry when a release began to build an image for it.
type tagsBeforeBuild struct {
	tags    []registry.SavedTag
	release string
	at      time.Time
}

// trackTag is track for a tag of a project.
func (r *Runner) trackTag(ctx context.Context, t api.TagName, change func() error) error {
	id := app.ReleaseID(ctx, t.Project)
	s := subject{ofTag, t.Name}
	before := r.read(t.Project, s)
	if id == "" || before.Tag == nil || before.Tag.IsInCluster() {
		return change()
	}
	if _, hasBegun := r.records.Get(id); hasBegun {
		return r.track(ctx, t.Project, []subject{s}, change)
	}
	if err := change(); err != nil {
		return err
	}

	r.rememberMove(id, t.Project, entry{subject: s, Before: before, After: new(r.read(t.Project, s))})
	return nil
}

// trackBuiltImage records the tags in the cluster's registry that have moved to an image, if the release of ctx has built
// it. A build pushes by itself, so its digest is only known when the release uses the image.
func (r *Runner) trackBuiltImage(ctx context.Context, project, image string) error {
	project = cmp.Or(app.PrincipalFromContext(ctx).DeployRights().Project, project) // the fork of a rehearsal uses the image first
	name, digest, isPinned := strings.Cut(image, "@")
	repo := clusterRepo(name)
	id := app.ReleaseID(ctx, project)

	r.mu.Lock()
	before := r.builds[repo]
	isBuilt := isPinned && id != "" && before.release == id
	if isBuilt {
		delete(r.builds, repo)
	}
	r.mu.Unlock()
	if !isBuilt {
		return nil
	}

	for _, tag := range before.tags {
		s := subject{ofTag, tag.Name}
		if now := r.read(project, s); now.version() == digest && tag.Digest != digest {
			r.rememberMove(id, project, entry{subject: s, Before: state{Tag: &tag}, After: &now})
		}
	}

	d, l, isLive := r.find(id)
	if !isLive || d.Project != project || !l.enter() {
		return nil
	}
	defer l.changing.Done()

	l.edit(func(rec *record) { rec.Built = append(slices.Clip(rec.Built), digest) })
	return r.adoptTags(l)
}

// clusterRepo returns the repository of cluster/NAME[:TAG], or "" for an image of another registry.
func clusterRepo(image string) string {
	name, isInCluster := app.ClusterRepo(image)
	if !isInCluster {
		return ""
	}
	repo, _, _ := strings.Cut(name, ":")
	return repo
}

// rememberMove keeps the entry of a tag for adoptTags.
func (r *Runner) rememberMove(release, project string, e entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.movedTags, func(_ api.TagName, m movedTag) bool { return time.Since(m.at) > deployTimeout })

	name := api.TagName{Project: project, Name: e.Name}
	if first := r.movedTags[name]; first.release == release && first.After.version() == e.Before.version() {
		e.Before = first.Before
	}
	r.movedTags[name] = movedTag{e, release, time.Now()}
}

// adoptTags adds the tags that were moved for l to its journal.
func (r *Runner) adoptTags(l *runningRelease) error {
	id := l.record().ID
	own := map[subject]entry{}
	r.mu.Lock()
	for name, moved := range r.movedTags {
		if moved.release == id {
			own[moved.subject] = moved.entry
			delete(r.movedTags, name)
		}
	}
	r.mu.Unlock()

	if len(own) == 0 {
		return nil
	}
	return r.editEntries(l, slices.Collect(maps.Keys(own)), func(e *entry, isNew bool) {
		if isNew {
			e.Before = own[e.subject].Before
		}
		e.After = own[e.subject].After
	})
}

type trackedTags struct {
	tagsAPI
	r *Runner
}

func (t trackedTags) Pull(ctx context.Context, req api.PullRequest) (tag app.ImageTag, err error) {
	err = t.r.trackTag(ctx, req.TagName, func() (err error) {
		tag, err = t.tagsAPI.Pull(ctx, req)
		return err
	})
	return tag, err
}

func (t trackedTags) TagBuild(ctx context.Context, req api.TagRequest) error {
	if err := t.r.trackBuiltImage(ctx, req.Project, req.Image); err != nil {
		return err
	}
	return t.r.trackTag(ctx, req.TagName, func() error { return t.tagsAPI.TagBuild(ctx, req) })
}

type trackedBuilds struct {
	server.Builds
	r *Runner
}

func (t trackedBuilds) CreateBuild(ctx context.Context, req app.BuildRequest) (app.Task, error) {
	task, err := t.Builds.CreateBuild(ctx, req)
	id := app.ReleaseID(ctx, app.ProjectOf(task.Name))
	if err != nil || id == "" {
		return task, err
	}

	repo := clusterRepo(req.Image)
	before := tagsBeforeBuild{t.r.cfg.Registry.SaveClusterTags(repo), id, time.Now()} // the build still waits for its source

	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	maps.DeleteFunc(t.r.builds, func(_ string, b tagsBeforeBuild) bool { return time.Since(b.at) > deployTimeout })
	t.r.builds[repo] = before
	return task, nil
}
