// Package previews gives branches their forks: those of a followed repository (follow.go), those that are pushed, and those that CI names.
//
// A preview is the fork that has the purpose preview and the name of the branch in its record, whatever its project is called. While
// the brain knows the branch, the preview has a row here and ends with that branch. Any other preview expires. plan.go has the decisions.
package previews

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/fork"
	"lattice/internal/table"
	"lattice/leader/deploys"
	"lattice/leader/forks"
	"lattice/leader/repositories"
	"lattice/operations"
	"lattice/scheduler"
)

// maxSkipped limits the skipped branches of a project in a list.
const maxSkipped = 100

// Config has the parts of the leader that a Set uses. All are required.
type Config struct {
	Store        table.Store
	Scheduler    *scheduler.Scheduler
	Forks        *forks.Manager
	Deploys      *deploys.Runner
	Operations   *operations.Runner
	Repositories *repositories.Set

	Caller func(user string) (app.Principal, bool) // with the rights that the user has now
	Emit   func(app.Event)
	Log    *slog.Logger
}

// A Set has the previews of all projects during a term. It implements server.Previews, and is safe for concurrent use.
type Set struct {
	cfg     Config
	records *table.Table[record] // by key
	running sync.Map             // by key: the context.CancelFunc of the commit that is being deployed
}

// Open loads the records without starting any work.
func Open(cfg Config) (*Set, error) {
	records, err := table.Open[record](cfg.Store, "previews")
	return &Set{cfg: cfg, records: records}, err
}

// resourceOf returns what is locked while a preview or its record is changed.
func resourceOf(project, branch string) operations.Resource {
	return operations.Resource(fmt.Sprintf("the preview of %s for %s", project, branch))
}

func (s *Set) situation(project string) situation {
	now := situation{parent: s.cfg.Scheduler.Project(project), records: map[string]record{}}
	for _, r := range s.records.Each {
		if r.Project == project {
			now.records[r.Branch] = r
		}
	}
	now.remote = s.cfg.Repositories.Branches(project) // after the records, so that it's never older than they are
	now.forks = fork.Previews(project, s.cfg.Scheduler.Forks())
	return now
}

// List implements server.Previews.
func (s *Set) List(project string) []app.Preview {
	now := s.situation(project)
	p := now.plan(time.Now())
	skipped := p.skipped[:min(len(p.skipped), maxSkipped)]
	branches := slices.Concat(p.due, skipped, slices.Collect(maps.Keys(now.records)), slices.Collect(maps.Keys(now.forks)))
	slices.Sort(branches)

	all := []app.Preview{}
	for _, branch := range slices.Compact(branches) {
		preview := s.describe(now, branch)
		switch {
		case slices.Contains(skipped, branch):
			preview.State = app.PreviewSkipped
			preview.Problem = fork.TooManyPreviews(now.parent).Error()
		case slices.Contains(p.due, branch) && preview.State != app.PreviewDeploying:
			preview.State = app.PreviewWaiting
		}
		all = append(all, preview)
	}
	return all
}

func (s *Set) describe(now situation, branch string) app.Preview {
	var newest app.Release
	f, missing := s.cfg.Forks.Get(context.Background(), now.forks[branch].Name)
	if missing == nil {
		newest = append(s.cfg.Deploys.Releases(f.Name), app.Release{})[0]
	}

	k := key(now.parent.Name, branch)
	_, isBusy := s.running.Load(k)
	r, _ := s.records.Get(k) // again, in case its deploy has just ended
	p := describe(r, f, newest, isBusy || r.Commit != now.records[branch].Commit)
	p.Project = now.parent.Name
	p.Branch = branch
	return p
}

