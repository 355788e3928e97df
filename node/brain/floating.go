package brain

import (
	"context"

	"lattice/app"
	"lattice/cluster"
	"lattice/diagnose/doctor"
)

// reportFloating emits an event whenever another router holds a floating address, until ctx is done.
func (l *leader) reportFloating(ctx context.Context) error {
	// The journal knows what earlier terms have reported. Gossip doesn't, since an address often moves during the election.
	reported := map[string]string{} // the last message about each address
	for _, e := range l.journal.Tail(app.EventQuery{Kind: app.EventFloatingMoved, Limit: -1}) {
		reported[e.Subject] = e.Message
	}

	for {
		changed := l.members.Changed()
		for _, a := range cluster.FloatingAddresses(l.members.Members()) {
			if len(a.Holders) != 1 {
				continue
			}
			addr := a.Address.String()
			if message := a.Holders[0] + " holds the floating address " + addr; message != reported[addr] {
				reported[addr] = message
				l.journal.Emit(app.Event{Kind: app.EventFloatingMoved, Index: app.NoIndex, Subject: addr, Message: message})
			}
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// checkFloating returns a finding for each floating address.
func (b *brain) checkFloating() (all []app.Finding) {
	members := b.members.Members()
	routers := 0
	for _, m := range members {
		if m.Meta.Router || m.Meta.API != "" {
			routers++
		}
	}

	for _, a := range cluster.FloatingAddresses(members) {
		all = append(all, doctor.FloatingAddress(a, routers))
	}
	return all
}
