package routesync

import (
	"context"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/backoff"
	"lattice/router"
)

// sendReports sends reports to the brain until ctx is done: the version of the
// table immediately after a change, the open requests of draining instances at
// short intervals, and all counts regularly.
func (rs *Sync) sendReports(ctx context.Context) error {
	tick := time.NewTimer(backoff.Aligned(countsInterval))
	defer tick.Stop()

	var leaving <-chan time.Time
	for {
		full := false
		select {
		case <-ctx.Done():
			return nil
		case <-rs.reportDue:
		case <-leaving:
		case <-tick.C:
			tick.Reset(backoff.Aligned(countsInterval))
			full = !rs.IsLeader()
		}

		report := rs.report(ctx, full)
		if err := rs.leader().SendRouterReport(ctx, report); err != nil && ctx.Err() == nil {
			rs.log.Debug("can't send the router's report", "err", err)
		}
		leaving = nil
		if len(report.Draining) > 0 {
			leaving = time.After(drainingInterval)
		}
	}
}

// report returns the current report. If full is set it includes all counts.
func (rs *Sync) report(ctx context.Context, full bool) wire.RouterReport {
	rs.mu.Lock()
	r := wire.RouterReport{Cell: rs.id, Version: rs.confirmed}
	if rs.reached != nil {
		r.Tunnels = slices.AppendSeq([]string{}, maps.Keys(rs.reached))
	}
	rs.mu.Unlock()

	if rs.brain != nil {
		r.Brain = new(rs.brain.Report())
		if !rs.Network.hasCell() {
			r.Brain.Tunnel, r.Brain.Node = rs.Network.machine()
		}
	}

	r.Draining = rs.openByName(ctx) // after reading the version, to include every instance that this version removed
	if rs.Ingress == nil {
		return r
	}

	for _, more := range []map[string]app.OpenRequests{rs.Ingress.Router.Draining(), rs.Ingress.L4.Draining()} {
		for instance, open := range more {
			r.Draining[instance] = r.Draining[instance].Add(open)
		}
	}

	if full {
		counts := router.WithoutIdle(rs.Ingress.Counts())
		var err error
		if counts.PortsInUse, err = rs.Ingress.L4.PortsInUse(); err != nil {
			rs.log.Warn("can't find out which ports are in use", "part", "router", "err", err)
		}
		r.Stats = &counts
	}
	return r
}
