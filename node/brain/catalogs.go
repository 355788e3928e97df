package brain

import (
	"net/url"
	"strings"

	"lattice/leader/catalogs"
)

// openCatalogs loads the catalogues of templates.
func (l *leader) openCatalogs() (err error) {
	parse := func(base string) url.URL {
		scheme, host, _ := strings.Cut(base, "://")
		return url.URL{Scheme: scheme, Host: host}
	}

	l.catalogs, err = catalogs.Open(catalogs.Config{
		Store:        l.store,
		Scheduler:    l.sched,
		Deploys:      l.deploys,
		Operations:   l.operations,
		Repositories: l.repositories,
		RouterURLs: func() (http, https url.URL) {
			return parse(l.ingress.HTTPURL(l.cfg.Domain)), parse(l.ingress.HTTPSURL(l.cfg.Domain))
		},
	})
	return err
}
