package control

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
)

// PutLogDrains sets the log drains that the files describe, removes the set's other drains, and returns the number of
// changes. With dryRun, the changes are only reported. Problems are warnings, because apps can run without log drains.
func PutLogDrains(ctx context.Context, e *apply.Env, d *source.Files, dryRun bool) (changed int, err error) {
	if d.KeepsLogDrains() { // they may need an admin
		return 0, nil
	}

	all, err := e.Brain.LogDrains(ctx)
	if err != nil {
		return 0, fmt.Errorf("list the log drains: %w", err)
	}

	done := map[bool]string{false: "is", true: "would be"}[dryRun]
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

		differs, err := e.Brain.PutLogDrain(ctx, want, dryRun)
		if err != nil {
			e.Progress.Warn("logs aren't forwarded by %s: %v", want.Name, err)
		} else if differs {
			changed++
			e.Progress.Info("The log drain %s %s set.", want.Name, done)
		}
	}

	for _, have := range all {
		kept := slices.ContainsFunc(d.LogDrains, func(want app.LogDrain) bool { return want.Name == have.Name })
		if kept || d.OmitsService(have.Apps) || !d.Owns(have.Name, have.ApplySet) {
			continue
		}
		if !dryRun {
			if err := e.Brain.RemoveLogDrain(ctx, have.Name); err != nil {
				return changed, fmt.Errorf("remove the log drain %s: %w", have.Name, err)
			}
		}

		changed++
		e.Progress.Info("The log drain %s %s removed.", have.Name, done)
	}

	return changed, nil
}
