package agent

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/notify"
)

// An instance with a volume that fails over by itself only runs while the cell has that volume's lease. The kernel sees to its
// traffic, with a gate that closes by itself. While this process lives, it also freezes the instance.

// Leases are the cell's leases for volumes, see package lease.
type Leases interface {
	SetDesired([]app.DesiredVolume)
	Remaining(volume string) (left time.Duration, limited bool)
	Inherit(read func() map[string]time.Duration)
	AddTo(*wire.CellReport)
}

// noLeases is for cells that need none.
type noLeases struct{}

func (noLeases) SetDesired([]app.DesiredVolume)          {}
func (noLeases) Remaining(string) (time.Duration, bool)  { return 0, false }
func (noLeases) Inherit(func() map[string]time.Duration) {}
func (noLeases) AddTo(*wire.CellReport)                  {}

// leaseEnforcer is the agent's state for EnforceLeases.
type leaseEnforcer struct {
	changed  notify.Broadcast // an instance may have got its lease
	restored chan struct{}    // closed once the agent knows its instances

	mu        sync.Mutex               // guards the fields below, and orders changes of gates; lock it before Agent.mu
	hasGates  bool                     // the kernel may have some
	inherited map[netip.Addr]time.Time // the gates of an earlier process; only used for containers without a record
}

// Restored returns a channel that is closed once Run knows the running instances. EnforceLeases must not be called before that.
func (a *Agent) Restored() <-chan struct{} { return a.leases.restored }

// inheritLeases takes over the leases that the gates of the restored instances still have.
func (a *Agent) inheritLeases() {
	defer a.leases.changed.Notify()
	defer close(a.leases.restored)

	a.leases.mu.Lock()
	defer a.leases.mu.Unlock()

	a.cfg.Leases.Inherit(func() map[string]time.Duration {
		users := a.volumeUsers()
		now := time.Now()
		addresses := a.unrecordedAddresses()
		for _, u := range users {
			if u.GUID != "" {
				addresses = append(addresses, u.Attachment.IP)
			}
		}

		gates, err := a.cfg.Gates.Gates(addresses)
		if err != nil {
			a.cfg.Log.Warn("the leases of the last process are unknown, so instances wait for new ones", "err", err)
		}
		a.leases.hasGates = gates != nil || err != nil
		a.leases.inherited = map[netip.Addr]time.Time{}
		for ip, left := range gates {
			a.leases.inherited[ip] = now.Add(left)
		}

		byVolume := map[string]time.Duration{}
		for _, u := range users {
			for _, v := range u.Assignment.Volumes {
				if u.GUID != "" {
					byVolume[v.ID] = max(byVolume[v.ID], gates[u.Attachment.IP])
				}
			}
		}
		return byVolume
	})
}

// volumeUsers returns the instances that have named volumes, with their current states.
func (a *Agent) volumeUsers() map[*instance]*lifecycle.State {
	all := map[*instance]*lifecycle.State{}
	for _, in := range a.allInstances() {
		if s := in.state(); len(s.Assignment.Volumes) > 0 {
			all[in] = s
		}
	}
	return all
}

func (a *Agent) unrecordedAddresses() (all []netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.unrecorded {
		all = append(all, c.Attachment.IP)
	}
	return all
}

// timeLeft returns for how long the instance may still run, and the volume whose lease ends first. That is "" if none needs one.
func (a *Agent) timeLeft(u *lifecycle.State) (left time.Duration, volume string) {
	for _, v := range u.Assignment.Volumes {
		d, limited := a.cfg.Leases.Remaining(v.ID)
		if a.cfg.Volumes.IsSuperseded(v.ID) { // asked second, because Volumes hears of an epoch first
			d = 0
			limited = true
		}
		if limited && (volume == "" || d < left) {
			left = d
			volume = v.Name
		}
	}

	return left, volume
}

// lapsedLease returns a volume of the instance whose lease has ended, or "".
func (a *Agent) lapsedLease(u *lifecycle.State) string {
	if left, volume := a.timeLeft(u); left == 0 {
		return volume
	}
	return ""
}

// EnforceLeases sets the gates of all containers according to Config.Leases, and has them frozen or thawed. It returns the IDs of
// the volumes that instances have, each with whether all containers that use it can have a gate. It also works after Run.
func (a *Agent) EnforceLeases() (map[string]bool, error) {
	e := &a.leases
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.changed.Notify()

	used := map[string]bool{}
	gates := map[netip.Addr]time.Time{}
	for _, ip := range a.unrecordedAddresses() {
		if until, ok := e.inherited[ip]; ok {
			gates[ip] = until
		}
	}

	for in, u := range a.volumeUsers() {
		for _, v := range u.Assignment.Volumes {
			can, seen := used[v.ID]
			used[v.ID] = (can || !seen) && (u.GUID == "" || !u.Attachment.HostNetwork)
		}
		if u.GUID == "" {
			continue
		}
		now := time.Now()
		left, volume := a.timeLeft(u)
		needsGate := volume != "" && u.Attachment.IP.IsValid() && !u.Attachment.HostNetwork
		if other, shared := gates[u.Attachment.IP]; needsGate && (!shared || other.Sub(now) > left) {
			gates[u.Attachment.IP] = now.Add(left)
		}

		var lease lifecycle.LeaseChanged
		if left == 0 {
			lease.Lapsed = volume
		}
		if !u.Knows(lease) {
			in.send(lease)
		}
	}

	if len(gates) == 0 && !e.hasGates {
		return used, nil
	}

	err := a.cfg.Gates.SetGates(gates)
	e.hasGates = len(gates) > 0 || err != nil
	return used, err
}

// closeGate makes sure that a container that is recorded, and about to start, has its gate if it needs one.
func (a *Agent) closeGate(u *lifecycle.State) error {
	switch _, volume := a.timeLeft(u); {
	case volume == "":
		return nil // if that changes, EnforceLeases finds the record
	case u.Attachment.HostNetwork:
		return fmt.Errorf("volume %s fails over automatically, which isn't safe with the host's network: "+
			"turn off host_network, or set the volume's failover to manual", volume)
	}

	<-a.leases.restored
	_, err := a.EnforceLeases()
	return err
}

// awaitLease returns once the instance may run, or with the error of ctx. waiting gets the reason to report.
func (in *instance) awaitLease(ctx context.Context, waiting func(reason string)) error {
	for told := false; ; {
		changed := in.agent.leases.changed.Changed()
		volume := in.agent.lapsedLease(in.state())
		if volume == "" {
			return nil
		}
		if !told {
			told = true
			waiting(lifecycle.NoLeaseReason(volume))
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
