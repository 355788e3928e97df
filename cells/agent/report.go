package agent

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells/agent/health"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/backoff"
)

// How often the cell reports to the brain.
const (
	maxReportPause  = 500 * time.Millisecond // even if reports take longer
	busyReportPause = 250 * time.Millisecond // while containers wait for their turn to start
	maxReportWait   = 3 * time.Second        // for a report that must not be missed
	stuckReportWait = 2 * time.Second        // see nextReport
)

// ReportSoon triggers a report, because something outside of the agent has changed.
func (a *Agent) ReportSoon() { a.reportNeeded.Notify() }

// changed triggers a report.
func (a *Agent) changed() {
	a.reportNeeded.Notify()
	a.statusChanged.Notify()
	if a.cfg.OnChange != nil {
		a.cfg.OnChange()
	}
}

// report sends the status of the cell to the brain after every change, and
// regularly without one. The first change after a quiet period is reported
// immediately; during a burst, each report covers everything since the previous
// one.
func (a *Agent) report(ctx context.Context) {
	wait := backoff.Backoff{First: minRetryDelay, Longest: maxRetryDelay}
	throttle := backoff.Throttle{Longest: maxReportPause}
	volumesChanged := a.cfg.Volumes.Changed()
	last := wire.CellReport{Cell: a.cfg.ID}
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.reportNeeded:
		case <-volumesChanged:
		case <-time.After(health.Jitter(max(wire.MinReportInterval, time.Duration(a.reportInterval.Load())))):
		}

		start := time.Now()
		volumesChanged = a.cfg.Volumes.Changed()
		last = a.nextReport(ctx, last)
		err := a.cfg.Brain.SendReport(ctx, last)
		if err != nil && ctx.Err() == nil {
			a.cfg.Log.Debug("can't send the report", "err", err)
			wait.Sleep(ctx)
			a.changed()
			continue
		}

		wait.Reset()
		a.reported.Notify()
		throttle.Sleep(ctx, start)
		a.yieldToStarts(ctx)
	}
}

// nextReport returns the current status. Collecting it can get stuck on a faulty disk, which the brain has to hear of. So
// meanwhile, the last report is repeated with the fault, and without any claims about volumes.
func (a *Agent) nextReport(ctx context.Context, last wire.CellReport) wire.CellReport {
	collected := make(chan wire.CellReport, 1)
	go func() { collected <- a.collectReport() }()

	for {
		select {
		case r := <-collected:
			r.DiskFault = a.cfg.Volumes.DiskFault()
			return r
		case <-time.After(stuckReportWait):
		}

		fault := a.cfg.Volumes.DiskFault()
		isStuck := fault.IsBroken() || fault.Kind == app.DiskStalled
		if !isStuck && !last.DiskFault.IsBroken() {
			continue
		}

		last.DiskFault = fault
		last.Volumes = nil
		last.Fences = nil
		last.Lapses = nil
		last.Leases = nil
		if last.HostStatus != nil {
			last.HostStatus = new(*last.HostStatus)
			last.HostStatus.At = time.Now().UTC() // or the cell's clock would seem to be behind
		}
		_ = a.cfg.Brain.SendReport(ctx, last) // it's repeated, and the log may be on that disk
	}
}

// collectReport returns the status of the cell, except for DiskFault.
func (a *Agent) collectReport() wire.CellReport {
	noSnapshots := ""
	if err := a.cfg.Volumes.CanSnapshot(); err != nil {
		noSnapshots = err.Error()
	}

	var leases wire.CellReport
	a.cfg.Leases.AddTo(&leases) // before the volumes are listed
	return wire.CellReport{
		Fences:        leases.Fences,
		Lapses:        leases.Lapses,
		Leases:        leases.Leases,
		Cell:          a.cfg.ID,
		Instances:     a.Instances(),
		Strays:        a.strays(),
		Images:        a.reportedImages(),
		HostStatus:    a.hostStatus(),
		Snapshots:     noSnapshots == "",
		NoSnapshots:   noSnapshots,
		Volumes:       a.reportedVolumes(),
		HostResources: a.cfg.HostResources(),
		Problems:      a.cfg.Problems(),
		Tunnel:        a.cfg.PrivateNetwork.Tunnel(),
		Node:          a.cfg.PrivateNetwork.Node(),
	}
}

// yieldToStarts waits while all start slots are in use, but no longer than busyReportPause.
// Otherwise, with many instances, sending and handling reports takes a fifth of the CPU time.
func (a *Agent) yieldToStarts(ctx context.Context) {
	select {
	case a.startSlots <- struct{}{}:
		<-a.startSlots
	case <-time.After(busyReportPause):
	case <-ctx.Done():
	}
}

// awaitReport returns once the brain knows the current status of all instances, or after
// maxReportWait.
func (a *Agent) awaitReport(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxReportWait)
	defer cancel()

	for range 2 { // the first one may have begun earlier
		next := a.reported.Changed()
		a.changed()
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
}

// host returns the current address of the machine, or "".
func (a *Agent) host() string {
	if a.cfg.Host == nil {
		return ""
	}
	return a.cfg.Host()
}

// hostStatus returns the state of the host.
func (a *Agent) hostStatus() *app.HostStatus {
	if a.cfg.HostStatus == nil {
		return nil
	}

	v := a.cfg.HostStatus()
	v.At = time.Now().UTC()
	if at := a.shortage.unclaimed.Load(); at != nil {
		v.OutOfMemoryAt = *at
	}
	a.mu.Lock()
	defer a.mu.Unlock()

	v.Warnings = slices.AppendSeq(v.Warnings, maps.Values(a.damaged))
	slices.Sort(v.Warnings)
	return &v
}

// Movable returns how many instances the brain can move to other cells, and how
// many are bound to this cell by their data, or because their app is global.
func (a *Agent) Movable() (n, bound int) {
	host := a.cfg.HostResources()
	isLocal := func(path string) bool { return !host.IsShared(path) }

	a.mu.Lock()
	defer a.mu.Unlock()
	for _, in := range a.instances {
		as := in.assignment()
		switch s := in.state().Status(); {
		case s.Stray, s.State == app.Completed:
		case len(as.Volumes) > 0, as.App.Global, slices.ContainsFunc(as.App.BoundPaths(), isLocal):
			bound++
		default:
			n++
		}
	}
	return n, bound
}

// Instances returns the status of all instances on the cell, sorted by app and
// index.
func (a *Agent) Instances() []app.Instance {
	host := a.host()
	a.mu.Lock()
	states := make([]*lifecycle.State, 0, len(a.instances))
	for _, in := range a.instances {
		states = append(states, in.state())
	}
	a.mu.Unlock()

	slices.SortFunc(states, (*lifecycle.State).Compare) // before they're copied, because an app.Instance is large
	views := make([]app.Instance, 0, len(states))
	for _, s := range states {
		v := s.Status()
		v.Host = host
		if v.IP != "" && s.Assignment.App.HostNetwork {
			v.IP = host // its lease has the address that the machine had when it started
		}
		if ip, err := netip.ParseAddr(v.IP); err == nil && !a.cfg.PrivateNetwork.HasHostPorts(ip) {
			v.Ports = slices.Clone(v.Ports)
			for i := range v.Ports {
				v.Ports[i].Host = 0
			}
		}
		views = append(views, v)
	}
	return views
}
