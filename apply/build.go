package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// buildOne runs a build on a single cell.
func (e *Engine) buildOne(ctx context.Context, r app.BuildRequest, src *buildSource) (made app.BuildResult, err error) {
	t, err := e.Brain.CreateBuild(ctx, r)
	if err != nil {
		return made, fmt.Errorf("build %s: %w", r.Image, err)
	}

	building, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	name := t.Name
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		if err := e.uploadSource(building, name, src); err != nil {
			stop(err)
		}
	}()

	t, err = e.FollowTask(building, name)
	ended := building.Err() == nil
	stop(nil)
	<-sent
	if !ended {
		e.cancelBuild(context.WithoutCancel(ctx), name)
		return made, fmt.Errorf("build %s: %w", r.Image, context.Cause(building))
	}
	if err != nil {
		return made, fmt.Errorf("build %s: %w", r.Image, err)
	}
	return e.buildResult(r, t)
}

// buildResult returns the image of a finished build, or why it failed.
func (e *Engine) buildResult(r app.BuildRequest, t app.Task) (made app.BuildResult, err error) {
	if t.Result != "" {
		if err := json.Unmarshal([]byte(t.Result), &made); err != nil {
			return made, fmt.Errorf("read the result of the build: %w", err)
		}
	}
	if !t.Failed && made.Digest != "" {
		return made, nil
	}

	return made, &Failure{
		Kind: BadImage,
		Err:  fmt.Errorf("%s was not built: %s", r.Image, cmp.Or(made.Error, t.Reason)),
		Hint: fmt.Sprintf("'%s logs %s' shows the whole output", e.program(), t.Name),
	}
}

// uploadSource sends the source once the build has a cell.
func (e *Engine) uploadSource(ctx context.Context, name string, src *buildSource) error {
	total, err := src.size()
	if err != nil {
		return fail(BadFile, err)
	}

	show, end := e.Progress.Transfer("uploading the source")
	var last time.Time
	body := src.pack(func(done int64) {
		if show != nil && time.Since(last) > 100*time.Millisecond {
			last = time.Now()
			show(min(done, total), total)
		}
	}, func(name, why string) { e.Progress.Warn("skipped %s: %s", name, why) })
	defer body.Close()

	err = e.Brain.UploadSource(ctx, name, body)
	end()
	if errors.Is(err, app.ErrConflict) || ctx.Err() != nil { // the build ended, and reports why
		return nil
	}
	return err
}

// cancelBuild cancels an abandoned build and waits until it has stopped.
func (e *Engine) cancelBuild(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	_, err := e.Brain.CancelTask(ctx, name)
	if err == nil {
		err = AwaitTaskStopped(ctx, e.Brain, name)
	}
	if err != nil && !errors.Is(err, app.ErrConflict) {
		e.Progress.Warn("the build could not be cancelled: %v; '%s task cancel %s' tries again", err, e.program(), name)
		return
	}
	e.Progress.Info("Build %s cancelled.", name)
}

// BuildProject returns the project in which the image of an app is built.
func BuildProject(forApp string) string {
	if _, project := app.SplitName(forApp); project != app.DefaultProject {
		return project
	}
	return ""
}

// isBuildOf reports whether an app runs an image with this name that was built for the app. Images built by users who
// are limited to projects have the project as a prefix; see RepoFor.
func isBuildOf(a app.App, name string) bool {
	if !strings.HasPrefix(name, app.ClusterImagePrefix) {
		return false
	}
	project := app.ProjectOf(a.Name)
	inProject := app.ClusterImagePrefix + RepoFor(strings.TrimPrefix(name, app.ClusterImagePrefix), []string{project}, project)
	return strings.HasPrefix(a.Image, name+"@") || strings.HasPrefix(a.Image, inProject+"@")
}

// untagged returns the name of an image in the cluster's registry without its tag.
func untagged(image string) string {
	name, _, _ := strings.Cut(image, ":")
	return name
}

// RepoFor returns the repository for an image of a user who is limited to projects. A project's repositories begin with
// the project's name; without such a prefix, the image is in the current project.
func RepoFor(name string, projects []string, current string) string {
	if len(projects) == 0 || slices.ContainsFunc(projects, func(p string) bool { return strings.HasPrefix(name, p+"/") }) {
		return name
	}
	return current + "/" + strings.TrimSuffix(name, "."+current)
}
