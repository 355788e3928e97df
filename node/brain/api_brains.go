package brain

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"

	"lattice/api"
	"lattice/app"
	"lattice/cluster"
	"lattice/node/host/firewall"
)

// brainsAPI implements server.Brains.
type brainsAPI struct{ l *leader }

func (a brainsAPI) Brains() []app.Brain { return a.l.withProtocols(a.l.roster.Brains()) }

// withProtocols sets the protocols that the brains have last announced in gossip, and returns all.
func (b *brain) withProtocols(all []app.Brain) []app.Brain {
	members := slices.Concat(b.members.Members(), b.members.Gone())
	for i := range all {
		if k := slices.IndexFunc(members, func(m cluster.Member) bool { return m.Name == all[i].Name }); k >= 0 {
			all[i].Protocol = members[k].Meta.Protocol
		}
	}
	return all
}

// onlyBrain implements scheduler.Config.OnlyBrain.
func (b *brain) onlyBrain() string {
	if !b.quorum.Single() {
		return ""
	}
	return b.node
}

func (a brainsAPI) JoinBrain(ctx context.Context, r api.BrainJoinRequest) (api.BrainJoinResponse, error) {
	l := a.l
	if err := l.secrets.CheckBrainToken(r.Token); err != nil {
		return api.BrainJoinResponse{}, err
	}
	if l.roster.Has(r.ID) {
		return api.BrainJoinResponse{ID: r.ID}, nil
	}

	if !l.isBrain(r.Cell) { // otherwise the roster decides
		if err := l.checkCellID(r.Cell, r.RemoteAddr); err != nil {
			return api.BrainJoinResponse{}, err
		}
	}

	// This forgets the options of a former brain of that name. Otherwise the new brain would seem to have removed these
	// options.
	_, err := l.updateSettings(l.node, l.shared.own.ClusterOptions())
	if err := errors.Join(err, l.saveCredentials()); err != nil {
		return api.BrainJoinResponse{}, err
	}

	entry := api.BrainEntry{Name: r.Cell, API: r.API, Peer: r.Peer, Version: r.Version}
	reply, err := l.roster.Add(ctx, entry, func() (api.JoinResponse, error) {
		cert, err := l.secrets.JoinBrain(l.ca, r.Token, r.Cell, []byte(r.CSR), l.cfg.CertificateLife)
		return api.JoinResponse{Certificate: string(cert), Membership: l.membership()}, err
	})
	if err == nil {
		saved, _ := l.stateCopy()
		reply.Copy, _ = json.Marshal(saved) // bytes can always be encoded
		l.admit(ctx, r.Cell, r.RemoteAddr)
		l.log.Info("brain joined", "host", r.Cell, "addr", r.RemoteAddr)
	}
	return reply, err
}

func (a brainsAPI) RemoveBrain(ctx context.Context, name string) error {
	return a.l.roster.Remove(ctx, name)
}

// openRoster loads the list of brains.
func (l *leader) openRoster() (err error) {
	if l.roster, err = l.quorum.Roster(l.store); err != nil {
		return err
	}
	l.leaveOut(l.roster.Damaged())
	l.roster.Emit = l.journal.Emit
	l.roster.CopyImages = l.images.Registry.CopyTo
	return nil
}

// peerNeeds returns the firewall exceptions for traffic between brains. The result doesn't depend on a leader, because
// an election needs these exceptions.
func (b *brain) peerNeeds() (n firewall.Needs) {
	port := b.quorum.PeerPort()
	if port == 0 {
		return n
	}

	n.Cluster = []firewall.Port{firewall.TCP(port)}
	all, _ := b.quorum.Brains()
	for _, other := range all {
		if at, err := netip.ParseAddrPort(other.API); err == nil {
			n.Members = append(n.Members, at.Addr())
		}
	}
	return n
}
