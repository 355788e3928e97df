package cli

import (
	"context"
	"fmt"

	"lattice/app"
)

// fakeDryRun has the instances of a on cell-1, but those beyond the tenth.
func fakeDryRun(a app.App) app.DryRun {
	r := app.DryRun{App: a}
	for i := range a.DesiredInstances() {
		if i < 10 {
			r.Start = append(r.Start, app.Placement{Index: i, Cell: "cell-1", Revision: a.Revision})
		} else {
			r.Unplaceable = append(r.Unplaceable, app.Unplaceable{Index: i, Reason: "needs more than there is"})
		}
	}
	return r
}

func (b *fakeBrain) DryRunCreate(_ context.Context, a app.App) (app.DryRun, error) {
	if _, err := b.Status(a.Name); err == nil {
		return app.DryRun{}, fmt.Errorf("app %q %w", a.Name, app.ErrExists)
	}
	return fakeDryRun(a), nil
}

func (b *fakeBrain) DryRunUpdate(_ context.Context, a app.App, _ app.RolloutOptions) (app.DryRun, error) {
	a.Revision++
	return fakeDryRun(a), nil
}

func (b *fakeBrain) DryRunScale(_ context.Context, name string, n int) (app.DryRun, error) {
	s, err := b.Status(name)
	s.App.Instances = n
	return fakeDryRun(s.App), err
}
