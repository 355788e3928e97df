package scheduler

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// Features returns all features by name.
func (s *Scheduler) Features() []app.Feature {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.features)
}

// SetFeature enables or disables a feature. While a feature is disabled, the instances of apps that need the feature
// are stopped. The error is app.ErrNotFound if there is no such feature.
func (s *Scheduler) SetFeature(ctx context.Context, name string, enabled bool) (app.Feature, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	s.mu.Lock()
	i := slices.IndexFunc(s.features, func(f app.Feature) bool { return f.Name == name })
	if i < 0 {
		s.mu.Unlock()
		return app.Feature{}, fmt.Errorf("feature %q %w", name, app.ErrNotFound)
	}

	f := s.features[i]
	var apps []app.App
	for _, a := range s.apps {
		if a.RequiredFeature() == name {
			apps = append(apps, a)
		}
	}
	s.mu.Unlock()
	if f.Enabled == enabled {
		return f, nil
	}

	f.Enabled = enabled
	f.ChangedAt = time.Now().UTC()
	f.ChangedBy = app.ActorFromContext(ctx)
	if err := s.commit(app.StoreChange{PutFeatures: []app.Feature{f}, PutApps: apps}); err != nil {
		return app.Feature{}, err
	}

	s.emitFeatureEvents(ctx, f, apps)
	s.planRequested.Notify()
	return f, nil
}

func (s *Scheduler) emitFeatureEvents(ctx context.Context, f app.Feature, apps []app.App) {
	kind := app.EventFeatureEnabled
	appKind := app.EventAppStarted
	state := "enabled"
	effect := "start again"

	if !f.Enabled {
		kind = app.EventFeatureDisabled
		appKind = app.EventAppStopped
		state = "disabled"
		effect = "stop"
	}

	s.cfg.EmitEvent(app.Event{
		Kind:    kind,
		Index:   app.NoIndex,
		Actor:   f.ChangedBy,
		Message: fmt.Sprintf("%s is %s: %d apps need it and %s", f.Name, state, len(apps), effect),
	})
	for _, a := range apps {
		s.emitAppEvent(ctx, appKind, a.Name, "the feature %s is %s", f.Name, state)
	}
}

// applyFeatures sets DisabledBy of all apps in c, according to the features after c.
func (s *Scheduler) applyFeatures(c app.StoreChange) {
	s.mu.Lock()
	now := mergeFeatures(s.features, c.PutFeatures)
	s.mu.Unlock()
	for i := range c.PutApps {
		c.PutApps[i].DisabledBy = disabledFeature(now, c.PutApps[i])
	}
}

// disabledFeature returns the disabled feature that an app needs, or "".
func disabledFeature(all []app.Feature, a app.App) string {
	for _, f := range all {
		if !f.Enabled && a.RequiredFeature() == f.Name {
			return f.Name
		}
	}
	return ""
}

// mergeFeatures returns all with the changed features replaced. Features that this version
// doesn't know are ignored.
func mergeFeatures(all, changed []app.Feature) []app.Feature {
	all = slices.Clone(all)
	for _, c := range changed {
		for i, f := range all {
			if f.Name == c.Name {
				c.Description = f.Description
				all[i] = c
			}
		}
	}
	return all
}
