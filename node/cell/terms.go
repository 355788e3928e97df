package cell

import (
	"context"
	"log/slog"
	"slices"

	"lattice/api/client"
	"lattice/auth"
	"lattice/cluster"
)

// newFence returns a fence for a client of the brain. The IDs of refused stores are saved with the cell's credentials.
func newFence(s *auth.Credentials, log *slog.Logger) *client.Fence {
	return client.NewFence(s.Get().Superseded, func(stores []string) {
		err := s.Update(func(j *auth.CredentialsFile) {
			j.Superseded = slices.Compact(slices.Sorted(slices.Values(slices.Concat(j.Superseded, stores))))
		})
		if err != nil {
			log.Error("can't save that the cluster was recovered: after a restart, this cell could follow the lost brains again", "err", err)
		}
	})
}

// followTerms drops the connections of brain whenever gossip announces a later term, until ctx is done. If the old
// leader was cut off, the connections would otherwise stay silent until a timeout.
func followTerms(ctx context.Context, members *cluster.Cluster, brain *client.Client) error {
	for handled := uint64(0); ; {
		changed := members.Changed()
		var leader cluster.Meta
		for _, m := range members.Members() {
			if m.Meta.Term > leader.Term {
				leader = m.Meta
			}
		}

		if known := brain.Term().Number; known != 0 && leader.Term > known && leader.Term != handled {
			handled = leader.Term
			url := "https://" + leader.API
			if !slices.Contains(brain.Addresses(), url) { // any member can announce anything
				url = brain.URL()
			}
			if err := brain.Reconnect(url); err != nil {
				return err
			}
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}
