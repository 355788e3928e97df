package prepare

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/apply"
	"lattice/apply/manifest"
	"lattice/apply/plan"
	"lattice/apply/source"
)

// readPorts adds the input for fitPorts to s.
func readPorts(ctx context.Context, e *apply.Env, f *source.Files, s *apply.State) error {
	hasRoute := func(is func(app.PortRoute) bool) bool {
		return slices.ContainsFunc(f.Specs, func(s manifest.Spec) bool { return slices.ContainsFunc(s.App.PortRoutes, is) })
	}
	if !hasRoute(func(app.PortRoute) bool { return true }) {
		return nil
	}

	info, err := e.Brain.Info(ctx)
	if err != nil {
		return fmt.Errorf("ask for the brain's ports: %w", err)
	}

	s.RouterPorts = info.RouterPorts
	s.ReservedPorts = info.ReservedPorts
	if hasRoute(func(r app.PortRoute) bool { return r.PerInstance || plan.IsRouterPort(*s, r) }) {
		user, err := e.Brain.Session(ctx)
		if err != nil {
			return fmt.Errorf("ask for your role: %w", err)
		}
		s.NeedsPermissions = user.Role != "admin"
	}
	return nil
}

// readState returns the state that a plan for f needs, without Images and ChangedSecrets.
func readState(ctx context.Context, e *apply.Env, f *source.Files) (s apply.State, err error) {
	if s, err = e.ReadState(ctx); err != nil {
		return s, err
	}

	if slices.ContainsFunc(f.Specs, func(s manifest.Spec) bool { return s.App.PlacementRules.Platform != "" }) {
		if s.Cells, err = e.Cells(ctx); err != nil {
			return s, err
		}
	}

	if len(f.External) > 0 {
		user, err := e.Brain.Session(ctx)
		if err != nil {
			return s, fmt.Errorf("ask for your projects: %w", err)
		}
		s.UserProjects = user.Projects
	}

	err = readPorts(ctx, e, f, &s)
	return s, err
}

// compareSecrets returns the secrets of the steps' apps that have changed in the files, and records them in state. Other secrets
// aren't read. Builds set their own.
func compareSecrets(
	ctx context.Context, e *apply.Env, f *source.Files, steps []plan.Step, state *apply.State,
) (changed []source.SecretContent, err error) {
	state.ChangedSecrets = map[string][]string{}
	for _, s := range f.Secrets {
		if !slices.ContainsFunc(steps, func(step plan.Step) bool { return source.MountsSecret(step.Want, s.Name) }) {
			continue
		}

		p := state.Project(app.ProjectOf(s.Name))
		if fork.HasReplaced(p, s.Name) {
			continue
		}

		content, err := source.ReadSecret(s)
		if err != nil {
			return nil, err
		}
		if p.Fork != nil {
			content = f.SecretInFork(p, content)
		}

		change, err := e.Brain.SetSecret(ctx, s.Name, content, true)
		if err != nil {
			return nil, fmt.Errorf("compare the secret %s: %w", s.Name, err)
		}
		if change.Changed {
			changed = append(changed, source.SecretContent{Name: s.Name, Content: content, InUse: len(change.Apps) > 0})
			state.ChangedSecrets[s.Name] = change.Apps
		}
	}

	return changed, nil
}
