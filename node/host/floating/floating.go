// Package floating keeps a floating address on a single live router. The routers gossip their state for the address,
// and each router works out the rightful holder from that, so this needs no brain and no majority.
//
// Gossip can be wrong about who is alive, so a router also asks the network (ARP, NDP) before taking the address. The
// holder gives the address a short lifetime and keeps renewing that lifetime, so the kernel drops the address if the
// process hangs.
//
// A holder that is cut off from the other nodes can't tell whether they have died, so it keeps the address. If they live and are
// the majority, one of them takes the address as well, and the old holder lets go when it sees the duplicate.
//
// Begin with Keeper. decide makes the decision.
package floating

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/cluster"
)

const (
	gossipDelay = 5 * time.Second // how long it can take to hear of the holder after a stall or a pulled cable

	interval = 500 * time.Millisecond // between two steps, unless gossip has news
	lifetime = 3                      // of the address, in seconds

	askTimeout = 250 * time.Millisecond
	claimTries = 3 // unanswered questions before the address counts as free
	maxPings   = 3 // unanswered pings before a holder counts as cut off

	// The holder looks for duplicates and announces the address at each step until calmAfter has passed without a
	// change. Then it does so once in calmInterval.
	calmAfter    = 3 * time.Second
	calmInterval = 5 * time.Second

	preemptAfter   = 2 * time.Second  // for which the majority must have missed the holder, after gossip has declared it dead
	preemptTimeout = 2 * calmInterval // for that holder to notice the duplicate

	overlap         = 500 * time.Millisecond // for which a router that has handed over still sends the responses that are due
	rivalWait       = interval               // for another router that may consider itself the successor
	handoverTimeout = 3 * time.Second        // for a successor, when the router stops
)

// A Keeper manages a router's part in holding floating addresses, and is safe for concurrent use.
type Keeper struct {
	addresses []*address
	draining  atomic.Bool
	serving   atomic.Bool
}

// New returns a Keeper for any number of addresses. No address is taken before SetServing.
func New(addresses []netip.Addr, log *slog.Logger) *Keeper {
	k := new(Keeper)
	for _, ip := range addresses {
		k.addresses = append(k.addresses, &address{keeper: k, ip: ip, log: log.With("addr", ip)})
	}
	return k
}

// SetServing records whether the router has usable routes.
func (k *Keeper) SetServing(serving bool) { k.serving.Store(serving) }

// SetDraining says whether the router's cell is draining. A draining router only holds addresses that no other router
// can.
func (k *Keeper) SetDraining(draining bool) { k.draining.Store(draining) }

// Held reports, for each address, whether this router is the holder.
func (k *Keeper) Held() map[string]bool {
	all := map[string]bool{}
	for _, a := range k.addresses {
		all[a.ip.String()] = a.held.Load()
	}
	return all
}

// Run works until ctx is done, and then hands the addresses over, which takes up to four seconds. If no router can take
// an address, the address stays until its lifetime ends, and so survives a quick restart. Run returns an error at once
// if the process lacks the privileges, or gossip has no room for the addresses.
func (k *Keeper) Run(ctx context.Context, members *cluster.Cluster) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	var loops sync.WaitGroup
	errs := make([]error, len(k.addresses))
	for i, a := range k.addresses {
		a.members = members
		loops.Go(func() {
			errs[i] = a.run(ctx)
			stop()
		})
	}
	loops.Wait()
	return errors.Join(errs...)
}

// An address is the state of the loop for one floating address.
type address struct {
	keeper  *Keeper
	ip      netip.Addr
	log     *slog.Logger
	members *cluster.Cluster
	held    atomic.Bool

	stopping  bool
	others    []router  // as of the last step
	changed   time.Time // when the holder last had a reason to doubt that all neighbors know it
	announced time.Time
	unaware   time.Time // when the router last had the address or no link, and so may have missed a takeover

	silentSince time.Time // when other nodes stopped answering the holder; zero: they answer
	cutOff      time.Time // when the router was last cut off from the others

	ours         bool      // a router of this cluster had the address last, as far as this router knows
	missingSince time.Time // since when mayPreempt has been true at every step; zero: it isn't
	offeredSince time.Time // since when this router has been the successor at every step; zero: it isn't
	preempted    time.Time // when the router last took the address from a holder that was cut off
}

