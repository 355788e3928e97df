package scheduler

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/ownership"
)

// claimNames returns after with the names assigned, if the user of ctx may change an app from before to after. Every
// change of an app's routing or ports goes through claimNames. before is the zero App for a new app. The caller holds
// s.writeMu.
func (s *Scheduler) claimNames(ctx context.Context, before, after app.App) (app.App, error) {
	who := app.PrincipalFromContext(ctx)
	if err := who.CheckEdit(app.ProjectOf(after.Name)); err != nil {
		return app.App{}, err
	}
	if before.Name != "" && sameRoutes(before, after) {
		return after, nil
	}

	var others []app.App
	if !who.HasAllProjects() {
		others = s.othersInLimitGroup(after.Name)
	}
	if err := app.CheckRouteLimits(who, before, after, others); err != nil {
		return app.App{}, err
	}
	return s.names().Claim(who, before, after)
}

// othersInLimitGroup returns the apps that count against the same limits as the named one, in no order.
func (s *Scheduler) othersInLimitGroup(name string) (all []app.App) {
	s.mu.Lock()
	defer s.mu.Unlock()

	group := s.limitGroup(app.ProjectOf(name))
	for other, a := range s.apps {
		if other != name && s.limitGroup(app.ProjectOf(other)) == group {
			all = append(all, a)
		}
	}
	return all
}

func sameRoutes(a, b app.App) bool {
	return reflect.DeepEqual(a.Routing, b.Routing) && reflect.DeepEqual(a.Access, b.Access) && slices.Equal(a.Ports, b.Ports)
}

// checkTaskNames returns an error unless the user of ctx may let a task or schedule join the shared networks of its app.
func (s *Scheduler) checkTaskNames(ctx context.Context, name string, a app.App) error {
	if err := app.PrincipalFromContext(ctx).CheckEdit(app.ProjectOf(name)); err != nil {
		return err
	}
	if len(a.Networks) == 0 {
		return nil
	}
	task := app.App{Name: name, Routing: app.Routing{NoRoutes: true, Networks: a.Networks}}
	_, err := s.names().Claim(app.PrincipalFromContext(ctx), app.App{}, task)
	return err
}

// names returns the current owner of each name.
func (s *Scheduler) names() *ownership.Names {
	var projects []app.Project
	for _, name := range s.cfg.EditedProjects() {
		projects = append(projects, app.Project{Name: name})
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	projects = slices.AppendSeq(projects, maps.Values(s.projects))
	return ownership.NewNames(s.cfg.Domain, s.cfg.ReservedHosts, projects, maps.Values(s.apps))
}

// appsIn returns the apps of who's projects, in no order.
func (s *Scheduler) appsIn(who app.Principal) []app.App {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []app.App
	for _, a := range s.apps {
		if _, project := app.SplitName(a.Name); who.HasProject(project) {
			all = append(all, a)
		}
	}
	return all
}

// RouteFindings returns the names and routes that apps have but would be refused now, in the projects of the user of ctx.
func (s *Scheduler) RouteFindings(ctx context.Context) []app.Finding {
	names := s.names()
	edited := s.cfg.EditedProjects()
	var all []app.Finding
	for _, a := range s.appsIn(app.PrincipalFromContext(ctx)) {
		if s.Project(app.ProjectOf(a.Name)).Fork != nil { // it would repeat its parent's findings
			continue
		}

		editors := app.System()
		if _, project := app.SplitName(a.Name); slices.Contains(edited, project) {
			editors = app.ProjectPrincipal(project)
		}
		all = append(append(all, names.Findings(editors, a)...), app.PasswordFindings(a)...)
	}

	slices.SortStableFunc(all, func(a, b app.Finding) int { return strings.Compare(a.Check, b.Check) })
	return all
}
