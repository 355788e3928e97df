package apply

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply/manifest"
)

func renameLogDrains(drains []app.LogDrain, rename func(string) string) {
	for i := range drains {
		drains[i].Name = rename(drains[i].Name)
		for k, name := range drains[i].Apps {
			drains[i].Apps[k] = rename(name)
		}
	}
}

// PreviewLogDrains reports which log drains Run would set or remove, and returns their number.
func (e *Engine) PreviewLogDrains(ctx context.Context, d *Deployment) (int, error) {
	return e.putLogDrains(ctx, d.files, true)
}

// putLogDrains sets the log drains that the files describe, removes the set's other drains, and returns the number of
// changes. With dryRun, the changes are only reported. Problems are warnings, because apps can run without log drains.
func (e *Engine) putLogDrains(ctx context.Context, d *Files, dryRun bool) (changed int, err error) {
	if again := d.source.again; again != nil && again.source.LogDrains == digestOf(d.logDrains) { // they may need an admin
		return 0, nil
	}

	all, err := e.Brain.LogDrains(ctx)
	if err != nil {
		return 0, fmt.Errorf("list the log drains: %w", err)
	}

	done := map[bool]string{false: "is", true: "would be"}[dryRun]
	for _, want := range d.logDrains {
		want.ApplySet = d.set
		if i := slices.IndexFunc(all, func(s app.LogDrainStatus) bool { return s.Name == want.Name }); i >= 0 {
			switch set := all[i].ApplySet; {
			case set == "":
				want.ApplySet = "" // somebody has added it
			case set != d.set && d.set != "":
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
		kept := slices.ContainsFunc(d.logDrains, func(want app.LogDrain) bool { return want.Name == have.Name })
		if kept || d.omitsService(have.Apps) || !d.owns(have.Name, have.ApplySet) {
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

// omitsService reports whether any of the apps is missing from the Compose files. Other files and profiles of the
// project may define that app.
func (d *Files) omitsService(apps []string) bool {
	isService := func(s manifest.Spec) bool { return s.App.AppliedFrom != "" }
	return slices.ContainsFunc(d.specs, isService) && slices.ContainsFunc(apps, func(name string) bool {
		return !slices.ContainsFunc(d.specs, func(s manifest.Spec) bool { return s.App.Name == name })
	})
}