// Provide implements server.Previews.
func (s *Set) Provide(ctx context.Context, project string, r app.PreviewRequest) (app.Preview, error) {
	lifetime := app.ForkChange{TTL: &r.TTL}
	if r.TTL == 0 {
		lifetime = app.ForkChange{DefaultTTL: true}
	}
	if err := s.situation(project).checkRequest(r.Branch); err != nil {
		return app.Preview{}, err
	}
	if err := lifetime.Validate(); err != nil {
		return app.Preview{}, err
	}
	unlock, err := s.cfg.Operations.Lock(ctx, resourceOf(project, r.Branch))
	if err != nil {
		return app.Preview{}, err
	}
	defer unlock()

	now := s.situation(project)
	switch {
	case now.parent.IsBlank() && len(s.cfg.Scheduler.AppNames(project)) == 0:
		return app.Preview{}, fmt.Errorf("project %.100q %w: choose one of those in 'ltc project list'", project, app.ErrNotFound)
	case r.NeedsApps && !now.parent.Forks.Previews.Data:
		return app.Preview{}, app.Invalid("previews don't get the release of %s, because that has its secrets: "+
			"deploy a directory instead, or allow it with 'ltc fork preview enable %[1]s --data'", project)
	}

	f, err := s.provideFork(ctx, now, r.Branch, lifetime)
	if err != nil {
		return app.Preview{}, err
	}
	if err := s.records.Delete(key(project, r.Branch)); err != nil {
		return app.Preview{}, err
	}

	p := s.describe(s.situation(project), r.Branch)
	p.Set = f.Name
	if current, _ := s.cfg.Deploys.Current(project); len(current) == 1 && current[0].Name != project {
		p.Set = current[0].Name
	}
	return p, nil
}

// provideFork returns the fork of a branch, which may still be being created. The caller holds the branch's lock.
func (s *Set) provideFork(ctx context.Context, now situation, branch string, lifetime app.ForkChange) (f app.ForkStatus, err error) {
	settings := now.parent.Forks.Previews
	if p, exists := now.forks[branch]; exists {
		wasUsed := slices.ContainsFunc(s.cfg.Deploys.Releases(p.Name), func(d app.Release) bool { return d.Trigger.BringsSource() })
		switch {
		case p.Fork.Source.Empty == settings.Data:
			err = s.cfg.Forks.Remove(ctx, p.Name, "to be created again, because the setting for the data of previews has changed")
		case p.Fork.Error != "" && !wasUsed:
			err = s.cfg.Forks.Remove(ctx, p.Name, "to be created again")
		default:
			if f, err = s.cfg.Forks.Change(ctx, p.Name, lifetime); err != nil {
				return f, err
			}
			return f, s.cfg.Forks.UpdateVariables(ctx, p)
		}
		if err != nil {
			return f, err
		}
	}

	r := app.ForkRequest{Purpose: app.ForkPreview, Branch: branch, Source: app.ForkSource{Empty: !settings.Data}}
	r.ForkChange = lifetime
	r.Public = &settings.Public
	for _, r.Name = range fork.PreviewNames(now.parent.Name, branch) {
		if other := s.cfg.Scheduler.Project(r.Name).Fork; other != nil && other.Branch != branch { // Create would replace a failed one
			err = fmt.Errorf("the fork %s %w: remove it, or rename the branch", r.Name, app.ErrExists)
			continue
		}

		f, err = s.cfg.Forks.Create(ctx, now.parent.Name, r)
		if !errors.Is(err, app.ErrExists) && !errors.Is(err, app.ErrConflict) {
			break
		}
	}
	return f, err
}

// Accepts reports whether a branch that is pushed to a project is one for a preview.
func (s *Set) Accepts(project, branch string) bool {
	now := situation{parent: s.cfg.Scheduler.Project(project), remote: s.cfg.Repositories.Branches(project)}
	return now.parent.Forks.Previews.Matches(branch) && !now.isProduction(branch)
}

// Pushed returns the previews of a set of apps that come from pushes: their commits, by branch. A commit that isn't deployed is
// followed by ^, which is Git's name for its parent.
func (s *Set) Pushed(project, set string) map[string]string {
	commits := map[string]string{}
	now := s.situation(project)
	for branch := range now.forks {
		switch r := now.records[branch]; {
		case r.Trigger != app.TriggerPush || r.Set != set:
		case r.Problem == "":
			commits[branch] = r.Commit
		default:
			commits[branch] = r.Commit + "^"
		}
	}
	return commits
}

// Push deploys a pushed commit to the preview of req.Branch. req is as for the parent. out gets the progress, and never the password.
func (s *Set) Push(ctx context.Context, req deploys.Request, out io.Writer) (app.ForkStatus, error) {
	resource := resourceOf(req.Project, req.Branch)
	if s.cfg.Operations.IsLocked(resource) {
		fmt.Fprintf(out, "Waiting for an earlier change of %s. 'ltc operations' shows how far that is.\n", resource)
	}
	unlock, err := s.cfg.Operations.Lock(ctx, resource)
	if err != nil {
		return app.ForkStatus{}, err
	}
	defer unlock()

	now := s.situation(req.Project)
	if err := now.checkRequest(req.Branch); err != nil {
		return app.ForkStatus{}, err
	}
	if other := now.records[req.Branch]; other.Trigger == app.TriggerPush && other.Set != req.Name {
		return app.ForkStatus{}, app.Conflict("%s already has a preview of a branch %s, from %s: rename your branch",
			req.Project, req.Branch, other.Repository)
	}

	err = s.try(ctx, req, func(ctx context.Context) (app.Release, error) { return s.deploy(ctx, req, out) })
	if err != nil {
		return app.ForkStatus{}, err
	}
	return s.cfg.Forks.Get(context.Background(), s.situation(req.Project).forks[req.Branch].Name)
}

