package brain

import (
	"context"
	"fmt"
	"time"

	"lattice/app"
	"lattice/node/leader/deploys"
	"lattice/node/leader/follow"
)

// followTags updates the apps that follow their images until ctx is done.
func (l *leader) followTags(ctx context.Context) error {
	f := follow.Follower{
		Scheduler: l.sched, Images: l.images, Emit: l.journal.Emit, Log: l.log.With("part", "follow"),
		Deploys: l.deploys.Deploys, Release: l.releaseUpdate, Rights: l.followRights,
	}
	return f.Run(ctx)
}

// releaseUpdate is follow.Follower.Release.
func (l *leader) releaseUpdate(ctx context.Context, a *app.App, v app.ImageVersion, apps []string, do func(context.Context) error) error {
	who := app.PrincipalFromContext(ctx)
	_, err := l.deploys.Change(ctx, deploys.Request{
		Project: app.ProjectOf(a.Name), Name: a.ApplySet, User: who.Name, UserID: who.ID, Trigger: app.TriggerUpdate, Subject: v.String(),
	}, apps, do)
	return err
}

// followRights is follow.Follower.Rights.
func (l *leader) followRights(f app.Follow, project string) (app.Principal, error) {
	who := l.directory.Resolve(f.SetUpBy(), f.Since)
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
