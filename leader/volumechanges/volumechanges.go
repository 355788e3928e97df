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
	"time"

	"lattice/app"
	"lattice/operations"
	"lattice/scheduler/volumes"
)

// A Goal describes the record that a volume has once an operation is done. A zero field matches any value.
type Goal struct {
	ID    string        `json:"id"` // required
	Key   app.VolumeKey `json:"key,omitzero"`
	Cell  string        `json:"cell,omitempty"`  // required for a new volume
	Epoch uint64        `json:"epoch,omitempty"` // at least
	Base  string        `json:"base,omitempty"`

	IsNew    bool   `json:"new,omitempty"`      // the operation makes the volume, which is a spare until it is recorded
	Original string `json:"original,omitempty"` // the ID of the volume that a new one is a copy of, if there may be no backup

	NeedsCheck bool `json:"needs_check,omitempty"` // a restore is only done when the volume is in use, and its apps work on it
}

var recovery = operations.Recovery[[]Goal]{Kinds: []app.OperationKind{
	app.OperationRestore, app.OperationImport, app.OperationClone, app.OperationMove, app.OperationFailover,
}}

// Expect stores the goals of the operation of ctx, if there is one. Work calls it before it makes or changes the volumes.
func Expect(ctx context.Context, goals ...Goal) { recovery.Checkpoint(ctx, goals) }

// Register lets r settle the operations that have called Expect. finishRestore puts restored volumes to use, and checks their apps. It may
// get the same volumes again.
func Register(r *operations.Runner, controller *volumes.Controller, finishRestore func(context.Context, []app.VolumeKey) error) {
	recovery.Register(r, func(ctx context.Context, o app.Operation, goals []Goal) error {
		ctx = app.WithPrincipal(operations.ForUndo(ctx), app.System())
		v := judge(goals, controller.List(), nil)
		if len(v.reached) < len(goals) {
			heard := awaitReports(ctx, controller, cellsOf(goals, controller.List()))
			v = judge(goals, controller.List(), heard)
		}

		if len(v.reached) == len(goals) && o.Kind == app.OperationRestore {
			return finishRestore(ctx, v.unchecked)
		}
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

// reportTimeout is how long a cell may take to come back, for example from the power cut that has stopped the leader.
const reportTimeout = 2 * time.Minute

// awaitReports returns the cells that have listed their volumes within reportTimeout.
func awaitReports(ctx context.Context, controller *volumes.Controller, cells []string) (heard []string) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return slices.DeleteFunc(cells, func(cell string) bool { return controller.WaitReport(ctx, cell) != nil })
}

// cellsOf returns the cells of the new volumes and of their originals.
func cellsOf(goals []Goal, all []app.VolumeStatus) (cells []string) {
	for _, g := range goals {
		if g.IsNew {
			cells = append(cells, g.Cell)
		}
		if i := slices.IndexFunc(all, Goal{ID: g.Original}.isReachedBy); i >= 0 {
			cells = append(cells, all[i].Cell)
		}
	}
	return cells
}

// A verdict says what has become of an operation's goals.
type verdict struct {
	reached   []string        // the names of the volumes
	unchecked []app.VolumeKey // those of them with NeedsCheck
	unheard   []string        // the cells that may have a new volume

	// These are the spares that the operation has made.
	discard []app.VolumeStatus
	keep    []app.VolumeStatus
}

func (g Goal) isReachedBy(v app.VolumeStatus) bool {
	isRecorded := v.State != app.VolumeSpare && !v.Removing
	hasKey := g.Key == app.VolumeKey{} || g.Key == v.VolumeKey
	hasCell := g.Cell == "" || g.Cell == v.Cell
	hasEpoch := v.Epoch >= g.Epoch && (g.Base == "" || g.Base == v.Base)
	return g.ID == v.ID && isRecorded && hasKey && hasCell && hasEpoch
}

// judge compares goals with all volumes of the cluster. heard are the cells that have listed theirs. A spare stays unless its
// original is known to be intact, because the leader may have died with the machine that the volume was leaving.
func judge(goals []Goal, all []app.VolumeStatus, heard []string) (v verdict) {
	for _, g := range goals {
		if i := slices.IndexFunc(all, g.isReachedBy); i >= 0 {
			v.reached = append(v.reached, all[i].VolumeKey.String())
			if g.NeedsCheck {
				v.unchecked = append(v.unchecked, all[i].VolumeKey)
			}
			continue
		}

		i := slices.IndexFunc(all, func(s app.VolumeStatus) bool { return s.ID == g.ID && s.State == app.VolumeSpare })
		isIntactOriginal := func(o app.VolumeStatus) bool {
			return Goal{ID: g.Original}.isReachedBy(o) && !o.IsLost() && slices.Contains(heard, o.Cell)
		}
		switch {
		case !g.IsNew:
		case i < 0 && !slices.Contains(heard, g.Cell) && !slices.Contains(v.unheard, g.Cell):
			v.unheard = append(v.unheard, g.Cell)
		case i < 0:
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
	for _, cell := range v.unheard {
		text += fmt.Sprintf("\nCell %s doesn't answer, and may have a copy that had arrived: see 'ltc volumes' when it's back", cell)
	}
	for _, spare := range v.keep {
		text += fmt.Sprintf("\nIts copy of %s is left on cell %s as a spare: if you don't need it, 'ltc volume remove %s' deletes it",
			spare.VolumeKey, spare.Cell, spare.ID)
	}
	return errors.New(text)
}
