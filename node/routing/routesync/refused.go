package routesync

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"time"

	"lattice/app"
	"lattice/cells/netd/control"
	"lattice/internal/backoff"
)

const (
	refusedInterval = 5 * time.Second
	droppedInterval = 10 * time.Second // between two reports of dropped DNS queries
	maxRefusedLines = 20               // of an instance, at once
)

// logRefused adds connections that the rules of a project refused to the logs of
// its instances, until ctx is done.
func (p *PrivateNetwork) logRefused(ctx context.Context) error {
	for backoff.Tick(ctx, refusedInterval) {
		all, err := p.net.RefusedConnections()
		if err != nil {
			p.log.Warn("can't log refused connections", "err", err)
		}
		if len(all) == 0 {
			continue
		}

		from := p.routes.localByAddress()
		lines := map[string]int{}
		for _, c := range all {
			in, ok := from[c.From.String()]
			if !ok || lines[in.ID] == maxRefusedLines {
				continue
			}

			lines[in.ID]++
			if c.To == netip.AddrPortFrom(control.NameServer, 53) {
				p.logDropped(in, "DNS queries")
				continue
			}

			project := app.ProjectOf(in.App)
			text := fmt.Sprintf("refused a connection to %v/%s, which the rules of the project %s don't allow", c.To, c.Protocol, project)
			if in.Fork == app.ForkWorkload {
				text += ": it's a fork, see 'ltc fork update --help'"
			}
			p.logEvent(in.ID, in.App, in.Index, app.SourceCell, text)
		}
	}

	return nil
}

// A dropReporter finds out which containers have had DNS queries dropped since they were last told.
type dropReporter struct {
	told   map[netip.Addr]uint64 // nil: there was no status yet
	toldAt time.Time
}

// next returns the numbers of drops to report now, given control.Status.Dropped.
func (r *dropReporter) next(counts map[netip.Addr]uint64, now time.Time) map[netip.Addr]uint64 {
	if now.Sub(r.toldAt) < droppedInterval {
		return nil
	}

	fresh := map[netip.Addr]uint64{}
	for ip, n := range counts {
		if n >= r.told[ip] { // otherwise lattice-netd has restarted
			n -= r.told[ip]
		}
		if n > 0 && r.told != nil { // an earlier process has reported the first drops
			fresh[ip] = n
			r.toldAt = now
		}
	}

	r.told = map[netip.Addr]uint64{}
	maps.Copy(r.told, counts)
	return fresh
}

// logDropped tells an instance and the cell's admin that the name server has dropped what, such as "3 DNS queries".
func (p *PrivateNetwork) logDropped(in app.Instance, what string) {
	text := fmt.Sprintf("dropped %s, because this container or the project %s sent too many at once: "+
		"spread the lookups out, or cache their results", what, app.ProjectOf(in.App))
	p.log.Warn("an instance sends too many DNS queries", "app", in.App, "instance", in.Index, "reason", text)
	p.logEvent(in.ID, in.App, in.Index, app.SourceCell, text)
}

// limitConnections keeps projects within their share of the host's connections, until ctx is done.
func (p *PrivateNetwork) limitConnections(ctx context.Context) error {
	for pause := time.Second; backoff.Sleep(ctx, pause); {
		began := time.Now()
		reached, limit, err := p.net.LimitConnections()
		if err != nil {
			p.log.Warn("can't limit the connections of projects", "err", err)
		}
		pause = max(backoff.UntilTick(time.Second), 3*time.Since(began)) // counting many takes its time
		for _, project := range reached {
			text := fmt.Sprintf("new connections are refused, because project %s has %d open ones on this cell: "+
				"close some, or raise net.netfilter.nf_conntrack_max there", project, limit)
			p.log.Warn("a project has too many connections", "reason", text)
			for _, in := range p.routes.localByAddress() {
				if app.ProjectOf(in.App) == project {
					p.logEvent(in.ID, in.App, in.Index, app.SourceCell, text)
				}
			}
		}
	}

	return nil
}

// localByAddress returns the cell's own instances by their address.
func (rs *Sync) localByAddress() map[string]app.Instance {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	all := make(map[string]app.Instance, len(rs.local))
	for _, in := range rs.local {
		all[in.IP] = in
	}
	return all
}
