package previews

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/notify"
	"lattice/internal/ratelimit"
	"lattice/leader/deploys"
)

// The time between two rounds of Run.
const (
	minInterval = 200 * time.Millisecond
	maxInterval = 15 * time.Second
)

// Run keeps the previews in line with their branches until ctx is done. It deploys one branch of a project at a time.
func (s *Set) Run(ctx context.Context) error {
	var jobs sync.WaitGroup
	defer jobs.Wait()

	ended := notify.NewSignal()
	turns := ratelimit.Slots[string]{PerKey: 1}
	for backoff.Sleep(ctx, minInterval) {
		listed, forksChanged := s.cfg.Repositories.Listed(), s.cfg.Forks.Changed()
		for project := range s.projects() {
			p := s.situation(project).plan(time.Now())
			s.endAll(ctx, project, p)
			if len(p.due) == 0 {
				continue
			}

			if release, isFree := turns.TryAcquire(project); isFree {
				jobs.Go(func() {
					defer ended.Notify()
					defer release()
					s.update(ctx, project, p.due[0])
				})
			}
		}

		select {
		case <-ctx.Done():
		case <-listed:
		case <-forksChanged:
		case <-ended:
		case <-time.After(maxInterval):
		}
	}
	return nil
}

// projects returns the projects whose branches have previews, or may get some.
func (s *Set) projects() map[string]bool {
	all := map[string]bool{}
	for _, r := range s.records.Each {
		all[r.Project] = true
	}
	for _, w := range s.cfg.Repositories.Work() {
		if len(s.cfg.Scheduler.Project(w.Project).Forks.Previews.Branches) > 0 {
			all[w.Project] = true
		}
	}
	return all
}

// endAll takes care of the deleted and abandoned branches in a plan. One that is being deployed waits for a later round.
func (s *Set) endAll(ctx context.Context, project string, p plan) {
	for _, branch := range p.deleted {
		s.cancel(key(project, branch))
	}

	for _, branch := range slices.AppendSeq(p.deleted, maps.Keys(p.abandoned)) {
		unlock, busy := s.cfg.Operations.TryLock(ctx, resourceOf(project, branch))
		if busy != nil {
			continue
		}

		err := s.end(app.WithPrincipal(ctx, app.System()), s.situation(project), branch)
		unlock()
		if err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn("can't end a preview", "project", project, "err", err)
		}
	}
}

// end removes a preview or lets it expire, if that is still the plan. The caller holds the branch's lock.
func (s *Set) end(ctx context.Context, now situation, branch string) error {
	p := now.plan(time.Now())
	if slices.Contains(p.deleted, branch) {
		return s.remove(ctx, now, branch)
	}
	if p.abandoned[branch] == "" {
		return nil
	}

	if own, exists := now.forks[branch]; exists && own.Fork.ExpiresAt.IsZero() {
		f, err := s.cfg.Forks.Change(ctx, own.Name, app.ForkChange{DefaultTTL: true})
		if err != nil {
			return err
		}
		s.cfg.Emit(app.Event{
			Kind:  app.EventForkExpires,
			App:   app.JoinName(f.Name, f.Parent),
			Index: app.NoIndex,
			Message: fmt.Sprintf("the preview %s expires on %s unless it's used, because %s: 'ltc fork update %[1]s --ttl never' keeps it",
				f.Name, f.ExpiresAt.Format(time.DateOnly), p.abandoned[branch]),
		})
	}
	return s.records.Delete(key(now.parent.Name, branch))
}

// update deploys the newest commit of a followed branch, if that is still due.
func (s *Set) update(ctx context.Context, project, branch string) {
	unlock, err := s.cfg.Operations.Lock(ctx, resourceOf(project, branch))
	if err != nil {
		return
	}
	defer unlock()

	now := s.situation(project)
	if !slices.Contains(now.plan(time.Now()).due, branch) {
		return
	}

	listed := deploys.Request{
		Project:    project,
		Name:       project,
		Branch:     branch,
		Trigger:    app.TriggerGit,
		Repository: now.remote.URL,
		Commit:     now.remote.Commits[branch],
	}
	err = s.try(ctx, listed, func(ctx context.Context) (app.Release, error) {
		req, remove, err := s.cfg.Repositories.Download(ctx, project, branch)
		if err != nil {
			return app.Release{}, err
		}
		defer remove()
		return s.deploy(ctx, req, io.Discard)
	})

	if stored, _ := s.records.Get(key(project, branch)); stored == now.records[branch] && ctx.Err() == nil { // so it's still due
		s.cfg.Log.Warn("can't record the deploy of a preview", "project", project, "err", err)
		backoff.Sleep(ctx, firstRetry)
	}
}
