// Package images builds, pulls and pushes the images of apps and Compose services. Builds read their source on the user's machine.
package images

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/source"
)

// buildOne runs a build on a single cell.
func buildOne(ctx context.Context, e *apply.Env, r app.BuildRequest, src *source.BuildContext) (made app.BuildResult, err error) {
	t, err := e.Brain.CreateBuild(ctx, r)
	if err != nil {
		return made, fmt.Errorf("build %s: %w", r.Image, err)
	}

	for _, note := range t.Build.Notes {
		e.Progress.Info("note: %s", note)
	}

	building, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	name := t.Name
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		if err := uploadSource(building, e, name, src); err != nil {
			stop(err)
		}
	}()

	t, err = await.Task(building, e, name)
	ended := building.Err() == nil
	stop(nil)
	<-sent
	if !ended {
		cancelBuild(context.WithoutCancel(ctx), e, name)
		return made, fmt.Errorf("build %s: %w", r.Image, context.Cause(building))
	}
	if err != nil {
		return made, fmt.Errorf("build %s: %w", r.Image, err)
	}
	return buildResult(e, r, t)
}

// buildResult returns the image of a finished build, or why it failed.
func buildResult(e *apply.Env, r app.BuildRequest, t app.Task) (made app.BuildResult, err error) {
	if t.Result != "" {
		if err := json.Unmarshal([]byte(t.Result), &made); err != nil {
			return made, fmt.Errorf("read the result of the build: %w", err)
		}
	}
	if !t.Failed && made.Digest != "" {
		return made, nil
	}

	return made, &apply.Failure{
		Kind: apply.BadImage,
		Err:  fmt.Errorf("%s was not built: %s", r.Image, cmp.Or(made.Error, t.Reason)),
		Hint: fmt.Sprintf("'%s logs %s --no-follow --lines -1' shows the whole output", e.ProgramName(), t.Name),
	}
}

// uploadSource sends the source once the build has a cell.
func uploadSource(ctx context.Context, e *apply.Env, name string, src *source.BuildContext) error {
	total, err := src.Size()
	if err != nil {
		return apply.Fail(apply.BadFile, err)
	}

	show, end := e.Progress.Transfer("uploading the source")
	var last time.Time
	body := src.Pack(func(done int64) {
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
func cancelBuild(ctx context.Context, e *apply.Env, name string) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	if err := cancelAndWait(ctx, e, name); err != nil && !errors.Is(err, app.ErrConflict) {
		e.Progress.Warn("the build could not be cancelled: %v; '%s task cancel %s' tries again", err, e.ProgramName(), name)
		return
	}
	e.Progress.Info("Build %s cancelled.", name)
}

func cancelAndWait(ctx context.Context, e *apply.Env, task string) error {
	if _, err := e.Brain.CancelTask(ctx, task); err != nil {
		return err
	}
	return await.TaskStopped(ctx, e.Brain, task)
}
