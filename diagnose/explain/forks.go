package explain

import "fmt"

// withFork adds the limit for outgoing connections to the explanation of an app that fails in a fork.
func (ac appContext) withFork(e Explanation) Explanation {
	p := ac.Project
	hasRun := ac.instance.Cell != "" || ac.instance.Crashes > 0
	if e.Healthy || !hasRun || p.Fork == nil || p.Egress == nil {
		return e
	}

	limit := "has no outgoing connections, and can't look up outside names"
	if len(p.Egress.Allow) > 0 {
		limit = fmt.Sprint("may only connect to ", p.Egress.Allow)
	}
	e.Status = append(e.Status, fmt.Sprintf("%s is a fork of %s: it %s; refused connections are in its logs", p.Name, p.Fork.Parent, limit))

	command := ac.command("fork update %s", p.Name)
	for _, r := range p.Egress.Allow { // the command replaces all rules
		command += " --allow " + r.String()
	}
	e.Suggestions = append(e.Suggestions,
		Suggestion{command + " --allow ADDRESS:PORT", "allows a connection that it needs; it may have its parent's credentials for that server"})
	return e
}
