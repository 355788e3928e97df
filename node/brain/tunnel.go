package brain

import (
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/diagnose/doctor"
)

// checkTunnel checks that the router of a brain without a cell reaches all cells.
func (l *leader) checkTunnel(tried doctor.Connections) app.Finding {
	f := app.Finding{
		Check: "private network of the brain",
		State: app.FindingWarning,
		Fix:   "run 'lattice install brain' again, or start the brain as root",
	}
	if err := l.routes.Network.TunnelProblem(); err != nil {
		f.Message = "its router needs ports of the cells, because there is no tunnel: " + err.Error()
		return f
	}

	all := append(l.sched.Cells(), app.Cell{ID: l.node, State: app.CellAlive})
	l.tunnels.AddUnreachable(all, l.sched.NetworkPeers())
	missing := all[len(all)-1].Unreachable
	for _, c := range tried {
		if c.FromBrainFails && !slices.Contains(missing, c.Cell) {
			missing = append(missing, c.Cell)
		}
	}

	if len(missing) > 0 {
		f.Message = fmt.Sprintf("no connection to %s: the router needs ports of these cells", strings.Join(missing, ", "))
		f.Fix = fmt.Sprintf("open UDP port %d between the brain and these machines in all firewalls", app.TunnelPort)
		return f
	}
	if i := slices.IndexFunc(tried, func(c doctor.CellConnections) bool { return c.Err != nil }); i >= 0 {
		return app.Finding{Check: f.Check, State: app.FindingUnknown, Message: "the tunnel is up, but wasn't tested with " + tried[i].Cell}
	}
	return app.Finding{Check: f.Check, State: app.FindingOK, Message: "its router reaches all cells"}
}