func (a *address) run(ctx context.Context) error {
	if err := checkPrivileges(); err != nil {
		return fmt.Errorf("can't use %s: %w; --floating-address needs root, or CAP_NET_ADMIN and CAP_NET_RAW; "+
			"for a service, run `lattice install brain` again", a.ip, err)
	}
	if err := a.members.SetFloating(a.ip, app.FloatingUnable); err != nil {
		return err
	}

	tick := time.NewTicker(interval)
	defer tick.Stop()

	var deadline <-chan time.Time
	for stop := ctx.Done(); ; {
		news := a.members.Changed()
		if err := a.step(); err != nil {
			a.log.Warn("can't use the floating address", "err", err)
		}
		if a.stopping && (!a.held.Load() || !slices.ContainsFunc(a.others, canServe)) {
			return nil
		}

		select {
		case <-stop:
			a.stopping = true
			stop = nil
			deadline = time.After(handoverTimeout)
		case <-deadline:
			a.log.Warn("no router has taken over the floating address in time")
			return nil
		case <-news:
		case <-tick.C:
		}
	}
}

func canServe(r router) bool { return r.state > app.FloatingLeaving }
func isHolder(r router) bool { return r.state.Holds() }

// step looks at the machine and the other routers, and does what decide says.
func (a *address) step() error {
	began := time.Now()

	// Only the kernel knows whether this router holds the address: it may have expired while the process was stalled.
	l, holds, err := findLink(a.ip)
	was := a.held.Swap(holds)
	if was && !holds {
		a.log.Warn("lost the floating address")
	}
	if was || err != nil {
		a.unaware = time.Now()
	}

	c := condition{holds: holds, able: err == nil && a.keeper.serving.Load() && !a.stopping, draining: a.keeper.draining.Load()}
	members := a.members.Members()
	if !holds {
		a.silentSince = time.Time{}
	}
	c.alone = holds && a.isAlone(members)
	err = errors.Join(err, a.members.SetFloating(a.ip, c.state()))
	if err != nil {
		a.ours = false
		return err
	}

	self := router{a.members.Name(), c.state()}
	if others := a.living(self, members); !slices.Equal(others, a.others) {
		a.others = others
		a.changed = time.Now()
	}

	// After a stall during the pings, renewing an expired address would take it back from its new holder.
	if holds && time.Since(began) > interval {
		if _, stillHolds, err := findLink(a.ip); !stillHolds {
			return err
		}
	}

	a.ours = a.ours || holds || slices.ContainsFunc(a.others, isHolder)
	missingSince := cmp.Or(a.missingSince, time.Now())
	a.missingSince = time.Time{}

	offeredSince := cmp.Or(a.offeredSince, time.Now())
	a.offeredSince = time.Time{}

	switch decide(self, a.others) {
	case claim:
		err = a.claim(l, members, missingSince)
	case takeOver:
		a.offeredSince = offeredSince
		if !mayHaveRival(self, a.routersIn(members)) || time.Since(offeredSince) >= rivalWait {
			err = a.take(l)
		}
	case keep:
		err = a.keep(l, c.alone)
	case offer:
		err = l.add(a.ip)
	case release:
		err = a.yield(l, self)
	}

	c.holds = a.held.Load()
	return errors.Join(err, a.members.SetFloating(a.ip, c.state()))
}

// isAlone is condition.alone, for a holder. The condition lasts beyond the end of a partition, until a duplicate has
// been resolved. isAlone pings because gossip is slow on a node that is cut off, and for a moment takes living nodes
// for dead when that ends.
func (a *address) isAlone(members []cluster.Member) bool {
	others := slices.DeleteFunc(slices.Clone(members), func(m cluster.Member) bool { return m.Name == a.members.Name() })
	switch {
	case len(a.members.Peers()) == 0 || slices.ContainsFunc(others[:min(len(others), maxPings)], a.members.Answers):
		a.silentSince = time.Time{}
	case a.silentSince.IsZero():
		a.silentSince = time.Now()
	case time.Since(a.silentSince) > interval/2:
		a.cutOff = time.Now()
	}
	return time.Since(a.cutOff) < calmAfter
}

