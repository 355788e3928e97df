package execute

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/control"
	"lattice/apply/inspect"
	"lattice/apply/manifest"
	"lattice/apply/plan"
)

// A OneOff describes how the container of 'compose run' differs from the service's containers, apart from
// source.Source.Override.
type OneOff struct {
	Name       string // of the container; empty: PROJECT-SERVICE-run-RANDOM
	AutoRemove bool   // remove the container, including anonymous volumes, on exit
	Attached   bool   // the caller opens a session of sessions.KindAttach next
	UseAliases bool   // make the container reachable by the service's names too
}

// of returns the app for a one-off container of a service.
func (o OneOff) of(service app.App) app.App {
	a := service.WithDefaults()
	name, project := app.SplitName(a.Name)
	suffix := "-run-" + strings.ReplaceAll(app.NewGUID(), "-", "")[:12]
	if o.Name == "" {
		o.Name = project + "-" + a.ServiceName() + suffix
	}
	a.Origin.Service = a.ServiceName()
	a.Origin.ContainerName = o.Name
	a.Origin.OneOff = true
	a.Origin.AutoRemove = o.AutoRemove
	a.Origin.Attached = o.Attached
	a.Name = app.JoinName(name[:min(len(name), app.MaxNameBytes-len(suffix))]+suffix, project)
	a.Instances = 1
	a.Global = false
	a.Restart = app.RestartNever
	a.AppStatus = app.AppStatus{}
	a.Readiness = &app.Check{Type: app.CheckNone}
	a.PreStart = nil
	a.PreSnapshot = nil
	a.Follow = app.Follow{}
	a.Declared = nil
	a.NoRoutes = !a.HasDefaultRoutes() // default routes would lack the passwords of the service's routes
	a.Routes = nil
	a.Addresses = nil
	a.Clients = nil
	a.Aliases = nil

	if o.UseAliases {
		a.Aliases = slices.DeleteFunc(append(slices.Clone(service.Aliases), name), func(alias string) bool {
			return strings.EqualFold(alias, service.Origin.ContainerName)
		})
	}
	return a
}

// RunOneOff implements 'compose run', which starts the dependencies of the service in source.Source.Override, and then a
// one-off container. d must have been prepared with that service and with DepsOnly. The result is as for startOneOff.
func (e *Executor) RunOneOff(ctx context.Context, d *plan.Deployment, o OneOff) (app.Instance, error) {
	service := d.StepOf(d.Files.Source.Override.Service)
	if err := e.Up(ctx, d); err != nil || d.Options.Preview {
		return app.Instance{}, err
	}

	if o.Name != "" {
		all, err := e.Brain.Apps(ctx)
		if err != nil {
			return app.Instance{}, fmt.Errorf("list the containers: %w", err)
		}
		if slices.ContainsFunc(all, func(s app.Status) bool { return s.App.Compose && s.App.ContainerName(0) == o.Name }) {
			return app.Instance{}, apply.Fail(apply.BadInput, fmt.Errorf("the container name %s is already in use: choose another one", o.Name))
		}
	}

	a := o.of(service.Want)
	e.ReportContainers(a, "Creating")
	in, err := startOneOff(ctx, e.Env, a)
	if err == nil {
		e.ReportContainers(a, "Created")
	}
	return in, err
}

// startOneOff creates a one-off container, and returns the instance once the process has started. If the container has
// already ended and been removed, the result only has an App, and perhaps an ID.
func startOneOff(ctx context.Context, e *apply.Env, a app.App) (in app.Instance, err error) {
	if _, err := e.Brain.CreateApp(ctx, a); err != nil {
		return in, fmt.Errorf("create %s: %w", a.ContainerName(0), err)
	}

	in.App = a.Name
	checkPlacement := await.PlacementCheck()
	_, err = await.Status(ctx, e, a.Name, await.NoTimeout, func(s app.Status, now time.Time) (bool, error) {
		if len(s.Instances) == 0 {
			return s.App.Image == "", nil
		}

		switch in = s.Instances[0]; {
		case in.HookFailure != "":
			return false, await.HookError(s)
		case in.Started(), in.Exits > 0, a.Origin.Attached && in.GUID != "":
			return true, nil
		case in.State == app.Completed, in.State == app.Crashed:
			return false, apply.Fail(apply.Failed, fmt.Errorf("%s can't be started: %s", a.ContainerName(0), in.Reason))
		}
		return false, checkPlacement(s, now)
	})

	if err = apply.IgnoreNotFound(err); err != nil && (a.Origin.AutoRemove || in.State != app.Completed) { // it must not start later
		err = errors.Join(err, removeOneOff(ctx, e, a))
	}
	return in, err
}

