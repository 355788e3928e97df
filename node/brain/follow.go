package brain

import (
	"context"
	"errors"
	"fmt"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/execute"
	"lattice/leader/deploys"
	"lattice/leader/follow"
)

// followTags updates the apps that follow their images until ctx is done.
func (l *leader) followTags(ctx context.Context) error {
	f := follow.Follower{
		Scheduler: l.sched,
		Images:    l.images,
		Emit:      l.journal.Emit,
		Log:       l.log.With("part", "follow"),
		Releases:  l.deploys.Releases,
		Release:   l.releaseUpdate,
		Rehearse:  l.rehearseUpdate,
		Rights:    l.followRights,
	}
	return f.Run(ctx)
}

// releaseUpdate is follow.Follower.Release.
func (l *leader) releaseUpdate(ctx context.Context, a *app.App, v app.ImageVersion, apps []string, do func(context.Context) error) error {
	_, err := l.deploys.Change(ctx, updateRequest(app.PrincipalFromContext(ctx), a, v), apps, do)
	return err
}

func updateRequest(who app.Principal, a *app.App, v app.ImageVersion) deploys.Request {
	return deploys.Request{
		Project: app.ProjectOf(a.Name),
		Name:    a.ApplySet,
		User:    who.Name,
		UserID:  who.ID,
		Trigger: app.TriggerUpdate,
		Subject: v.String(),
	}
}

// rehearseUpdate is follow.Follower.Rehearse.
func (l *leader) rehearseUpdate(ctx context.Context, a *app.App, v app.ImageVersion, images map[string]string) (works bool, err error) {
	who := app.PrincipalFromContext(ctx)
	err = l.forks.WithEngine(ctx, who, func(e *apply.Env) error { return execute.New(e).RehearseUpdate(ctx, app.ProjectOf(a.Name), images) })
	if errors.Is(err, execute.ErrRehearsal) {
		l.deploys.Fail(updateRequest(who, a, v), errors.New(apply.FailureText(err)))
		return false, nil
	}
	return err == nil, err
}

// followRights is follow.Follower.Rights.
func (l *leader) followRights(f app.Follow, project string) (app.Principal, error) {
	who := l.directory.Resolve(f.Owner)
	if who.CheckEdit(project) != nil {
		return app.Principal{}, fmt.Errorf("%s set it up, but may no longer change the project %s: "+
			"pass --follow to 'ltc update APP' again to take it over", f.By, project)
	}
	return who, nil
}

// followProblems returns the apps that can't be kept up to date.
func (l *leader) followProblems(now time.Time) (all []app.Problem) {
	apps, _ := l.sched.FollowingApps()
	for i := range apps {
		if p, failing := apps[i].FollowFailure(now); failing {
			all = append(all, p)
		}
	}
	return all
}
