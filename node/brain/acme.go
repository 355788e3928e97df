package brain

import (
	"context"
	"slices"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cluster"
	"lattice/node/config"
	"lattice/node/replica/state"
	"lattice/router/certs/dns01"
)

// ShareACME implements server.CellRouters. The items are private keys, so only nodes with a router have access.
func (c routersAPI) ShareACME(ctx context.Context, cell string, r wire.ACMERequest) (wire.ACMEResponse, error) {
	if !slices.ContainsFunc(c.l.members.Members(), func(m cluster.Member) bool {
		return m.Name == cell && (m.Meta.Router || m.Meta.API != "")
	}) {
		return wire.ACMEResponse{}, app.Forbidden("%s isn't known to run a router, so it gets no certificates", cell)
	}
	if r.Operation == wire.ACMEPresent || r.Operation == wire.ACMECleanUp {
		return c.l.dns01.Do(ctx, r)
	}
	return c.l.acme.Do(ctx, cell, r)
}

func (b *brain) dns01Config(c config.RouterConfig) dns01.Config {
	return dns01.Config{
		Provider:    c.ACMEDNS,
		Credentials: c.ACMEDNSCredentials,
		Resolver:    c.ACMEDNSResolver,
		Allowed:     func(name string) bool { return b.ingress.NeedsCertificate(name) },
		Log:         b.log.With("part", "certificates"),
	}
}

// dns01Problems reports anything that this brain lacks for the DNS challenge, so that the problem is known before a
// failover and a renewal.
func (b *brain) dns01Problems() []app.Problem {
	copied, _ := b.stateCopy()
	settings, _ := state.ReadSettings(copied) // a copy can always be read
	if settings.Cluster["acme-dns"] == "" {
		return nil
	}

	cfg, _ := b.shared.own.WithClusterOptions(settings.Cluster) // the leader reports invalid options
	if err := b.dns01Config(cfg.Router).Check(); err != nil {
		return []app.Problem{{
			What:   "can't use the DNS provider for certificates",
			Error:  err.Error(),
			Since:  b.opened,
			Rule:   app.AlertCertificate,
			Advice: "put the files that --acme-dns and --acme-dns-credentials name on every brain",
		}}
	}
	return nil
}
