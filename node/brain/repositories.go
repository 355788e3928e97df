package brain

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"

	"lattice/internal/egress"
	"lattice/node/repositories"
)

// openRepositories loads the repositories that projects are deployed from.
func (l *leader) openRepositories() (err error) {
	l.repositories, err = repositories.Open(repositories.Config{
		Store: l.store, Key: l.store.SecretsKey(), Deployer: l.deploys, Dir: filepath.Join(l.cfg.DataDir, "git-downloads"),
		Disk: l.disk, HookURL: func() string { return l.ingress.HTTPURL(l.webhookHost()) },
		User: l.repositoryUser, Log: l.log.With("part", "repositories"),
	})
	return err
}

// webhookHost returns the host in the URL of webhooks. Only the names below the domain need to be in DNS, and those below localhost
// would make a Git server call itself.
func (l *leader) webhookHost() string {
	if !strings.HasSuffix("."+l.cfg.Domain, ".localhost") {
		return "webhook." + l.cfg.Domain
	}
	host := l.members.Host().String()
	if floating := l.cfg.Router.FloatingAddresses; len(floating) > 0 {
		host = floating[0].String()
	}
	if strings.Contains(host, ":") {
		return "[" + host + "]"
	}
	return host
}

// repositoryUser implements repositories.Config.User. An admin may use a Git server on a machine of the cluster, but
// the project's egress rules apply to everybody.
func (l *leader) repositoryUser(name, project string) (egress.Dialer, string) {
	who, _ := l.directory.Caller(name)
	return egress.Dialer{Check: func(protocol string, to netip.AddrPort) error {
		p := l.sched.Project(project)
		if !who.IsAdmin() || p.Egress != nil && !p.Egress.Allows(protocol, to) {
			return l.checkDestination(p, protocol, to)
		}
		return nil
	}}, fmt.Sprint(name, " ", who.CredentialsSince.UnixNano())
}
