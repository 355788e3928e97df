package apply

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply/compose"
)

// Services returns a project's apps and tasks in the cluster: the Compose services named in only, or else all for which
// p.Has is true. With orphans, the result includes inactive profiles and other files' services. A name that is neither
// in the files nor in the cluster is an error.
func (e *Engine) Services(ctx context.Context, p ComposeProject, only []string, orphans bool,
) (apps []app.Status, tasks []app.Task, err error) {
	if apps, err = e.Brain.Apps(ctx); err == nil {
		tasks, err = e.Brain.Tasks(ctx)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("list the services: %w", err)
	}

	found := map[string]bool{}
	other := func(name, set string) bool {
		found[name] = set != ""
		if set == "" || app.ProjectOf(name) != p.Name {
			return true
		}
		if len(only) > 0 {
			return !slices.ContainsFunc(only, func(service string) bool { return p.AppName(service) == name })
		}
		return !orphans && !p.Has(name)
	}

	apps = slices.DeleteFunc(apps, func(s app.Status) bool { return other(s.App.Name, s.App.ApplySet) })
	tasks = slices.DeleteFunc(tasks, func(t app.Task) bool { return other(t.Name, t.App.ApplySet) })
	for _, service := range only {
		if name := p.AppName(service); !found[name] && (p.Files == nil || !p.Has(name)) {
			return nil, nil, fail(BadInput, &compose.NoServiceError{Service: service})
		}
	}
	return apps, tasks, nil
}
