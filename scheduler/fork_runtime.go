package scheduler

import (
	"cmp"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/wire"
)

// forkParent returns the parent of the fork that an app or a task is in, or "". The caller holds s.mu.
func (s *Scheduler) forkParent(name string) string {
	if f := s.projects[app.ProjectOf(name)].Fork; f != nil {
		return f.Parent
	}
	return ""
}

// forkRole returns the value for wire.Assignment.Fork. The caller holds s.mu.
func (s *Scheduler) forkRole(as *wire.Assignment) app.ForkRole {
	switch {
	case s.forkParent(as.App.Name) == "":
		return ""
	case as.Task != nil && as.Task.Build != nil:
		return app.ForkBuild
	}
	return app.ForkWorkload
}

// markForks sets the roles in the desired state of a cell, and gives builds their outgoing connections. The caller holds s.mu.
func (s *Scheduler) markForks(w wire.CellDesiredState) {
	for _, assignments := range [][]wire.Assignment{w.Assignments, w.Stopped, w.Tasks} {
		for i := range assignments {
			as := &assignments[i]
			as.Fork = s.forkRole(as)
			if as.Fork == app.ForkBuild && w.Network != nil {
				parent := s.withDefaultEgress(s.project(s.forkParent(as.App.Name)))
				p := s.withDefaultEgress(s.project(app.ProjectOf(as.App.Name)))
				w.Network.Egress[as.Fork.EgressKey(p.Name)] = fork.BuildEgress(explicitEgress(p), explicitEgress(parent), w.Network.Nodes.Addresses)
			}
		}
	}
}

// addEgress adds the limit of a project to a cell's network. A fork without connections needs no entry, so cells needn't rewrite
// their firewalls for it. The caller holds s.mu.
func (s *Scheduler) addEgress(n *wire.CellNetwork, project string) {
	p := s.withDefaultEgress(s.project(project))
	if p.Fork == nil {
		if p.Egress != nil {
			n.Egress[project] = *p.Egress
		}
		return
	}

	if limit := explicitEgress(p); p.Fork.IsOpen() && len(limit.Allow) > 0 { // otherwise its data may not be scrubbed
		n.Egress[app.ForkWorkload.EgressKey(project)] = limit
	}
}

// explicitEgress returns p.Egress, with a rule for all addresses in place of no limit.
func explicitEgress(p app.Project) app.Egress {
	return *cmp.Or(p.Egress, &app.Egress{Allow: []app.EgressRule{{To: "any"}}})
}

func isOpenFork(p app.Project) bool { return p.Fork != nil && p.Fork.IsOpen() }

// checkStrayRole returns an ErrConflict unless a stray and its project agree on being a fork. In an ordinary project, the app of a fork
// would lose its password and its limits. The caller holds s.mu.
func (s *Scheduler) checkStrayRole(as *wire.Assignment) error {
	const advice = "'ltc cluster adopt --discard %s' stops it"

	switch {
	case as.Fork == s.forkRole(as):
		return nil
	case as.Fork == "":
		return app.Conflict("a fork has the name of its project: remove that fork first, or "+advice, as.App.Name)
	}
	return app.Conflict("it belongs to a fork that this brain doesn't know: "+advice, as.App.Name)
}
