package brain

import (
	"lattice/leader/catalogs"
)

// openCatalogs loads the catalogues of templates.
func (l *leader) openCatalogs() (err error) {
	l.catalogs, err = catalogs.Open(catalogs.Config{
		Store:        l.store,
		Scheduler:    l.sched,
		Deploys:      l.deploys,
		Operations:   l.operations,
		Repositories: l.repositories,
		Routers:      l.publicRouters,
	})
	return err
}
