package scheduler

import (
	"fmt"
	"maps"

	"lattice/app"
)

// runAsApp returns t with the current settings of the app that t runs as, if any. The task's owner must have the rights
// for these settings now. The caller holds s.mu.
func (s *Scheduler) runAsApp(t app.Task) (app.Task, error) {
	if t.As == "" {
		return t, s.checkTaskConversions(t)
	}

	a, exists := s.apps[t.As]
	unattended := t.Schedule != ""
	switch {
	case !exists:
		return t, app.WithRemedies(app.Invalid("there is no app %s to run as", t.As),
			app.NewRemedy("shows the apps", "list"))
	case a.GuardsData():
		return t, app.Conflict("a failed update may have changed the data of %s: %s", a.Name, app.DataChangedAdvice(a.Name))
	case a.Stopped && unattended:
		return t, app.WithRemedies(app.Conflict("%s is stopped", a.Name), app.NewRemedy("starts it", "start", a.Name))
	}

	if proven := s.fallbackOf(&a); unattended && proven != nil && proven.Revision < a.Revision { // the update may yet fail
		a = withRevision(a, *proven)
	}
	if off := disabledFeature(s.features, a); off != "" {
		return t, app.WithRemedies(app.Invalid("the feature %s is disabled", off),
			app.NewAdminRemedy("enables it", "cluster", "feature", "enable", string(off)))
	}

	t.App = t.RunAs(a)
	unnamed := t.App
	unnamed.ProcessOf = "" // a schedule may have its app's name
	if err := unnamed.Validate(); err != nil {
		return t, fmt.Errorf("run as %s: %w", a.Name, err)
	}
	if err := s.checkTaskConversions(t); err != nil {
		return t, err
	}
	return t, s.mounts(app.ProjectOf(t.Name)).CheckRunAs(s.cfg.Rights(t.Owner), t.App)
}

// resolveTask is runAsApp for a new task or schedule. The caller doesn't hold s.mu.
func (s *Scheduler) resolveTask(t app.Task) (app.Task, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	t, err := s.runAsApp(t)
	if err != nil || t.As == "" {
		return t, err
	}
	return t, t.CheckLeftData(s.apps[t.As])
}

// taskSecrets returns the versions of the secrets for a result of runAsApp: the app's versions, which are older after a
// rollback, and otherwise the newest. The caller holds s.mu.
func (s *Scheduler) taskSecrets(t app.Task) map[string]string {
	versions := s.newestSecrets(&t.App)
	if t.As != "" && versions != nil {
		maps.Copy(versions, t.App.SecretVersions)
	}
	return versions
}

// currentTaskSecrets is taskSecrets for a caller that doesn't hold s.mu.
func (s *Scheduler) currentTaskSecrets(t app.Task) map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.taskSecrets(t)
}
