package await

import (
	"fmt"
	"sync"

	"lattice/app"
	"lattice/apply"
)

// PortWarnings names each wrong port of a service once, however many waits see it. The zero value is ready for concurrent use.
type PortWarnings struct{ said sync.Map }

// Update warns of what is new in s, and says what an update waits for. If w is nil, it does nothing.
func (w *PortWarnings) Update(p apply.Progress, s app.Status) {
	if w == nil {
		return
	}

	for _, text := range WrongPorts(s) {
		w.Warn(p, text)
	}

	for _, in := range CurrentContainers(s) {
		isAwaited := (in.Settling || in.NotListening) && (in.Cause == app.CauseStarting || in.Cause == app.CauseAtWork)
		if !isAwaited || len(WrongPorts(s)) > 0 {
			continue
		}
		text := fmt.Sprintf("The new version of %s is %s.", s.App.Name, in.Reason)
		if _, said := w.said.LoadOrStore(text, true); !said {
			p.Info("%s", text)
		}
	}
}

// Warn passes a warning on to p, unless it has done so before.
func (w *PortWarnings) Warn(p apply.Progress, text string) {
	if _, said := w.said.LoadOrStore(text, true); !said {
		p.Warn("%s", text)
	}
}

// WrongPorts describes the ports for which the newest version of a service listens somewhere else.
func WrongPorts(s app.Status) (texts []string) {
	for _, in := range CurrentContainers(s) {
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
	}
	return texts
}
