package agent

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/backoff"
)

// tapPause is the time between two looks at the packets to an instance that is awake, so that a busy instance costs little.
const tapPause = 100 * time.Millisecond

// watchUse is lifecycle.JobTap.
func (in *instance) watchUse(ctx context.Context, s *lifecycle.State) error {
	if !s.Assignment.App.NoNetwork {
		tap, err := in.agent.cfg.Traffic.Tap(s.Attachment, serverPorts(s))
		if err != nil {
			return err
		}

		var reading sync.WaitGroup
		reading.Go(func() { in.readTap(ctx, tap) })
		in.tap.Store(&tap)
		defer reading.Wait()
		defer tap.Close()
		defer in.tap.Store(nil)
	}

	if s.SleepsFrozen() { // an earlier process has frozen the container
		if by := in.usedMeanwhile(ctx, s); by != "" {
			in.send(lifecycle.Used{By: by})
		}
	}
	in.send(lifecycle.TapOpened{})

	for in.awaitAwake(ctx) {
		interval := time.Second
		if order := in.state().SleepOrder(); order != nil {
			interval = lifecycle.WorkInterval(time.Duration(order.After))
		}
		in.measureWork(ctx, s.GUID, 0)
		backoff.Sleep(ctx, interval)
	}
	return ctx.Err()
}

// serverPorts returns the ports on which the container is known to listen.
func serverPorts(s *lifecycle.State) (ports []int) {
	for _, p := range s.Attachment.Ports {
		ports = append(ports, p.Container)
	}
	for _, r := range s.Assignment.App.PortRoutes {
		ports = append(ports, cmp.Or(r.Port, r.ExternalPort))
	}
	return ports
}

// usedMeanwhile returns a noun for what has used a frozen container while no agent was running, or "".
func (in *instance) usedMeanwhile(ctx context.Context, s *lifecycle.State) string {
	if !in.agent.cfg.Sleeper.IsFrozen(s.GUID) {
		return "a connection while Lattice wasn't running"
	}

	found, err := in.openConnections(ctx, s)
	if err != nil && ctx.Err() == nil {
		in.agent.cfg.Log.Warn("an instance can't stay asleep", "guid", s.GUID, "err", err)
		return "a restart of Lattice"
	}
	return found.UsedBy
}

// measureWork sends lifecycle.Worked.
func (in *instance) measureWork(ctx context.Context, guid string, probes int) {
	totals := in.workTotals(ctx, guid)
	totals.Probes = probes
	in.send(totals)
}

func (in *instance) workTotals(ctx context.Context, guid string) lifecycle.Worked {
	rt := in.agent.cfg.Runtime
	usage, _ := rt.Usage(context.WithoutCancel(ctx), guid) // fails if the container has ended
	return lifecycle.Worked{CPU: usage.CPU, DiskBytes: rt.DiskIO(guid)}
}

// readTap reports the use of the instance until the tap is closed.
func (in *instance) readTap(ctx context.Context, tap cells.Tap) {
	for {
		from, lost, err := tap.Read()
		if errors.Is(err, os.ErrClosed) {
			return
		}
		if err != nil {
			in.agent.cfg.Log.Warn("can't tell whether an instance is in use", "app", in.state().Assignment.App.Name, "err", err)
			backoff.Sleep(ctx, time.Second)
		}
		if lost || err != nil {
			in.send(lifecycle.Used{By: "heavy traffic"})
		}

		for _, ip := range from {
			if by, member := in.identify(ip); member == "" {
				in.send(lifecycle.Used{By: by})
			} else {
				in.send(lifecycle.PeerSent{By: by})
			}
		}

		pause, cancel := context.WithTimeout(ctx, tapPause)
		_, _ = in.await(pause, (*lifecycle.State).Asleep) // either way, it's time to read again
		cancel()
	}
}

// identify returns a noun for what comes from an address, and the name of its app if that is in the same group.
func (in *instance) identify(ip netip.Addr) (by, member string) {
	s := in.state()
	as := s.Assignment
	private := in.agent.cfg.PrivateNetwork
	if ip.IsLoopback() || ip == s.Attachment.IP {
		return "itself", as.App.Name
	}
	name := private.AppAt(ip, app.ProjectOf(as.App.Name))
	if name == "" && as.Sleep != nil { // the routes don't have it yet
		for _, other := range in.others() {
			if s.SleepsWith(other) && other.Attachment.IP == ip {
				name = other.Assignment.App.Name
			}
		}
	}

	machine := netip.PrefixFrom(ip, app.CellSubnetBits).Masked().Addr().Next()
	switch {
	case as.Sleep != nil && slices.Contains(as.Sleep.Group, name):
		return "a connection from " + name, name
	case name != "" && app.ProjectOf(name) == app.ProjectOf(as.App.Name):
		return "a connection from " + name, ""
	case name != "": // its users may not know that app
		return "a connection from another project", ""
	case private.Contains(ip) && ip != machine:
		return "a connection from a task or a starting app at " + ip.String(), ""
	}
	return app.UseThroughRouter, ""
}

// inspect is lifecycle.JobInspect.
func (in *instance) inspect(ctx context.Context, s *lifecycle.State) error {
	in.measureUsage(ctx)
	found, err := in.openConnections(ctx, s)
	if err != nil {
		return err
	}

	found.OwnsNetwork = in.ownsNetwork(s)
	in.send(found)
	return nil
}

// ownsNetwork is lifecycle.Inspected.OwnsNetwork.
func (in *instance) ownsNetwork(s *lifecycle.State) bool {
	return in.tap.Load() != nil && s.Attachment.HasNetwork() && len(in.agent.containersInNetwork(s.GUID)) == 1
}

// openConnections finds out who uses the instance without sending anything. The error is app.ErrNotFound without a process.
func (in *instance) openConnections(ctx context.Context, s *lifecycle.State) (found lifecycle.Inspected, err error) {
	if name := in.sharerOutside(s); name != "" {
		found.UsedBy = name + ", which shares its network"
		return found, nil
	}

	ns, err := in.agent.cfg.Sleeper.NetNS(ctx, s.GUID)
	if err != nil {
		return found, err
	}
	open, err := in.agent.cfg.Traffic.Accepted(ns)
	if errors.Is(err, os.ErrNotExist) {
		return found, app.ErrNotFound
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return found, errors.New("the kernel can't list open connections: it needs CONFIG_INET_TCP_DIAG")
	}

	for _, c := range open {
		if c.ClientClosed && !c.Unanswered && !c.Sending { // such as a port check's
			continue
		}

		by, member := in.identify(c.Client.Addr())
		if member == "" {
			found.UsedBy = by + app.UseStillOpen
			return found, nil
		}
		if !slices.Contains(found.Clients, member) {
			found.Clients = append(found.Clients, member)
		}
	}
	return found, err
}

// sharerOutside returns an app that has the same network as the instance and doesn't sleep with it, or "". The two reach
// each other at localhost, which no tap sees.
func (in *instance) sharerOutside(s *lifecycle.State) string {
	network := cmp.Or(s.Attachment.NetworkOf, s.GUID)
	for _, other := range in.agent.allInstances() {
		if o := other.state(); other != in && cmp.Or(o.Attachment.NetworkOf, o.GUID) == network && !s.SleepsWith(o) {
			return o.Assignment.App.Name
		}
	}
	return ""
}
