package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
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
	changed  notify.Broadcast // an instance may have got its lease, or been thawed
	restored chan struct{}    // closed once the agent knows its instances

	mu        sync.Mutex               // guards the fields below, and orders changes of gates; lock it before Agent.mu
	hasGates  bool                     // the kernel may have some
	inherited map[netip.Addr]time.Time // the gates of an earlier process; only used for containers without a record
	stopped   bool                     // Run is returning, so nothing is frozen or thawed any more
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
		now, addresses := time.Now(), a.unrecordedAddresses()
		for _, u := range users {
			if u.guid != "" {
				addresses = append(addresses, u.net.IP)
			}
		}
		gates, err := a.cfg.Gates.Gates(addresses)
		if err != nil {
			a.cfg.Log.Warn("the leases of the last process are unknown, so instances wait for new ones", "err", err)
		}
		a.leases.hasGates, a.leases.inherited = gates != nil || err != nil, map[netip.Addr]time.Time{}
		for ip, left := range gates {
			a.leases.inherited[ip] = now.Add(left)
		}
		byVolume := map[string]time.Duration{}
		for _, u := range users {
			for _, v := range u.volumes {
				if u.guid != "" {
					byVolume[v.ID] = max(byVolume[v.ID], gates[u.net.IP])
				}
			}
		}
		return byVolume
	})
}

// A volumeUser is an instance with named volumes, at one moment.
type volumeUser struct {
	in      *instance
	volumes []app.AssignedVolume
	guid    string // empty: it has no container
	net     cells.Attachment
	frozen  bool
}

func (in *instance) asVolumeUser() volumeUser {
	in.mu.Lock()
	defer in.mu.Unlock()
	return volumeUser{in, in.rec.Assignment.Volumes, in.rec.GUID, in.rec.Attachment, in.rec.isFrozen()}
}