// removeOneOff removes a one-off container with its anonymous volumes, even if ctx is done.
func removeOneOff(ctx context.Context, e *apply.Env, a app.App) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	quiet := *e
	quiet.Progress = silentProgress{e.Progress}
	return control.RemoveServices(ctx, &quiet, []app.Status{{App: a}}, nil, true)
}

// A silentProgress only passes warnings and results on.
type silentProgress struct{ apply.Progress }

func (silentProgress) Info(string, ...any) {}

// AwaitOneOff waits until the brain knows that the process of a one-off container has ended and, with AutoRemove, has
// removed the container.
func AwaitOneOff(ctx context.Context, e *apply.Env, name string) error {
	_, err := await.Status(ctx, e, name, e.WaitLimit(), func(s app.Status, _ time.Time) (bool, error) {
		running := slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return in.State != app.Completed })
		return s.App.Image == "" || (!running && !s.App.Origin.AutoRemove), nil
	})
	return apply.IgnoreNotFound(err)
}

// preStart runs the pre_start hooks of a service in order, until one fails.
func preStart(ctx context.Context, e *apply.Env, service app.App) error {
	for i, h := range service.PreStart {
		a := hookApp(service, h)
		err := error(nil)
		if h.Image != "" { // the project may have built it
			var tags map[api.TagName]app.ImageTag
			a.Origin.Image = ""
			tags, err = inspect.KnownTags(ctx, e, []manifest.Spec{{App: a}})

			// An editor may have chosen the hook, so it doesn't get what this user has built in other projects.
			maps.DeleteFunc(tags, func(_ api.TagName, t app.ImageTag) bool { return t.IsOfOtherProject() })
			a = plan.WithImage(a, app.App{}, tags)
		}
		if err != nil {
			return fmt.Errorf("service %q pre_start[%d]: %w", service.ServiceName(), i, err)
		}
		if err := runHook(ctx, e, a); err != nil {
			return fmt.Errorf("service %q pre_start[%d]: %w", service.ServiceName(), i, err)
		}
	}

	return nil
}

// hookApp returns the one-off container for a pre_start hook. It has the service's volumes, networks and variables.
func hookApp(service app.App, h app.Hook) app.App {
	a := OneOff{AutoRemove: true, Attached: true}.of(service)
	a.Command = nil
	a.Args = h.Command
	a.User = h.User
	a.Dir = h.Dir
	a.PostStart = nil
	a.PreStop = nil
	a.TTY = false
	a.StdinOpen = false
	a.ReadOnly = false
	a.NetworkOf = ""
	a.Init = nil
	a.Ports = nil
	a.PortRoutes = nil
	a.NoRoutes = true
	a.Access = app.AccessRules{}
	a.Hostname = ""

	if h.Image != "" {
		a.Image = h.Image
		a.Digest = ""
		a.ImageVolumes = nil
		a.ImagePlatforms = nil
		a.ImageCheck = nil
	}

	if a.Env == nil {
		a.Env = map[string]string{}
	}
	maps.Copy(a.Env, h.Env)
	return a
}

// runHook runs the container of a hook to completion. On failure, the error includes the last lines of output.
func runHook(ctx context.Context, e *apply.Env, a app.App) error {
	if _, err := startOneOff(ctx, e, a); err != nil {
		return err
	}

	output, code, err := inspect.SessionOutput(ctx, e, a.Name, 0, sessions.Request{Kind: sessions.KindAttach})
	if err != nil {
		return errors.Join(err, removeOneOff(ctx, e, a))
	}
	if err := AwaitOneOff(ctx, e, a.Name); err != nil || code == 0 {
		return err
	}

	const shown = 10
	lines := strings.FieldsFunc(output, func(r rune) bool { return r == '\n' || r == '\r' })
	return &apply.Failure{Kind: apply.Failed, Err: fmt.Errorf("exited with code %d", code), Details: lines[max(0, len(lines)-shown):]}
}
