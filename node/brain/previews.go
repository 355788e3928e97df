package brain

import (
	"strings"

	"lattice/app"
	"lattice/leader/drills"
	"lattice/leader/previews"
)

// openPreviews needs l.forks and l.repositories.
func (l *leader) openPreviews() (err error) {
	l.previews, err = previews.Open(previews.Config{
		Store:        l.store,
		Scheduler:    l.sched,
		Forks:        l.forks,
		Deploys:      l.deploys,
		Operations:   l.operations,
		Repositories: l.repositories,
		Caller:       l.directory.Caller,
		Emit:         l.journal.Emit,
		Log:          l.log.With("part", "previews"),
	})
	return err
}

// checkPreviews is forks.Config.CheckPreviews.
func (l *leader) checkPreviews(who app.Principal, p app.Project, next app.PreviewSettings) error {
	return l.repositories.CheckPreviews(who, p, next)
}

// openDrills needs l.forks.
func (l *leader) openDrills() (err error) {
	l.drills, err = drills.Open(drills.Config{
		Store:      l.store,
		Scheduler:  l.sched,
		Forks:      l.forks,
		Index:      l.directory.Forks,
		Backups:    l.backups.Status,
		Operations: l.operations,
		Log:        l.log.With("part", "restore drills"),

		ListBackups: l.backups.List,
		Database:    l.databases.Server,
	})
	return err
}

// deployCaller is deploys.Config.Caller. Besides users, it knows the app.ProjectPrincipal as which a drill sets the variables of its fork.
// No user's name has a space.
func (l *leader) deployCaller(name string) (app.Principal, bool) {
	_, project, _ := strings.Cut(name, " ")
	if who := app.ProjectPrincipal(project); who.Name == name {
		who.Forks = l.directory.Forks
		return who, true
	}
	return l.directory.Caller(name)
}