// routersIn returns the other routers, as gossip describes them.
func (a *address) routersIn(members []cluster.Member) (others []router) {
	for _, m := range members {
		if state, ok := m.Meta.Floating[a.ip]; ok && m.Name != a.members.Name() {
			others = append(others, router{m.Name, state})
		}
	}
	return others
}

// living returns the other routers. Higher-ranked routers are pinged in turn until the first answer, because gossip
// takes seconds to notice a death, and longer in a large cluster.
func (a *address) living(self router, members []cluster.Member) (others []router) {
	byName := map[string]cluster.Member{}
	for _, m := range members {
		byName[m.Name] = m
	}

	others = a.routersIn(members)
	for {
		chosen := choose(self, others)
		if chosen == self || a.members.Answers(byName[chosen.name]) {
			return others
		}
		others = slices.DeleteFunc(others, func(r router) bool { return r == chosen })
	}
}

// claim takes the address if nobody answers for it, or if its holder has been cut off from the majority for preemptAfter.
func (a *address) claim(l link, members []cluster.Member, missingSince time.Time) error {
	by, err := l.ask(a.ip, claimTries)
	switch {
	case err != nil:
		return err
	case by == nil:
		return a.take(l)
	case slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Meta.Floating[a.ip].Holds() }):
		return nil // the holder is only slow
	case time.Since(a.unaware) < gossipDelay:
		return nil
	case !a.ours || !mayPreempt(survey(a.members, a.ip)):
		return inUse(a.ip, by)
	case time.Since(missingSince) < preemptAfter:
		a.missingSince = missingSince
		return nil
	}

	a.log.Warn("the holder of the floating address is cut off from the majority", "mac", by.String())
	a.preempted = time.Now()
	return a.take(l)
}

func (a *address) take(l link) error {
	if err := l.add(a.ip); err != nil {
		return err
	}
	a.held.Store(true)
	a.changed = time.Now()
	a.log.Info("took the floating address", "interface", l.Name)
	return l.announce(a.ip)
}

// keep renews the address. When that is due, it also looks for a duplicate and announces the address.
func (a *address) keep(l link, alone bool) error {
	if err := l.add(a.ip); err != nil {
		return err
	}
	if !alone && time.Since(a.changed) > calmAfter && time.Since(a.announced) < calmInterval {
		return nil
	}

	by, err := l.ask(a.ip, 1)
	if err != nil {
		return err
	}

	if by != nil {
		a.members.Rejoin() // probably a partition has ended
		a.changed = time.Now()
		switch {
		case slices.ContainsFunc(a.others, isHolder): // decide makes that router let go
		case time.Since(a.preempted) < preemptTimeout: // the other one is about to let go
		case alone || margin(survey(a.members, a.ip)) < 0: // the other one serves the neighbors better
			a.ours = false
			return a.release(l, by.String()+" answers for it, too")
		default:
			err = inUse(a.ip, by)
		}
	}

	a.announced = time.Now()
	return errors.Join(err, l.announce(a.ip))
}

// yield leaves the address to the holder according to gossip. That can be old news about a router that has been
// stalled.
func (a *address) yield(l link, self router) error {
	if self.state.HandsOver() {
		time.Sleep(overlap)
	} else if by, err := l.ask(a.ip, 1); by == nil {
		return errors.Join(err, l.add(a.ip))
	}
	return a.release(l, choose(self, a.others).name+" has it")
}

func (a *address) release(l link, reason string) error {
	if err := l.remove(a.ip); err != nil {
		return err
	}
	a.held.Store(false)
	a.log.Info("gave up the floating address", "reason", reason)
	return nil
}

func inUse(ip netip.Addr, by fmt.Stringer) error {
	return fmt.Errorf("the machine with the MAC address %s answers for %s: unless it is a router that this one can't reach, "+
		"give it another address, and keep %[2]s out of the DHCP server's range", by, ip)
}
