package brain

import (
	"context"
	"errors"
	"fmt"
	"io"

	"lattice/api/server"
	"lattice/app"
	"lattice/app/fork"
	"lattice/registry"
)

// buildsAPI implements server.Builds.
type buildsAPI struct{ l *leader }

func (s buildsAPI) MaxSourceBytes() int64 { return int64(s.l.cfg.MaxBuildSourceMB) << 20 }

func (s buildsAPI) CreateBuild(ctx context.Context, r app.BuildRequest) (app.Task, error) {
	if _, err := registry.LocalRepo(r.Image); err != nil {
		return app.Task{}, err
	}

	projects, cells := s.l.sched.RoomForBuild(r.Project)
	owner := s.l.sched.Project(r.Project).QuotaOwner()
	r = r.WithLimitsOf(s.l.sched.Project(owner), cells)
	charged := r
	charged.Project = owner
	r.PreferredMemoryMB = charged.WithinQuota(projects).PreferredMemoryMB
	r, err := r.SizedFor(cells, s.l.sched.Tasks())
	if err != nil {
		return app.Task{}, err
	}

	if r.Build, err = fork.ConfineBuild(s.l.sched.Project(r.Project), r.Build); err != nil {
		return app.Task{}, err
	}

	if r.Build, err = s.withoutParent(s.l.sched.Project(r.Project), r.Build); err != nil {
		return app.Task{}, err
	}

	t := r.Task().WithDefaults()
	if err := t.Validate(); err != nil {
		return t, err
	}
	return tasksAPI{s.l.sched, s.l}.CreateTask(ctx, t)
}

// withoutParent returns b without the credentials and URLs of the parent, if the project p is a fork.
func (s buildsAPI) withoutParent(p app.Project, b app.Build) (app.Build, error) {
	if p.Fork == nil {
		return b, nil
	}

	parent := s.l.sched.Project(p.Fork.Parent)
	own, err := s.l.deploys.Variables(p.Name)
	if err != nil {
		return b, err
	}
	parents, err := s.l.deploys.Variables(parent.Name)
	if err != nil {
		return b, err
	}

	in := fork.BuildInputs{
		Fork:     p,
		Own:      fork.Setup{Apps: s.l.sched.ProjectStatuses(p.Name), Variables: own},
		Parent:   fork.Setup{Apps: s.l.sched.ProjectStatuses(parent.Name), Variables: parents},
		Settings: parent.Forks,
		Routers:  s.l.publicRouters(),
		Secret:   s.readSecret,
	}
	return in.Apply(b), nil
}

// readSecret returns "" for a secret that is missing or damaged. A build that needs it then fails, and says why.
func (s buildsAPI) readSecret(name string) string {
	stored, err := s.l.sched.NewestSecret(name)
	if err != nil {
		return ""
	}
	content, _ := s.l.store.SecretsKey().Decrypt(stored.Encrypted, name)
	return string(content)
}

// UploadSource sends the build context to the builder in the container of a
// build.
func (s buildsAPI) UploadSource(ctx context.Context, name string, source io.Reader) error {
	target, order, err := s.waitForContainer(ctx, name)
	if err != nil {
		return err
	}
	if order.Args, err = s.l.databases.ExpandBuildArgs(name, order.Build); err != nil {
		return err
	}
	if order.ProjectTags {
		if order.Tags, err = s.l.images.Tags(ctx, order.Project, nil); err != nil {
			return err
		}
	}
	return s.l.broker.UploadSource(ctx, target, order, source)
}

// waitForContainer waits until the container of the build runs.
func (s buildsAPI) waitForContainer(ctx context.Context, name string) (app.Instance, app.BuilderConfig, error) {
	for {
		changed := s.l.sched.Changed()
		t, err := s.l.sched.Task(name)
		switch {
		case err != nil:
			return app.Instance{}, app.BuilderConfig{}, err
		case t.Build == nil:
			return app.Instance{}, app.BuilderConfig{}, fmt.Errorf("build %s: %w", name, app.ErrNotFound)
		case t.State == app.Completed:
			return app.Instance{}, app.BuilderConfig{}, app.Conflict("build %s has already ended: %s", name, t.Reason)
		}

		target, err := execAPI{s.l.broker, s.l}.FindTask(name)
		if err == nil {
			order := app.BuilderConfig{Build: *t.Build, Token: s.l.directory.BuildToken(t), MemoryMB: t.App.MemoryMB, DiskMB: t.App.DiskMB}
			_, order.Project = app.SplitName(name)
			return target, order, nil
		}
		if !errors.Is(err, app.ErrConflict) {
			return app.Instance{}, app.BuilderConfig{}, err
		}

		select {
		case <-ctx.Done():
			return app.Instance{}, app.BuilderConfig{}, ctx.Err()
		case <-changed:
		}
	}
}

var _ server.Builds = buildsAPI{}
