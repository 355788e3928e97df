package repositories

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/notify"
	"lattice/internal/safefs"
)

const (
	minPause = time.Second // between two looks at a branch, however many webhooks arrive

	firstDeployRetry = 15 * time.Second
	maxDeployRetry   = time.Hour
)

// A follower is the goroutine of one repository.
type follower struct {
	id   string // record.ID
	stop context.CancelFunc
	wake notify.Signal
	seen observation // guarded by Set.mu

	syncedAt time.Time // see Branches; guarded by Set.mu
}

// Run follows the repositories until ctx is done.
func (s *Set) Run(ctx context.Context) error {
	if err := safefs.RemoveAll(s.cfg.Dir); err != nil {
		s.cfg.Log.Warn("can't delete old downloads of repositories", "err", err)
	}
	var running sync.WaitGroup
	defer running.Wait()

	for {
		wanted := s.records.All()
		s.mu.Lock()
		for project, f := range s.followers {
			if wanted[project].ID != f.id {
				f.stop()
				delete(s.followers, project)
			}
		}

		for project, r := range wanted {
			if s.followers[project] == nil {
				ctx, stop := context.WithCancel(ctx)
				f := &follower{id: r.ID, stop: stop, wake: notify.NewSignal()}
				s.followers[project] = f
				running.Go(func() { s.follow(ctx, project, f) })
			}
		}
		s.mu.Unlock()

		select {
		case <-ctx.Done():
			return nil
		case <-s.changed:
		}
	}
}

// wake makes a follower look at the branch as soon as possible.
func (s *Set) wake(project string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.followers[project]; f != nil {
		f.wake.Notify()
	}
}

// observe calls use with what is known about the branch of r, unless r has been replaced.
func (s *Set) observe(r record, use func(*observation)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, _ := s.records.Get(r.Project)
	if f := s.followers[r.Project]; f != nil && now.Version == r.Version {
		if f.seen.version != r.Version {
			f.seen = observation{version: r.Version}
		}
		use(&f.seen)
	}
}

func (s *Set) follow(ctx context.Context, project string, f *follower) {
	for failures := 0; ; {
		r, _ := s.records.Get(project)
		if r.ID != f.id {
			return
		}

		began := time.Now()
		wait := time.Duration(r.Interval)
		err := s.round(ctx, r)
		if ctx.Err() != nil {
			return
		}

		failures++
		if err == nil || errors.Is(err, errReplaced) {
			failures = 0
			err = nil
		} else {
			wait = pauseAfter(failures, wait, time.Since(began))
		}
		if failures == 1 { // not worded "can't", because Problems reports it, and to the project's users
			s.cfg.Log.Warn("repository not deployed, will retry", "project", project, "err", err)
		}

		s.observe(r, func(o *observation) {
			o.setProblem(err, time.Now())
			if !o.retryAt.IsZero() && err == nil {
				wait = min(wait, time.Until(o.retryAt))
			}
		})

		select {
		case <-ctx.Done():
		case <-f.wake:
		case <-time.After(wait):
		}

		if !backoff.Sleep(ctx, minPause-time.Since(began)) || ctx.Err() != nil {
			return
		}
	}
}

// access returns the secrets of a repository, if its user may still deploy.
func (s *Set) access(r record) (secrets, error) {
	err := s.cfg.Deployer.Check(r.User, r.Project)
	if err == nil && !r.work().IsCoveredBy(s.cfg.Account(r.User)) {
		err = fmt.Errorf("the user %s was removed", r.User)
	}
	if err != nil {
		return secrets{}, app.Conflict("the repository has the rights of %s, who added it, and needs to be added again with "+
			"'ltc apply --git URL': %v", r.User, err)
	}
	return s.unseal(r)
}

// look reads the newest commit of a branch, and notes those of the other branches.
func (s *Set) look(ctx context.Context, r record) (commit string, sec secrets, err error) {
	if sec, err = s.access(r); err != nil {
		return "", sec, err
	}

	asked := time.Now()
	head, branches, err := s.head(ctx, r, sec)
	if err != nil {
		return "", sec, err
	}

	s.observe(r, func(o *observation) {
		o.saw(head.Commit, asked)
		if !asked.Before(o.listedAt) {
			o.branches = branches
			o.listedAt = asked
		}
	})
	s.listed.Notify()
	return head.Commit, sec, nil
}

// round looks at the branch once, and deploys its newest commit if that is due.
func (s *Set) round(ctx context.Context, r record) error {
	if !r.Done { // an earlier leader may have finished the deploy without noting it here
		if err := s.advance(&r, r.after(r.deployIn(s.cfg.Deployer.Releases(r.Project)))); err != nil {
			return err
		}
	}

	commit, sec, err := s.look(ctx, r)
	if err != nil || (commit == r.Commit && r.Done) {
		return err
	}

	due := false
	s.observe(r, func(o *observation) {
		if due = !time.Now().Before(o.retryAt); due {
			o.retryAt = time.Time{}
		}
	})
	if !due {
		return nil
	}

	asked := time.Now()
	d, err := s.download(ctx, r, sec)
	if err != nil {
		return err
	}
	defer d.remove()

	s.observe(r, func(o *observation) { o.saw(d.request.Commit, asked); o.setProblem(nil, asked) })
	if d.request.Commit == r.Commit && r.Done { // the branch has moved back meanwhile
		return nil
	}
	if err := s.advance(&r, r.begin(d.request.Commit, s.cfg.Deployer.Releases(r.Project))); err != nil {
		return err
	}
	return s.deploy(ctx, r, d)
}

// deploy runs the try that r has begun.
func (s *Set) deploy(ctx context.Context, r record, d *download) (err error) {
	var result app.Release
	d.request.Force = r.Forced
	d.request.Reset = r.Reset
	if d.unusable != nil {
		result = s.cfg.Deployer.Fail(d.request, d.unusable)
	} else {
		result, err = s.cfg.Deployer.Run(ctx, d.request, nil)
	}
	if ctx.Err() != nil || result.ID == "" { // after the end of a term, the next leader decides
		return err
	}
	if err := s.advance(&r, r.after(result)); err != nil || r.Done {
		return err
	}

	s.observe(r, func(o *observation) {
		if o.head == r.Commit {
			o.retryAt = time.Now().Add(backoff.Delay(r.Tries, firstDeployRetry, maxDeployRetry))
		}
	})
	return nil
}

// advance stores the progress of r, if it is new.
func (s *Set) advance(r *record, p progress) error {
	if p == r.progress {
		return nil
	}
	r.setProgress(p)
	return s.update(*r, func(stored *record) { stored.setProgress(p) })
}
