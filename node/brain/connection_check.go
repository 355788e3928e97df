package brain

import (
	"context"
	"encoding/json"
	"net/netip"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells/network"
	"lattice/diagnose/doctor"
	"lattice/exec"
	"lattice/internal/notify"
)

const (
	checkSetupTimeout = 5 * time.Second  // for all cells to be ready for a check of their connections
	checkTimeout      = 15 * time.Second // for the whole check
	maxCheckedPeers   = 32               // other cells that each one connects to
)

// A connectionCheck is the last check of the connections. Cells can't run checks concurrently, so requests that overlap
// share a result.
type connectionCheck struct {
	mu     notify.Mutex // held during a check; guards what follows
	ended  time.Time
	result doctor.Connections
}

// checkConnections has all alive cells send packets to each other, as apps and routers do.
func (l *leader) checkConnections(ctx context.Context) doctor.Connections {
	asked := time.Now()
	last := &l.connectionCheck
	last.mu.Lock()
	defer last.mu.Unlock()

	if last.ended.After(asked) {
		return last.result
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer cancel()

	var checks []*cellCheck
	for _, c := range l.sched.Cells() {
		if n := l.sched.NodeNetwork(c.ID); c.State == app.CellAlive && n != nil {
			checks = append(checks, &cellCheck{CellConnections: doctor.CellConnections{Cell: c.ID}, subnet: n.Subnet})
		}
	}

	var ready []*cellCheck
	var all sync.WaitGroup
	for _, c := range checks {
		all.Go(func() { c.Err = c.open(ctx, l.broker) })
	}
	all.Wait()
	for _, c := range checks {
		if c.Err == nil {
			ready = append(ready, c)
			defer c.session.Close()
		}
	}

	for i, c := range ready {
		others := map[string]netip.Prefix{}
		for j := 1; j < len(ready) && j <= maxCheckedPeers; j++ {
			other := ready[(i+j)%len(ready)]
			others[other.Cell] = other.subnet
		}
		all.Go(func() { c.Err = c.try(others) })
		if l.netd != nil {
			all.Go(func() { c.FromBrainFails = network.DialStandIn(ctx, c.subnet) != nil })
		}
	}
	all.Wait()
	last.ended = time.Now()
	last.result = nil
	for _, c := range checks {
		last.result = append(last.result, c.CellConnections)
	}
	return last.result
}

// A cellCheck is one cell's part in checkConnections.
type cellCheck struct {
	doctor.CellConnections
	subnet  netip.Prefix
	session *exec.Session // lasts until the context of open is done
}

// open returns once other cells can connect to this cell.
func (c *cellCheck) open(ctx context.Context, broker *exec.Broker) (err error) {
	setup, cancel := context.WithTimeout(ctx, checkSetupTimeout)
	defer cancel()

	c.session, err = broker.Open(setup, ctx, sessions.Spec{
		Actor:    app.ActorDoctor.Named(c.Cell),
		Target:   app.Instance{Cell: c.Cell},
		NoEvents: true,
		Request:  sessions.Request{Kind: sessions.KindCheckConnections},
	})
	if err != nil {
		return err
	}
	defer context.AfterFunc(setup, c.session.Abort)()

	if _, err = sessions.WaitOpened(c.session); err != nil {
		c.session.Close()
	}
	return err
}

func (c *cellCheck) try(others map[string]netip.Prefix) error {
	request, err := json.Marshal(others)
	if err != nil {
		return err
	}
	if err := c.session.Send(sessions.ChanStdin, request); err != nil {
		return err
	}
	return json.NewDecoder(sessions.ReadStream(c.session, sessions.ChanStdout)).Decode(&c.ConnectionCheck)
}
