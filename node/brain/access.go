package brain

import (
	"context"
	"net"
	"strconv"
	"strings"

	"lattice/node/config"
	"lattice/node/replica/state"
	"lattice/node/run"
)

// Access returns the addresses and credentials that a client needs to connect to the brain of this machine, or a zero
// Ready if there is no brain.
func Access(c config.BrainConfig) (Ready, error) {
	a, err := state.ReadAccess(c)
	if a == (state.Access{}) {
		return Ready{}, err
	}
	return Ready{
		LocalAPI: a.LocalAPI,
		API:      a.API,
		CA:       a.CA,
		Token:    a.Token,
		Domain:   a.Domain,
		Address:  joinAddress(a.Host, a.Port),
		DataDir:  c.DataDir,
	}, nil
}

// apiAddress returns an address at which this host reaches the API.
func (b *brain) apiAddress() string { return localAddress(b.apiLn.Addr()) }

// localAddress returns an address at which this host reaches a listener.
func localAddress(addr net.Addr) string {
	host, port, _ := net.SplitHostPort(addr.String())
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

// readyInfo describes a brain that has started.
func (b *brain) readyInfo(ctx context.Context) Ready {
	j := b.credentials.Get()
	r := Ready{
		Roles:        "brain",
		API:          "https://" + b.apiAddress(),
		CA:           j.CA,
		Domain:       j.Domain,
		RouterURL:    b.ingress.HTTPURL(j.Domain),
		AppsURL:      b.ingress.Routers(j.Domain).DomainURL(),
		Note:         strings.TrimSpace(b.ingress.Note + "\n" + b.openedNote),
		IsLocalOnly:  b.cfg.IsLocalOnly(b.binding.get()),
		Address:      joinAddress(b.members.Host().String(), strconv.Itoa(run.Port(b.apiLn))),
		DataDir:      b.cfg.DataDir,
		CloudFoundry: b.cfg.CloudFoundry,
		Firewall:     b.firewall.Wait(ctx),
	}

	if b.localCell != "" {
		r.Roles = "brain and cell"
	}
	if l := b.leader.Load(); l != nil {
		r.Token = l.directory.AdminToken()
		r.HasApps = len(l.sched.Statuses()) > 0
		r.Note = strings.TrimSpace(r.Note + "\n" + l.storeNote())
	} else if stored, err := Access(b.cfg); err == nil {
		r.Token = stored.Token
		r.HasApps = true
	}
	return r
}

// storeNote tells the user what has happened to the store at the start of the term, or returns "".
func (l *leader) storeNote() string {
	if l.hasLostStore {
		return "The brain's store was missing, so it has begun an empty one. Restore a backup with 'lattice brain restore --force FILE', " +
			"or take over the apps that still run with 'ltc cluster adopt'."
	}
	if m := l.store.Migration(); m.From != 0 {
		return "The brain's store was migrated for this version. Its former content is in " + m.Copy + "."
	}
	return ""
}

// joinAddress returns the address for --join, without the API's default port.
func joinAddress(host, port string) string {
	if port == "7443" {
		return host
	}
	return net.JoinHostPort(host, port)
}
