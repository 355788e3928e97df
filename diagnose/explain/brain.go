package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
)

// Brain explains a brain that has no cell.
func Brain(f Input, name string) Explanation {
	return f.withBrain(Explanation{Subject: "brain " + name, Healthy: true, Summary: name + " is healthy", History: []Step{}}, name)
}

// withBrain adds the state of the brain on the machine that s is about. A cluster's only brain adds nothing to the
// explanation of a cell.
func (f Input) withBrain(s Explanation, name string) Explanation {
	i := slices.IndexFunc(f.Brains, func(b app.Brain) bool { return b.Name == name })
	if i < 0 || (len(f.Brains) == 1 && len(s.Status) > 0) {
		return s
	}

	b := f.Brains[i]
	s.Status = append(s.Status, map[app.BrainRole]string{
		app.BrainLeader:   "its brain is the leader",
		app.BrainFollower: "its brain is a follower: it votes, and can become the leader",
		app.BrainLearner:  "its brain is a learner: it has a copy of the state, but no vote",
	}[b.Role])
	if b.Lag > 0 {
		s.Status = append(s.Status, fmt.Sprintf("it is %s behind the leader", plural(int(b.Lag), "change", "changes")))
	}

	if !b.Healthy {
		problem := "its brain is not healthy: " + cmp.Or(b.Problem, "it doesn't respond")
		s.Status = append(s.Status, problem)
		if s.Healthy {
			s.Healthy = false
			s.Summary = name + " needs attention, because " + problem
		}

		// The advice for cells would start the machine without the brain.
		s.Suggestions = slices.DeleteFunc(s.Suggestions, func(next Suggestion) bool { return strings.HasPrefix(next.Command, onItsMachine) })
		s.Suggestions = append(s.Suggestions,
			Suggestion{onItsMachine + "lattice doctor --host", "checks the machine, and whether lattice is running"},
			Suggestion{f.command("brain remove %s", name), "takes its brain out of the cluster, if the machine is lost for good"})
	}

	if risk := app.BrainsAtRisk(f.Brains); risk != "" {
		s.Status = append(s.Status, risk)
		s.Suggestions = append(s.Suggestions, Suggestion{f.command("brains"), "shows the role and health of each brain"})
	}
	return s
}
