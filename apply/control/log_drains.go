package control

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
)

// PutLogDrains sets the log drains that the files describe, removes the set's other drains, and returns the number of
// changes. With dryRun, the changes are only reported. Problems are warnings, because apps can run without log drains.
func PutLogDrains(ctx context.Context, e *apply.Env, d *source.Files, dryRun bool) (changed int, err error) {
	changes, err := PlanLogDrains(ctx, e, d)
	if err != nil {
		return 0, err
	}
	return changes.Apply(ctx, e, dryRun)
}

// LogDrainChanges is the plan of PutLogDrains. The zero value changes nothing.
type LogDrainChanges struct {
	Put    []app.LogDrain // some may be as they are
	Remove []string
}

// PlanLogDrains returns what PutLogDrains would do now.
func PlanLogDrains(ctx context.Context, e *apply.Env, d *source.Files) (c LogDrainChanges, err error) {
	if d.KeepsLogDrains() { // they may need an admin
		return c, nil
	}

	all, err := e.Brain.LogDrains(ctx)
	if err != nil {
		return c, fmt.Errorf("list the log drains: %w", err)
	}

	for _, want := range d.LogDrains {
		want.ApplySet = d.Set
		if i := slices.IndexFunc(all, func(s app.LogDrainStatus) bool { return s.Name == want.Name }); i >= 0 {
			switch set := all[i].ApplySet; {
			case set == "":
				want.ApplySet = "" // somebody has added it
			case set != d.Set && d.Set != "":
				e.Progress.Warn("the log drain %s belongs to the set %s: rename one of the two", want.Name, set)
				continue
			}
		}
		c.Put = append(c.Put, want)
	}

	for _, have := range all {
		kept := slices.ContainsFunc(d.LogDrains, func(want app.LogDrain) bool { return want.Name == have.Name })
		if !kept && !d.OmitsService(have.Apps) && d.Owns(have.Name, have.ApplySet) {
			c.Remove = append(c.Remove, have.Name)
		}
	}
	return c, nil
}

// Apply makes the changes, and returns like PutLogDrains.
func (c LogDrainChanges) Apply(ctx context.Context, e *apply.Env, dryRun bool) (changed int, err error) {
	done := map[bool]string{false: "is", true: "would be"}[dryRun]
	for _, want := range c.Put {
		differs, err := e.Brain.PutLogDrain(ctx, want, dryRun)
		if err != nil {
			e.Progress.Warn("logs aren't forwarded by %s: %v", want.Name, err)
		} else if differs {
			changed++
			e.Progress.Info("The log drain %s %s set.", want.Name, done)
		}
	}

	for _, name := range c.Remove {
		if !dryRun {
			err = e.Brain.RemoveLogDrain(ctx, name)
		}
		if errors.Is(err, app.ErrNotFound) { // it has gone with its service
			continue
		}
		if err != nil {
			return changed, fmt.Errorf("remove the log drain %s: %w", name, err)
		}

		changed++
		e.Progress.Info("The log drain %s %s removed.", name, done)
	}
	return changed, nil
}