func (a *Agent) volumeUsers() (all []volumeUser) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, in := range a.instances {
		if u := in.asVolumeUser(); len(u.volumes) > 0 {
			all = append(all, u)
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
func (u volumeUser) timeLeft() (left time.Duration, volume string) {
	for _, v := range u.volumes {
		d, limited := u.in.agent.cfg.Leases.Remaining(v.ID)
		if u.in.agent.cfg.Volumes.IsSuperseded(v.ID) { // asked second, because Volumes hears of an epoch first
			d, limited = 0, true
		}
		if limited && (volume == "" || d < left) {
			left, volume = d, v.Name
		}
	}
	return left, volume
}

// lacksLease returns a volume of the instance whose lease has ended, or "".
func (u volumeUser) lacksLease() string {
	if left, volume := u.timeLeft(); left == 0 {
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
	used, gates := map[string]bool{}, map[netip.Addr]time.Time{}
	for _, ip := range a.unrecordedAddresses() {
		if until, ok := e.inherited[ip]; ok {
			gates[ip] = until
		}
	}
	for _, u := range a.volumeUsers() {
		for _, v := range u.volumes {
			can, seen := used[v.ID]
			used[v.ID] = (can || !seen) && (u.guid == "" || !u.net.HostNetwork)
		}
		if u.guid == "" {
			continue
		}
		now := time.Now()
		left, volume := u.timeLeft()
		if other, shared := gates[u.net.IP]; volume != "" && u.net.IP.IsValid() && !u.net.HostNetwork && (!shared || other.Sub(now) > left) {
			gates[u.net.IP] = now.Add(left)
		}
		if u.frozen != (volume != "" && left == 0) && !e.stopped && u.in.freezing.CompareAndSwap(false, true) {
			a.running.Go(u.in.followLease)
		}
	}
	if len(gates) == 0 && !e.hasGates {
		return used, nil
	}
	err := a.cfg.Gates.SetGates(gates)
	e.hasGates = len(gates) > 0 || err != nil
	return used, err
}

// stopFreezing keeps EnforceLeases from starting goroutines.
func (a *Agent) stopFreezing() {
	a.leases.mu.Lock()
	defer a.leases.mu.Unlock()
	a.leases.stopped = true
}

// closeGate makes sure that a container that is recorded, and about to start, has its gate if it needs one.
func (in *instance) closeGate() error {
	u := in.asVolumeUser()
	switch _, volume := u.timeLeft(); {
	case volume == "":
		return nil // if that changes, EnforceLeases finds the record
	case u.net.HostNetwork:
		return fmt.Errorf("volume %s fails over automatically, which isn't safe with the host's network: "+
			"turn off host_network, or set the volume's failover to manual", volume)
	}
	<-in.agent.leases.restored
	_, err := in.agent.EnforceLeases()
	return err
}

// awaitLease returns once the instance may run and isn't frozen, or with the error of ctx. waiting gets the reason to report.
func (in *instance) awaitLease(ctx context.Context, waiting func(reason string)) error {
	for told := false; ; {
		changed := in.agent.leases.changed.Changed()
		u := in.asVolumeUser()
		volume := u.lacksLease()
		if volume == "" && !u.frozen {
			return nil
		}
		if !told {
			told = true
			waiting(noLeaseReason(volume))
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// awaitLeaseToStart is awaitLease for an instance without a container.
func (in *instance) awaitLeaseToStart(ctx context.Context) error {
	before := in.snapshot()
	err := in.awaitLease(ctx, func(reason string) {
		in.updateStatus(func(v *app.Instance) { v.Reason, v.Cause = "waiting: "+reason, app.CauseLease })
	})
	if in.snapshot().Cause == app.CauseLease {
		in.updateStatus(func(v *app.Instance) { v.Reason, v.Cause = before.Reason, before.Cause })
	}
	return err
}

func noLeaseReason(volume string) string {
	return fmt.Sprintf("no other cell confirms that volume %s may still be used on this one", volume)
}

// probe runs a health check while the instance has its lease. A failure only counts if it still has it afterwards.
func (in *instance) probe(ctx context.Context, c app.Check) error {
	for {
		if err := in.awaitLease(ctx, func(string) {}); err != nil {
			return err
		}
		err := in.probeOnce(ctx, c)
		if u := in.asVolumeUser(); err == nil || !u.frozen && u.lacksLease() == "" {
			return err
		}
	}
}

// isFrozen reports whether the container is frozen for want of a lease.
func (r *record) isFrozen() bool { return r.Frozen != "" && r.Frozen == r.GUID }

// describeLease adds to a status that the instance is frozen, if it is.
func (in *instance) describeLease(v *app.Instance) {
	if u := in.asVolumeUser(); u.frozen && v.GUID != "" && v.State != app.Completed {
		_, volume := u.timeLeft()
		v.PausedFor = "a new lease"
		v.Unready, v.Reason, v.Cause = v.State == app.Running, "frozen: "+noLeaseReason(volume), app.CauseLease
	}
}

// followLease freezes the container if a lease has ended, and thaws it otherwise. It waits for other pauses to end.
func (in *instance) followLease() {
	defer in.freezing.Store(false)
	in.pauseMu.Lock()
	defer in.pauseMu.Unlock()
	in.freezeMu.Lock()
	defer in.freezeMu.Unlock()
	u := in.asVolumeUser()
	if volume := u.lacksLease(); u.guid != "" && u.guid != in.ending && u.frozen != (volume != "") {
		in.setFrozen(u.guid, volume)
	}
}

// thawForStop thaws the container for good, so that it can handle its stop signal and save its data. Its gate stays closed.
func (in *instance) thawForStop() {
	defer in.wakeToStop()
	in.freezeMu.Lock()
	defer in.freezeMu.Unlock()
	u := in.asVolumeUser()
	if in.ending = u.guid; u.frozen {
		in.setFrozen(u.guid, "")
	}
}

// setFrozen freezes a container because of a volume, or thaws it if that is "". The caller must hold in.freezeMu.
func (in *instance) setFrozen(guid, volume string) {
	ctx, cancel := context.WithTimeout(context.Background(), removeTimeout)
	defer cancel()
	defer in.agent.leases.changed.Notify()
	defer in.agent.changed()
	defer in.group.changed.Notify()
	do, text := in.agent.cfg.Runtime.Resume, "the container is no longer frozen"
	if volume != "" {
		do, text = in.agent.cfg.Runtime.Pause, "the container is frozen: "+noLeaseReason(volume)
		in.tryPersist(func(r *record) { r.Frozen = guid }) // first, so that the next process of this cell thaws it
	}
	var err error
	if !in.snapshot().Paused && !in.asSleeping().frozen { // otherwise it stays as it is
		err = do(ctx, guid)
	}
	if errors.Is(err, app.ErrNotFound) {
		err = nil // it has ended
	}
	if (volume == "") == (err == nil) { // it isn't frozen now; after a failure, EnforceLeases tries again
		in.tryPersist(func(r *record) { r.Frozen = "" })
	}
	if err != nil {
		in.agent.cfg.Log.Error("can't freeze or thaw a container for its lease", "guid", guid, "err", err)
		return
	}
	in.logEvent(app.SourceCell, text)
}
