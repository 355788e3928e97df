package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/source"
)

// Wait implements 'compose wait'. Wait blocks until the currently running containers of the named services have exited,
// calls exited for each, and returns the last exit code.
func Wait(ctx context.Context, e *apply.Env, p source.ComposeProject, services []string, exited func(app.Instance)) (code int, err error) {
	all, err := Services(ctx, e, p, nil, true)
	if err != nil {
		return 0, err
	}

	ctx, stop := context.WithCancel(ctx)
	defer stop()

	type end struct {
		app.Instance
		err error
	}
	ends := make(chan end)
	n := 0
	for _, s := range all {
		for _, in := range s.Instances {
			if !slices.Contains(services, s.App.ServiceName()) || !in.IsDesired(s.App) || in.State == app.Completed || in.ID == "" {
				continue
			}
			n++
			go func() {
				last, err := awaitExit(ctx, e, in)
				ends <- end{last, err}
			}()
		}
	}
	if n == 0 {
		return 0, apply.Fail(apply.Failed, fmt.Errorf("no containers of %s are running in the project %s", strings.Join(services, ", "), p.Name))
	}

	for range n {
		last := <-ends
		if err = cmp.Or(err, last.err); err != nil {
			stop()
			continue
		}
		code = ExitCode(last.Instance)
		exited(last.Instance)
	}
	return code, err
}

// awaitExit returns the state of an instance after the next exit, or the last known state if the instance is removed.
func awaitExit(ctx context.Context, e *apply.Env, was app.Instance) (last app.Instance, err error) {
	last = was
	_, err = await.Status(ctx, e, was.App, await.NoTimeout, func(s app.Status, _ time.Time) (bool, error) {
		i := slices.IndexFunc(s.Instances, func(in app.Instance) bool { return in.ID == was.ID })
		if i >= 0 {
			last = s.Instances[i]
		}
		return i < 0 || last.State == app.Completed || last.Exits > was.Exits, nil
	})
	return last, apply.IgnoreNotFound(err)
}

// ExitCode returns the code of an instance's last exit.
func ExitCode(in app.Instance) int {
	switch {
	case in.LastExit != nil:
		return in.LastExit.Code
	case in.Succeeded(): // only the containers of Compose services record their exits
		return 0
	}
	return 1
}
