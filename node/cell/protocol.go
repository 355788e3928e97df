package cell

import (
	"context"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/wire"
	"lattice/cluster"
)

// supportedBrain is the agent's client. It takes no orders from brains that are too old, so the containers stay as they are.
type supportedBrain struct {
	*client.Client
	members *cluster.Cluster
}

// WatchDesiredState implements agent.Brain.
func (b supportedBrain) WatchDesiredState(ctx context.Context, cell string, fn func(wire.CellDesiredState) error) error {
	if err := checkBrains(b.members.Members()); err != nil {
		return err
	}
	return b.Client.WatchDesiredState(ctx, cell, fn)
}

// checkBrains returns an error if all the brains among members are unsupported. One isn't enough, because any member can claim
// to be a brain.
func checkBrains(members []cluster.Member) (err error) {
	for _, m := range members {
		if m.Meta.API == "" {
			continue
		}
		if m.Meta.Protocol.IsSupported() {
			return nil
		}
		err = app.TooOld("brain " + m.Name)
	}
	return err
}
