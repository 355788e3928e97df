package execute

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/inspect"
	"lattice/apply/plan"
)

// checkPorts returns an error if the brain would refuse a step because of a port, so that nothing starts in vain.
func checkPorts(ctx context.Context, e *apply.Env, steps []plan.Step) error {
	check := func() error {
		var problems []error
		for _, s := range steps {
			if len(s.Want.PortRoutes) == 0 {
				continue
			}
			if _, err := DryRun(ctx, e, s); errors.Is(err, app.ErrPortInUse) {
				problems = append(problems, err)
			}
		}
		return errors.Join(problems...)
	}
	if check() == nil {
		return nil
	}
	if err := releasePorts(ctx, e, steps); err != nil {
		return err
	}
	return check()
}

// releasePorts closes the ports that go to another app from a Compose service, or from an app that is pruned later.
func releasePorts(ctx context.Context, e *apply.Env, steps []plan.Step) error {
	for _, s := range steps {
		if s.IsApp() && (s.Action != plan.Update || !s.Want.Compose) {
			continue
		}

		now, err := e.Brain.App(ctx, s.App)
		if err = apply.IgnoreNotFound(err); err != nil { // Up has removed it already
			return err
		}

		moves := func(r app.PortRoute) bool {
			wants := func(s plan.Step) bool { return slices.ContainsFunc(s.Want.PortRoutes, r.ConflictsWith) }
			return r.ExternalPort != 0 && !wants(s) && slices.ContainsFunc(steps, wants)
		}

		a := now.App
		if !slices.ContainsFunc(a.PortRoutes, moves) {
			continue
		}

		release := func(_ *app.Scale, routing *app.Routing) {
			limitsURL := slices.ContainsFunc(routing.PortRoutes, func(r app.PortRoute) bool { return moves(r) && r.Address.IsLoopback() })
			routing.NoRoutes = routing.NoRoutes || (limitsURL && routing.HasDefaultRoutes())
			routing.PortRoutes = slices.DeleteFunc(slices.Clone(routing.PortRoutes), moves)
		}
		plan.ChangeAsSource(&a, release)
		if s.Seen != nil {
			plan.ChangeAsSource(s.Seen, release)
		}
		if _, err := e.Brain.UpdateApp(ctx, a, app.RolloutOptions{}, false); err != nil {
			return fmt.Errorf("close the ports of %s that another service gets: %w", s.App, err)
		}
	}

	return nil
}

// reportPortsOfStep is inspect.ReportPorts for the app of a step. An unchanged service only gets the warnings.
func reportPortsOfStep(ctx context.Context, e *apply.Env, s *plan.Step) {
	switch {
	case s.Action != plan.Keep:
		inspect.ReportPorts(ctx, e, s.Want)
	case s.Want.Compose: // it may have moved, or a router may have joined
		inspect.WarnOfClientAddresses(e, inspect.PortStatus(ctx, e, s.Want))
	}
}

// reportListeners says what is known about the published ports when 'up --detach' ends. It doesn't wait: until a server
// listens somewhere, a wrong port looks like a slow start.
func (c *convergence) reportListeners(ctx context.Context) {
	for _, s := range c.services {
		isPublished := len(s.Want.Routes) > 0 || slices.ContainsFunc(s.Want.PortRoutes, func(r app.PortRoute) bool {
			return r.Protocol == app.TCP
		})
		if !isPublished || c.DepsOnly || s.rollout != 0 { // the wait for a rollout has seen the ports
			continue
		}

		now := s.Have
		if s.launched || s.sent {
			now, _ = c.Brain.App(ctx, s.App) // without a status there is nothing to say
		}
		c.ports.Update(c.Progress, now)

		isStarting := slices.ContainsFunc(await.CurrentContainers(now), func(in app.Instance) bool { return in.NotListening })
		if s.Action == plan.Create && isStarting && len(await.WrongPorts(now)) == 0 {
			c.Progress.Info("%s isn't listening yet; if it doesn't answer, '%s explain %[1]s' says why.", s.App, c.ProgramName())
		}
	}
}
