package await

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/internal/backoff"
)

// This file finds the port of a new app whose source doesn't name one.

// otherPortAfter is how long an app has to listen only on another port. Some servers open one for their metrics first.
const otherPortAfter = 10 * time.Second

// A PortSearch describes the new app whose port is looked for.
type PortSearch struct {
	App     string // a unique name
	Exposed []int  // the ports that its own Dockerfile exposes
	IsWeb   bool   // it is known to serve requests; otherwise it may be a worker, unless it exposes a port
}

// A portFinding is the result of a look at a new app. The zero value means that it's too early to tell.
type portFinding struct {
	isSettled bool // it listens where it should, or there is nothing to find
	port      int  // it listens here instead
	isWorker  bool // it listens nowhere, and needn't
}

// judge decides from the status of an app whose primary port has been seen closed for some time, with the same listener in its place.
func (p PortSearch) judge(in app.Instance, closedFor time.Duration) portFinding {
	if len(in.ClosedPorts) == 0 {
		return portFinding{isSettled: in.Started() && len(in.Listeners) > 0}
	}
	if in.ClosedPorts[0].Port != primaryPort(in) {
		return portFinding{isSettled: true}
	}

	closed := in.ClosedPorts[0]
	if slices.Contains(p.Exposed, closed.Port) {
		return portFinding{}
	}
	for _, l := range in.Listeners {
		if port := int(l.Address.Port()); l.IsPublic() && slices.Contains(p.Exposed, port) {
			return portFinding{port: port}
		}
	}

	other := int(closed.Instead.Address.Port())
	mayBeWorker := !p.IsWeb && len(p.Exposed) == 0 && !closed.IsMisplaced()
	switch {
	case closed.IsMisplaced() && other != closed.Port && closedFor >= otherPortAfter:
		return portFinding{port: other}
	case mayBeWorker && closedFor >= app.ListenTimeout:
		return portFinding{isWorker: true}
	}
	return portFinding{}
}

func primaryPort(in app.Instance) int {
	if len(in.Ports) == 0 {
		return 0
	}
	return in.Ports[0].Container
}

// Run watches the app from before its creation until it listens, or until ctx ends. It gives the app the port on which it really listens,
// and takes the health check from a worker. Like other changes by hand, these outlast later deploys.
func (p PortSearch) Run(ctx context.Context, e *apply.Env) error {
	var last app.Instance
	since := time.Now()
	for backoff.Sleep(ctx, 250*time.Millisecond) {
		s, err := e.Brain.App(ctx, p.App)
		current := CurrentContainers(s)
		if err != nil || len(current) == 0 { // the deploy itself reports what is wrong
			continue
		}

		in := current[0]
		if in.GUID != last.GUID || !slices.Equal(in.ClosedPorts, last.ClosedPorts) {
			since = time.Now()
		}
		last = in

		found := p.judge(in, time.Since(since))
		switch {
		case found.isSettled:
			return nil
		case found.port != 0:
			e.Progress.Info("%s listens on port %d instead of %d, so its requests go there.", p.App, found.port, primaryPort(in))
			s.App.Ports = []int{found.port}
		case found.isWorker:
			e.Progress.Info("%s exposes no port and has opened none, so it runs as a worker, without a health check.", p.App)
			s.App.Check = app.Check{Type: app.CheckNone}
		default:
			continue
		}

		if _, err := e.Brain.UpdateApp(ctx, s.App, app.RolloutOptions{}, false); err != nil {
			return fmt.Errorf("update %s: %w", p.App, err)
		}
		return nil
	}

	if len(last.ClosedPorts) == 0 {
		return nil
	}
	return &apply.Failure{
		Kind: apply.Failed,
		Err:  fmt.Errorf("the web process %s doesn't accept requests: %s", p.App, last.ClosedPorts[0]),
		Hint: "have it listen on 0.0.0.0, at the port in the variable PORT",
	}
}
