package exec

import (
	"cmp"
	"fmt"
	"slices"

	"lattice/app"
)

// FindInstance returns the app's instance with the given index. For app.NoIndex, the result is the first running
// instance, or else a Compose service's container without a process, which only allows copies. If no instance
// qualifies, the error describes the app's state.
func FindInstance(st app.Status, index int) (app.Instance, error) {
	name := st.App.Name
	if index != app.NoIndex && !slices.ContainsFunc(st.Instances, func(in app.Instance) bool { return in.Index == index }) {
		return app.Instance{}, fmt.Errorf("instance %s/%d does not exist: %w", name, index, noSuchInstance(st))
	}

	why := error(nil)
	all := slices.Clone(st.Instances)
	slices.SortStableFunc(all, func(a, b app.Instance) int {
		return cmp.Or(cmp.Compare(preference(a), preference(b)), cmp.Compare(a.Index, b.Index))
	})

	for _, in := range all {
		if index != app.NoIndex && in.Index != index {
			continue
		}
		if in.Paused {
			why = app.Invalid("%s is paused: 'ltc compose unpause' lets it continue", in.Name())
		} else if in.HasProcess() && (!in.Stopping || (in.IsKept() && st.App.Stopped)) {
			return in, nil
		}
		if why == nil {
			why = notRunningError(in)
		}
	}

	if i := slices.IndexFunc(all, func(in app.Instance) bool { return in.AtRest() && (index == app.NoIndex || in.Index == index) }); i >= 0 {
		return all[i], nil
	}
	if why == nil && st.App.Stopped {
		why = app.WithRemedies(app.Conflict("%s is stopped, and has no instances", name), app.NewRemedy("starts it", "start", name))
	}
	if why == nil {
		why = app.Conflict("%s has no instances: scale or start it first", name)
	}
	return app.Instance{}, why
}

// preference ranks the instances a user most likely means; lower is better.
func preference(in app.Instance) int {
	switch {
	case in.Started() && !in.Leaving():
		return 0
	case in.Started():
		return 1
	case in.GUID != "":
		return 2
	}
	return 3
}

func noSuchInstance(st app.Status) error {
	if len(st.Instances) == 0 {
		return fmt.Errorf("%s has no instances: %w", st.App.Name, app.ErrNotFound)
	}
	most := slices.MaxFunc(st.Instances, func(a, b app.Instance) int { return a.Index - b.Index }).Index
	if most == 0 {
		return fmt.Errorf("%s has only instance 0: %w", st.App.Name, app.ErrNotFound)
	}
	return fmt.Errorf("%s has instances 0 to %d: %w", st.App.Name, most, app.ErrNotFound)
}

func notRunningError(in app.Instance) error {
	if in.Reason != "" {
		return app.Conflict("%s is not running, it is %s (%s)", in.Name(), in.State.Text(), in.Reason)
	}
	return app.Conflict("%s is not running, it is %s", in.Name(), in.State.Text())
}

// FindTask returns the running container of a task.
func FindTask(t app.Task) (app.Instance, error) {
	if t.Instance == nil || t.Instance.GUID == "" || t.State == app.Completed {
		return app.Instance{}, app.Conflict("task %s is not running, it is %s", t.Name, t.State.Text())
	}
	return *t.Instance, nil
}
