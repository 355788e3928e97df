package cluster

import (
	"context"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

const (
	rejoinInterval    = time.Second      // pause between attempts, at first and after losing a node
	maxRejoinInterval = 10 * time.Second // longest pause, if no node answers
)

// rejoinLost tries to reach lost nodes until ctx is done. memberlist itself
// gives up on a dead node after 30 seconds, so the two halves of a partitioned
// network would never merge again. The error is a TwinError.
func (c *Cluster) rejoinLost(ctx context.Context) error {
	pause := rejoinInterval
	for first := true; ; first = false {
		select {
		case <-ctx.Done():
			return nil
		case <-c.table.rejoinNow:
			pause = rejoinInterval
		case <-time.After(backoff.Jitter(pause)):
		}

		if err := c.checkLateTwin(); err != nil {
			return err
		}
		if err := c.checkReplaced(ctx); err != nil {
			return err
		}

		addrs := c.rejoinTargets()
		if first { // the first contact may not have named all nodes: memberlist leaves out suspects
			addrs = unique(append(addrs, c.table.missingSeeds()...))
		}
		if len(addrs) == 0 {
			continue
		}
		if err := c.joinAny(ctx, addrs); err != nil {
			c.log.Debug("no lost node answers yet", "err", err)
			pause = min(2*pause, maxRejoinInterval)
			continue
		}
		pause = rejoinInterval
	}
}

// checkLateTwin is checkTwin for the first contact of a node that started without any. The check waits while the node
// has only a loopback address and the others don't, because a twin's answer couldn't arrive.
func (c *Cluster) checkLateTwin() error {
	if !c.mayBeTwin.Load() {
		return nil
	}
	reaches := func(m Member) bool { return !c.Host().IsLoopback() || net.ParseIP(m.Host).IsLoopback() }
	if !slices.ContainsFunc(c.table.others(), reaches) {
		return nil
	}
	c.mayBeTwin.Store(false)
	return c.checkTwin()
}

// checkReplaced returns a TwinError if another node took this node's name while this node was stalled or cut off. Both
// see the conflict, so Config.Holder decides which node stays.
func (c *Cluster) checkReplaced(ctx context.Context) error {
	if c.holder == nil || c.mayBeTwin.Load() {
		return nil
	}
	twin := c.table.takeConflict()
	host, _, err := net.SplitHostPort(twin)
	if err == nil && host != c.Host().String() && c.holder(ctx) == host && c.ping(c.name, twin) {
		return TwinError{c.name, twin}
	}
	return nil
}

// rejoinTargets returns the addresses to try now: the addresses of nodes that moved; if this node has lost all others,
// every known address; otherwise sometimes the address of a dead node, chosen so that all nodes together try each dead
// node about once a round.
func (c *Cluster) rejoinTargets() []string {
	died, claimed := c.table.lostAddrs()
	others := len(c.table.others())
	switch {
	case others == 0:
		return unique(append(claimed, c.table.peers()...))
	case len(died) > 0 && rand.IntN(others+1) < len(died):
		return unique(append(claimed, died[rand.IntN(len(died))]))
	}
	return unique(claimed)
}

// recheckSuspects pings suspect members until ctx is done, because memberlist
// doesn't report the end of a suspicion.
func (c *Cluster) recheckSuspects(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.table.suspectAdded:
		}

		for c.pingSuspects(ctx) {
			if !backoff.Sleep(ctx, probeEvery) {
				return
			}
		}
	}
}

// pingSuspects pings each suspect member once and reports whether there were
// any. A suspicion that outlasts memberlist's own limit was refuted through
// other nodes, so that the member is alive.
func (c *Cluster) pingSuspects(ctx context.Context) bool {
	others := c.table.others()
	limit := c.suspicionLimit(len(others) + 1)
	doubts := false
	for _, m := range others {
		if m.State != app.CellSuspect || ctx.Err() != nil {
			continue
		}
		doubts = true
		if time.Since(m.Since) > limit || c.ping(m.Name, m.Address) {
			c.table.setAlive(m.Name)
		}
	}
	return doubts
}

// suspicionLimit returns the longest time that memberlist suspects a node, plus
// one second.
func (c *Cluster) suspicionLimit(nodes int) time.Duration {
	scale := max(1, math.Log10(float64(nodes)))
	return time.Duration(suspicionMult*suspicionMax*scale*float64(c.probeInterval)) + time.Second
}

// watchMembers logs changes of the membership and saves the addresses of peers,
// until ctx is done.
func (c *Cluster) watchMembers(ctx context.Context) {
	var saved []string
	before := map[string]app.CellState{c.name: app.CellAlive}
	for last := false; ; last = ctx.Err() != nil { // a final round saves the last changes
		changed := c.Changed()
		before = c.logChanges(before)
		if peers := c.table.peers(); !slices.Equal(peers, saved) {
			if err := c.peersFile.save(peers); err != nil {
				c.log.Warn("can't save the addresses of other nodes, which may be needed to find them after a restart", "err", err)
			}
			saved = peers
		}
		if last {
			return
		}

		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// logChanges logs the differences to the states before, and returns the new
// states.
func (c *Cluster) logChanges(before map[string]app.CellState) map[string]app.CellState {
	now := map[string]app.CellState{}
	for _, m := range c.Members() {
		now[m.Name] = m.State
		switch was := before[m.Name]; {
		case was == "":
			c.log.Info("node joined", "host", m.Name, "addr", m.Address)
		case was != m.State && m.State == app.CellSuspect:
			c.log.Warn("node doesn't answer", "host", m.Name, "addr", m.Address)
		case was != m.State:
			c.log.Info("node answers again", "host", m.Name, "addr", m.Address)
		}
	}

	for _, m := range c.Gone() {
		switch {
		case before[m.Name] == "":
		case m.Left:
			c.log.Info("node left", "host", m.Name, "addr", m.Address)
		default:
			c.log.Warn("node died", "host", m.Name, "addr", m.Address)
		}
	}
	return now
}
