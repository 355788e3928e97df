package brain

import (
	"fmt"
	"net/netip"
	"path/filepath"

	"lattice/app"
	"lattice/internal/egress"
	"lattice/leader/repositories"
)

// openRepositories loads the repositories that projects are deployed from.
func (l *leader) openRepositories() (err error) {
	l.repositories, err = repositories.Open(repositories.Config{
		Store:    l.store,
		Key:      l.store.SecretsKey(),
		Deployer: l.deploys,
		Dir:      filepath.Join(l.cfg.DataDir, "git-downloads"),
		Disk:     l.disk,
		HookURL:  func() string { return l.publicRouters().WebhookOrigin(l.cfg.Dashboard(), l.routerAddresses()[0]) },
		User:     l.repositoryUser,
		Account:  l.directory.Account,
		Log:      l.log.With("part", "repositories"),
	})
	return err
}

// repositoryUser implements repositories.Config.User. An admin may use a Git server on a machine of the cluster, but
// the project's egress rules apply to everybody.
func (l *leader) repositoryUser(name, project string) (egress.Dialer, string) {
	who, _ := l.directory.Caller(name)
	return egress.Dialer{
		Net: l.cfg.Net,
		Check: func(protocol string, to netip.AddrPort) error {
			p := l.rulesForDownloads(project)
			if !who.IsAdmin() || (p.Egress != nil && !p.Egress.Allows(protocol, to)) {
				return l.checkDestination(p, protocol, to)
			}
			return nil
		},
	}, fmt.Sprint(name, " ", who.CredentialsSince.UnixNano())
}

// editedProjects returns the projects in which names are chosen by a party that is limited to them: an editor, or a commit.
func (l *leader) editedProjects() []string {
	all := l.directory.EditedProjects()
	if l.repositories == nil { // the term is only beginning
		return all
	}
	for _, w := range l.repositories.Work() {
		all = append(all, w.Project)
	}
	return all
}

// grantFindings returns the grants that the followed repositories of who's projects lack.
func (l *leader) grantFindings(who app.Principal) []app.Finding {
	var apps []app.App
	for _, s := range l.sched.Statuses() {
		apps = append(apps, s.App)
	}

	var all []app.Finding
	for _, r := range l.repositories.Repositories() {
		if who.HasProject(r.Project) {
			all = append(all, l.sched.Project(r.Project).GrantFindings(r.URL, apps)...)
		}
	}
	return all
}
