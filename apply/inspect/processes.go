package inspect

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/source"
)

// MaxSessionOutput is how much of its end SessionOutput keeps, in bytes.
const MaxSessionOutput = 4 << 20

// A ServiceContainer is a container of a Compose service.
type ServiceContainer struct {
	App      app.App
	Instance app.Instance
}

// Name returns Docker's name for the container.
func (c ServiceContainer) Name() string { return c.App.ContainerName(c.Instance.Index) }

// Runs reports whether the container has a process.
func (c ServiceContainer) Runs() bool {
	return c.Instance.HasProcess()
}

// ServiceContainers returns the containers of the named services, or of all services. Each service's containers are
// ordered by number, and one-off containers come last. Each number appears only once, even during an update.
// Containers that are being started are waited for, up to 10 seconds.
func ServiceContainers(ctx context.Context, e *apply.Env, p source.ComposeProject, services ...string) ([]ServiceContainer, error) {
	apps, err := e.Brain.Apps(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the services: %w", err)
	}

	apps = slices.DeleteFunc(apps, func(s app.Status) bool {
		named := slices.ContainsFunc(services, func(name string) bool { return p.AppName(name) == s.App.Name || name == s.App.ServiceName() })
		return app.ProjectOf(s.App.Name) != p.Name || s.App.Image == "" || (len(services) > 0 && !named)
	})
	if err := await.Launches(ctx, e, apps); err != nil {
		return nil, err
	}

	var own, oneOffs []ServiceContainer
	for _, s := range apps {
		for i, in := range s.Instances { // in the order of app.SortInstances
			leaving := in.Stopping && !(in.IsKept() && s.App.Stopped) // a container that is only being stopped stays
			c := ServiceContainer{s.App, in}
			switch {
			case in.Stray, leaving, in.State == app.Unclaimed, i > 0 && s.Instances[i-1].Index == in.Index:
			case s.App.Origin.OneOff:
				oneOffs = append(oneOffs, c)
			default:
				own = append(own, c)
			}
		}
	}

	return append(own, oneOffs...), nil
}

// RunningContainer returns the service's container with the given number, counting from 1, or the first running
// container if number is 0.
func RunningContainer(ctx context.Context, e *apply.Env, p source.ComposeProject, service string, number int) (ServiceContainer, error) {
	all, err := ServiceContainers(ctx, e, p, service)
	if err != nil {
		return ServiceContainer{}, err
	}

	i := slices.IndexFunc(all, func(c ServiceContainer) bool {
		return c.Runs() && (number == 0 || (c.Instance.Index == number-1 && !c.App.Origin.OneOff))
	})
	switch {
	case i < 0 && number != 0:
		return ServiceContainer{}, apply.Fail(apply.Failed, fmt.Errorf("service %q is not running container #%d", service, number))
	case i < 0:
		return ServiceContainer{}, apply.Fail(apply.Failed, fmt.Errorf("service %q is not running", service))
	case all[i].Instance.Paused:
		return all[i], apply.Fail(apply.Failed, fmt.Errorf("%s is paused: '%s compose unpause %s' lets it continue", all[i].Name(),
			e.ProgramName(), service))
	}
	return all[i], nil
}

// Top returns a row for each process in the running containers of some services, or of all: the service, the container's number,
// and the columns of ps -f. Paused containers are left out, with a warning.
func Top(ctx context.Context, e *apply.Env, p source.ComposeProject, services []string) (rows [][]string, err error) {
	all, err := ServiceContainers(ctx, e, p, services...)
	if err != nil {
		return nil, err
	}

	slices.SortFunc(all, func(a, b ServiceContainer) int { return strings.Compare(a.Name(), b.Name()) })
	lists := make([]string, len(all))
	errs := make([]error, len(all))
	var listing sync.WaitGroup

	for i, c := range all {
		if c.Instance.Paused {
			e.Progress.Warn("%s is paused, so its processes can't be listed", c.Name())
		} else if c.Runs() && !c.Instance.IsKept() && c.App.IsFromCompose() {
			e.Progress.Warn("%s runs as a plain app, so its processes can't be listed until the next 'up'", c.Name())
		} else if c.Runs() {
			listing.Go(func() { lists[i], errs[i] = listProcesses(ctx, e, c) })
		}
	}
	listing.Wait()
	for i, c := range all {
		number := strconv.Itoa(c.Instance.Index + 1)
		if c.App.Origin.OneOff {
			number = ""
		}
		for line := range strings.Lines(lists[i]) {
			rows = append(rows, append([]string{c.App.ServiceName(), number}, strings.Split(strings.TrimSpace(line), "\t")...))
		}
	}
	return rows, errors.Join(errs...)
}

func listProcesses(ctx context.Context, e *apply.Env, c ServiceContainer) (string, error) {
	list, code, err := SessionOutput(ctx, e, c.App.Name, c.Instance.Index, sessions.Request{Kind: sessions.KindTop})
	if err == nil && code != 0 {
		err = errors.New(cmp.Or(strings.TrimSpace(list), "exit code "+strconv.Itoa(code)))
	}
	if err != nil {
		return "", fmt.Errorf("list the processes of %s: %w", c.Name(), err)
	}
	return list, nil
}

// SessionOutput runs a session without input, and returns the combined output and the exit code.
func SessionOutput(ctx context.Context, e *apply.Env, name string, index int, r sessions.Request) (output string, code int, err error) {
	link, err := e.Brain.Exec(ctx, name, index, r)
	if err != nil {
		return "", 0, err
	}
	defer link.Abort()
	defer context.AfterFunc(ctx, link.Abort)()

	var all []byte
	for {
		ch, data, err := link.Receive()
		switch {
		case err != nil:
			return "", 0, cmp.Or(ctx.Err(), err)
		case ch == sessions.ChanStdout, ch == sessions.ChanStderr:
			all = append(all[max(0, len(all)-MaxSessionOutput):], data...)
		case ch == sessions.ChanEnd:
			var end sessions.End
			if err = json.Unmarshal(data, &end); err == nil && end.Reason != "" {
				err = errors.New(end.Reason)
			}
			return string(all), end.Code, err
		}
	}
}
