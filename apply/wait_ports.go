package apply

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"lattice/app"
)

// portWarnings names each wrong port of a service once, however many waits see it. The zero value is ready for concurrent use.
type portWarnings struct{ said sync.Map }

// update warns of what is new in s. If w is nil, it does nothing.
func (w *portWarnings) update(p Progress, s app.Status) {
	if w == nil {
		return
	}

	for _, text := range wrongPorts(s) {
		if _, said := w.said.LoadOrStore(text, true); !said {
			p.Warn("%s", text)
		}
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

		now := s.have
		if s.launched || s.sent {
			now, _ = c.Brain.App(ctx, s.App) // without a status there is nothing to say
		}
		s.ports.update(c.Progress, now)

		isStarting := slices.ContainsFunc(currentContainers(now), func(in app.Instance) bool { return in.NotListening })
		if s.Action == Create && isStarting && len(wrongPorts(now)) == 0 {
			c.Progress.Info("%s isn't listening yet; if it doesn't answer, '%s explain %[1]s' says why.", s.App, c.program())
		}
	}
}

// wrongPorts describes the ports for which the newest version of a service listens somewhere else, and what its update waits for.
func wrongPorts(s app.Status) (texts []string) {
	for _, in := range currentContainers(s) {
		before := len(texts)
		for _, c := range in.ClosedPorts {
			if !c.IsMisplaced() || len(s.App.Ports) == 0 {
				continue
			}

			advice := fmt.Sprintf("have it listen on 0.0.0.0:%d", c.Port)
			if c.Instead.IsPublic() {
				advice += ", or correct the port in the Compose file"
			}
			texts = append(texts, fmt.Sprintf("%s: %s; unless it's still starting, %s", s.App.Name, c, advice))
		}

		isAwaited := in.Settling && (in.Cause == app.CauseStarting || in.Cause == app.CauseAtWork)
		if isAwaited && len(texts) == before {
			texts = append(texts, fmt.Sprintf("the new version of %s is %s", s.App.Name, in.Reason))
		}
	}
	return texts
}
