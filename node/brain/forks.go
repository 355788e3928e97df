package brain

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/leader/forks"
)

func (l *leader) openForks() (err error) {
	l.forks, err = forks.Open(forks.Config{
		Store:         l.store,
		StoreID:       l.store.ID(),
		SecretsKey:    l.store.SecretsKey(),
		Index:         l.directory.Forks,
		Scheduler:     l.sched,
		Apps:          appsAPI{l.sched, l},
		Secrets:       secretsAPI{l.sched, l.store.SecretsKey(), l},
		Sessions:      execAPI{l.broker, l},
		Images:        l.images,
		Deploys:       l.deploys,
		Databases:     l.databases,
		Data:          l.backups,
		CheckUnused:   l.checkForkName,
		Purge:         l.purgeFork,
		CheckPreviews: l.checkPreviews,
		Routers:       l.publicRouters,
		Operations:    l.operations,
		ForgetLogs:    l.forgetLogs,
		Emit:          l.journal.Emit,
		Log:           l.log.With("part", "forks"),
	})
	return err
}

// checkForkName is forks.Config.CheckUnused.
func (l *leader) checkForkName(_ context.Context, parent, name string) error {
	for _, user := range l.directory.Users() {
		if slices.Contains(user.Projects, name) && !slices.Contains(user.Projects, parent) {
			return app.Conflict("the project %s belongs to a user who has no access to %s: "+
				"choose another name, or only give them access once the fork exists", name, parent)
		}
	}

	backups := l.backups.Status()
	_, noRepository := l.repositories.Repository(name)
	hasBackups := slices.ContainsFunc(backups.Repositories, func(r app.BackupRepository) bool { return r.Project == name })
	hasPlan := slices.ContainsFunc(backups.Plans, func(p app.BackupPlan) bool { return p.Project == name })
	usage := []app.Project{{Name: name}}
	l.images.Registry.AddUsage(usage)

	if noRepository == nil || hasBackups || hasPlan || usage[0].Usage.ImageMB > 0 {
		return fmt.Errorf("a project called %s %w, or has left backups or images: choose another name for the fork", name, app.ErrExists)
	}
	return nil
}

// purgeFork is forks.Config.Purge.
func (l *leader) purgeFork(name string) error {
	errs := []error{l.repositories.Remove(name)}
	for _, w := range l.alerts.Work() {
		if w.Project == name {
			errs = append(errs, l.alerts.RemoveReceiver(w.Name))
		}
	}
	return errors.Join(slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, app.ErrNotFound) })...)
}

// forkURLs implements server.Config.ForkURLs.
func (l *leader) forkURLs(p app.Project) map[string]string {
	return fork.OwnURLs(p, l.sched.ProjectStatuses(p.Fork.Parent), l.publicRouters())
}
