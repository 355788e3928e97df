package execute

import (
	"context"
	"errors"
	"fmt"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
	"lattice/apply"
	"lattice/apply/plan"
)

// rebase adds to s.Want what was changed by hand since the step was planned, for example during a build.
func rebase(e *apply.Env, s *plan.Step, now app.App) {
	if s.Seen == nil || len(appdiff.Diff(*s.Seen, now)) == 0 {
		return
	}

	planned := s.Want.Inherit(*s.Seen)
	s.Want = merge.Rebase(*s.Seen, planned, now)

	if planned.HasGrants() && !now.HasGrants() { // see checkNewMounts
		access := s.Want.Access
		s.Want.Spec = planned.Spec
		s.Want.Access = access
	}

	// The plan's checks of data and downgrades no longer hold after these changes, so the brain has to report a conflict.
	redeployed := s.Seen.Declared != nil && !merge.Equal(s.Seen.Declared, now.Declared)
	replacesImage := now.Image != s.Seen.Image && now.Image != s.Want.Image
	replacesMounts := !merge.Equal(now.Volumes, s.Seen.Volumes) && !merge.Equal(now.Volumes, s.Want.Volumes)
	if redeployed || replacesImage || replacesMounts {
		s.Want.Revision = planned.Revision
	} else if overridden := merge.Overridden(*s.Seen, now, s.Want); len(overridden) > 0 {
		e.Progress.Warn("%s", plan.OverrideWarning(s.App, overridden))
	}
}

// hasNewSource reports whether an app needs no update but of its app.App.Declared, as when a file takes over a setting.
func (c *convergence) hasNewSource(s plan.Step) bool {
	isUnsent := (s.Action == plan.Keep || s.SecretOnly) && !c.leaves(&s)
	return isUnsent && s.Seen != nil && !merge.Equal(s.Seen.Declared, s.Want.Declared)
}

// recordSources updates the apps that only have a new source.
func (c *convergence) recordSources(ctx context.Context) error {
	for _, s := range c.job.Steps {
		if !c.hasNewSource(s) {
			continue
		}

		if err := c.recordSource(ctx, s); err == nil {
			s.Seen.Declared = s.Want.Declared
		} else if !errors.Is(err, app.ErrForbidden) { // an unchanged app needs no permissions
			return fmt.Errorf("record the source of %s: %w", s.App, err)
		}
	}
	return nil
}

// recordSource stores s.Want.Declared in the app as it is now.
func (c *convergence) recordSource(ctx context.Context, s plan.Step) error {
	now, err := c.Brain.App(ctx, s.App)
	if err != nil {
		return err
	}

	now.App.Declared = s.Want.Declared
	_, err = c.Brain.UpdateApp(ctx, now.App, app.RolloutOptions{}, false)
	return err
}
