// Package owners keeps stored work in step with the rights of its owners. app.Work decides which work may continue;
// this package finds the work, and ends the rest.
//
// Begin with Keeper.
package owners

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// sweepInterval is how often Run looks for work that a failed write, or a request in flight, has left behind.
const sweepInterval = time.Minute

// A Source has stored work.
type Source struct {
	List func() []app.Work // need not set Outcome

	// Release ends work, or transfers the work to the project. Release is nil for work that pauses instead, and checks
	// the owner before each action.
	Release func(context.Context, app.Work) error
}

// A Keeper ends the work of users who have left or lost rights. All fields are required. A Keeper is safe for
// concurrent use.
type Keeper struct {
	Sources []Source
	Emit    func(app.Event)
	Log     *slog.Logger

	// Account returns the user who has a name, or the zero value. IsDamaged reports whether that user's record can't be read.
	Account   func(name string) app.Principal
	IsDamaged func(name string) bool

	mu sync.Mutex // held while users change, or work is released
}

// all yields all work with its source.
func (k *Keeper) all(yield func(app.Work, Source) bool) {
	for _, source := range k.Sources {
		for _, w := range source.List() {
			w.Outcome = app.WorkRules[w.Kind].Outcome
			if !yield(w, source) {
				return
			}
		}
	}
}

// Affected returns the work that a user would lose if their account became after, which is zero for a removal. The
// result includes ownerless work that may be the user's, although such work stays.
func (k *Keeper) Affected(name string, after app.Principal) []app.Work {
	before := k.Account(name)
	affected := []app.Work{}
	for w := range k.all {
		if w.Owner.Name == name && w.IsCoveredBy(before) && !w.IsCoveredBy(after) {
			affected = append(affected, w)
		}
		if w.Owner.Name != name && app.UserOf(w.Owner.Name) == name && w.IsCoveredBy(k.Account(w.Owner.Name)) {
			ofUser := w // a named token's work needs the rights of the token's user, too
			ofUser.Owner.ID, ofUser.Owner.Name = before.ID, name
			if !ofUser.IsCoveredBy(after) {
				affected = append(affected, w)
			}
		}
		if w.MayBeLeftBy(before, after) {
			w.Outcome = app.OutcomeStays
			affected = append(affected, w)
		}
	}

	// A password is only replaced once, even if the user and their tokens have all seen it.
	return slices.CompactFunc(affected, func(a, b app.Work) bool { return a.Outcome == app.OutcomeChanges && a.String() == b.String() })
}

// Change calls change, which adds, changes or removes a user or one of their tokens, and then releases the work that
// their rights no longer cover. The user changes first, so that a crash in between leaves nothing that Sweep doesn't find.
func (k *Keeper) Change(ctx context.Context, name string, change func() error) error {
	k.mu.Lock()
	defer k.mu.Unlock()

	if err := change(); err != nil {
		return err
	}
	if err := k.release(ctx, func(w app.Work) bool { return app.UserOf(w.Owner.Name) == name }); err != nil {
		return fmt.Errorf("the user %s was changed, but Lattice has yet to end some of their work, and tries again every minute: %w", name, err)
	}
	return nil
}

// ReleaseSecrets ends the invitations and replaces the passwords that a user has seen, although the user keeps their rights.
func (k *Keeper) ReleaseSecrets(ctx context.Context, name string) error {
	k.mu.Lock()
	defer k.mu.Unlock()

	for w, source := range k.all {
		isSecret := w.Kind == app.WorkInvitation || w.Kind == app.WorkForkPassword
		if !isSecret || w.Owner.Name != name {
			continue
		}
		if err := source.Release(ctx, w); err != nil && !errors.Is(err, app.ErrNotFound) {
			return fmt.Errorf("%s: %w", w, err)
		}
	}
	return nil
}

// Sweep releases all work that the owner's rights no longer cover, and logs failures. Call Sweep before any work runs.
func (k *Keeper) Sweep(ctx context.Context) {
	k.mu.Lock()
	defer k.mu.Unlock()

	err := k.release(ctx, func(w app.Work) bool { return w.Owner.Name != "" && !k.IsDamaged(w.Owner.Name) })
	if err != nil {
		k.Log.Error("can't end the work of a former user, will retry", "err", err)
	}
}

// Run sweeps regularly until ctx is done.
func (k *Keeper) Run(ctx context.Context) error {
	for backoff.Tick(ctx, sweepInterval) {
		k.Sweep(ctx)
	}
	return nil
}

// release releases the selected work that the owner's rights no longer cover. The caller holds k.mu.
func (k *Keeper) release(ctx context.Context, selected func(app.Work) bool) error {
	var failures []error
	for w, source := range k.all {
		if source.Release == nil || !selected(w) || w.IsCoveredBy(k.Account(w.Owner.Name)) {
			continue
		}

		err := source.Release(ctx, w)
		if errors.Is(err, app.ErrNotFound) {
			continue
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", w, err))
			continue
		}

		result := "has ended"
		switch w.Outcome {
		case app.OutcomeStays:
			result = "now belongs to its project"
		case app.OutcomeChanges:
			result = "was replaced"
		}
		k.Emit(app.Event{
			Kind:    app.EventAudit + ".released",
			Index:   app.NoIndex,
			Actor:   app.ActorFromContext(ctx),
			Message: fmt.Sprintf("%s %s, because %s no longer has the rights for it", w, result, w.Owner.Name),
		})
	}

	return errors.Join(failures...)
}

// Findings returns a warning for each record without an owner that who may see.
func (k *Keeper) Findings(who app.Principal) []app.Finding {
	var all []app.Finding
	for w := range k.all {
		isVisible := who.IsAdmin() || (w.Project != "" && who.HasProject(w.Project))
		if !isVisible || w.Outcome == app.OutcomeStays || w.IsCoveredBy(k.Account(w.Owner.Name)) {
			continue
		}

		message := fmt.Sprintf("%s set up %s, and has left or lost the rights for that", w.Owner.Name, w)
		if w.Owner.Name == "" {
			message = fmt.Sprintf("%s is from an earlier version and has no owner, so it won't end when the user who set it up leaves", w)
		}
		all = append(all, app.Finding{Check: "records without an owner", State: app.FindingWarning, Message: message, Fix: w.Advice()})
	}

	return all
}