// Delete removes the preview of a pushed branch, which the user of req has deleted. It cancels the branch's deploy.
func (s *Set) Delete(ctx context.Context, req deploys.Request) error {
	s.cancel(key(req.Project, req.Branch))
	unlock, err := s.cfg.Operations.Lock(ctx, resourceOf(req.Project, req.Branch))
	if err != nil {
		return err
	}
	defer unlock()

	if _, isPushed := s.Pushed(req.Project, req.Name)[req.Branch]; !isPushed {
		return nil
	}
	who, _ := s.cfg.Caller(req.User) // no rights if the user has left
	return s.remove(app.WithPrincipal(ctx, who), s.situation(req.Project), req.Branch)
}

func (s *Set) cancel(key string) {
	if cancel, isRunning := s.running.Load(key); isRunning {
		cancel.(context.CancelFunc)()
	}
}

// remove ends the preview of a deleted branch. The caller holds the branch's lock.
func (s *Set) remove(ctx context.Context, now situation, branch string) error {
	if p, exists := now.forks[branch]; exists {
		if err := s.cfg.Forks.Remove(ctx, p.Name, "because its branch was deleted"); err != nil {
			return err
		}
	}
	return s.records.Delete(key(now.parent.Name, branch))
}

// try records an attempt to deploy the commit of req, before and after run makes it. The caller holds the branch's lock.
func (s *Set) try(ctx context.Context, req deploys.Request, run func(context.Context) (app.Release, error)) error {
	k := key(req.Project, req.Branch)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.running.Store(k, cancel)
	defer s.running.Delete(k)

	r := record{
		Project:    req.Project,
		Branch:     req.Branch,
		Trigger:    req.Trigger,
		Repository: req.Repository,
		Set:        req.Name,
		Commit:     req.Commit,
		Tries:      1,
		TriedAt:    time.Now().UTC(),
		Problem:    "its deploy was interrupted",
	}
	if before, _ := s.records.Get(k); before.Commit == r.Commit {
		r.Tries += before.Tries
	}
	if err := s.records.Put(k, r); err != nil {
		return err
	}

	d, err := run(ctx)
	r.TriedAt = time.Now().UTC()
	switch {
	case err == nil:
		r.Done = true
		r.Problem = ""
	case ctx.Err() != nil:
		return err
	case d.ID != "":
		r.Done = d.State != app.ReleaseInterrupted && !d.Temporary
		r.Problem = deployProblem(d)
	default:
		r.Problem = fmt.Sprintf("%.2000s", err)
	}
	return errors.Join(err, s.records.Put(k, r))
}

// deploy gives req.Branch its fork, and deploys there what req asks of the parent. The caller holds the branch's lock.
func (s *Set) deploy(ctx context.Context, req deploys.Request, out io.Writer) (app.Release, error) {
	now := s.situation(req.Project)
	if now.parent.Forks.Previews.Data {
		if err := checkData(now.parent, req.Repository, s.cfg.Forks.DataOf(now.parent)); err != nil {
			return app.Release{}, err
		}
	}

	who, _ := s.cfg.Caller(req.User) // no rights if the user has left
	f, err := s.provideFork(app.WithPrincipal(ctx, who), now, req.Branch, app.ForkChange{TTL: new(app.Duration(0))})
	if err != nil {
		return app.Release{}, err
	}
	f, err = s.cfg.Forks.Await(ctx, f.Name, func(text string) { fmt.Fprintf(out, "%s…\n", text) })
	if err != nil {
		return app.Release{}, err
	}
	if f.State == app.ForkFailed {
		return app.Release{}, errors.New(forkProblem(f.Name))
	}
	if err := checkData(now.parent, req.Repository, f.Data); err != nil { // the parent may have had other mounts
		return app.Release{}, err
	}

	req.Name = fork.SetName(app.Project{Name: f.Name, Fork: &f.Fork}, req.Name)
	req.Project = f.Name
	return s.cfg.Deploys.Run(ctx, req, out)
}
