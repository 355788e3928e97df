// Package volumechanges settles the restores, imports, clones, moves and failovers whose leader has stopped. Each of them copies data
// first, and then changes the records of its volumes in one transaction. The records therefore say whether it's done, and otherwise only
// the copies have to go.
package volumechanges

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/operations"
	"lattice/scheduler/volumes"
)

// A Goal describes the record that a volume has once an operation is done. A zero field matches any value.
type Goal struct {
	ID    string        `json:"id"` // required
	Key   app.VolumeKey `json:"key,omitzero"`
	Cell  string        `json:"cell,omitempty"`
	Epoch uint64        `json:"epoch,omitempty"`
	Base  string        `json:"base,omitempty"`

	IsNew    bool   `json:"new,omitempty"`      // the operation makes the volume, which is a spare until it is recorded
	Original string `json:"original,omitempty"` // the ID of the volume that a new one is a copy of, if there may be no backup
}

var recovery = operations.Recovery[[]Goal]{Kinds: []app.OperationKind{
	app.OperationRestore, app.OperationImport, app.OperationClone, app.OperationMove, app.OperationFailover,
}}

// Expect stores the goals of the operation of ctx, if there is one. Work calls it before it makes or changes the volumes.
func Expect(ctx context.Context, goals ...Goal) { recovery.Checkpoint(ctx, goals) }

// Register lets r settle the operations that have called Expect.
func Register(r *operations.Runner, controller *volumes.Controller) {
	recovery.Register(r, func(ctx context.Context, _ app.Operation, goals []Goal) error {
		ctx = app.WithPrincipal(operations.ForUndo(ctx), app.System())
		v := judge(goals, controller.List())
		if len(v.reached) == len(goals) {
			return nil
		}

		for _, spare := range v.discard {
			if err := controller.RemoveVolume(ctx, spare.ID); err != nil {
				v.keep = append(v.keep, spare)
			}
		}
		return v.failure()
	})
}

// A verdict says what has become of an operation's goals.
type verdict struct {
	reached []string // the names of the volumes

	// These are the spares that the operation has made.
	discard []app.VolumeStatus
	keep    []app.VolumeStatus
}

func (g Goal) isReachedBy(v app.VolumeStatus) bool {
	isRecorded := v.State != app.VolumeSpare && !v.Removing
	hasKey := g.Key == app.VolumeKey{} || g.Key == v.VolumeKey
	hasCell := g.Cell == "" || g.Cell == v.Cell
	hasEpoch := (g.Epoch == 0 || g.Epoch == v.Epoch) && (g.Base == "" || g.Base == v.Base)
	return g.ID == v.ID && isRecorded && hasKey && hasCell && hasEpoch
}

// judge compares goals with all volumes of the cluster. A spare stays if it may be the only copy within reach.
func judge(goals []Goal, all []app.VolumeStatus) (v verdict) {
	for _, g := range goals {
		if i := slices.IndexFunc(all, g.isReachedBy); i >= 0 {
			v.reached = append(v.reached, all[i].VolumeKey.String())
			continue
		}

		i := slices.IndexFunc(all, func(s app.VolumeStatus) bool { return s.ID == g.ID && s.State == app.VolumeSpare })
		isIntactOriginal := func(o app.VolumeStatus) bool {
			return Goal{ID: g.Original}.isReachedBy(o) && !o.IsLost() && !o.CellUnavailable
		}
		switch {
		case i < 0 || !g.IsNew:
		case g.Original == "" || slices.ContainsFunc(all, isIntactOriginal):
			v.discard = append(v.discard, all[i])
		default:
			v.keep = append(v.keep, all[i])
		}
	}
	return v
}

// failure says what an operation has left that hasn't reached all its goals.
func (v verdict) failure() error {
	text := "it hasn't changed any volume: run the command again"
	if len(v.reached) > 0 { // the brain records a volume that a cell reports, unless its name is taken
		text = fmt.Sprintf("only %s had arrived: run the command again", strings.Join(v.reached, ", "))
	}
	for _, spare := range v.keep {
		text += fmt.Sprintf("\nIts copy of %s is left on cell %s as a spare: 'ltc volume remove %s' deletes it",
			spare.VolumeKey, spare.Cell, spare.ID)
	}
	return errors.New(text)
}
