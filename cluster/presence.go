package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"lattice/app"
	"lattice/internal/netstack"
	"lattice/internal/notify"
)

const (
	judgeInterval = 100 * time.Millisecond // while a cell is missing
	knockInterval = 500 * time.Millisecond
	knockHold     = 100 * time.Millisecond // a port forwarder with nothing behind it closes a connection within this time
)

// A Presence decides which cells are dead. Gossip can't tell a slow node from a dead node, so a Presence connects to
// the gossip port of each missing cell: the kernel accepts for a process that is stalled, refuses for a process that
// was killed, and is silent if the machine is off.
//
// Set the exported fields, then call Run.
type Presence struct {
	Cluster *Cluster
	// RestartGrace is how long a cell that left counts as suspect: the containers keep running, and the cell may be
	// restarting.
	RestartGrace time.Duration
	// Needed reports whether MachineRuns still matters for a dead cell.
	Needed func(cell string) bool
	// PrivateAddress returns the address of a cell's machine in the private network, or the zero value if the machine
	// isn't reached through that network.
	PrivateAddress func(cell string) netip.Addr
	EmitEvent      func(app.Event)
	// Brains returns all brains, and must return quickly; see SeenDead. Nil means that this node is the only brain.
	Brains func() []app.Brain

	changed notify.Broadcast

	mu       sync.Mutex // guards what follows
	cells    []app.Cell
	staying  []app.Cell
	machines map[string]bool // by cell: whether its machine runs
	seenDead map[string]bool // by cell
}

// Cells returns the cells that aren't dead, sorted by ID. Cells that gossip has given up on are suspect until their
// grace period is over.
func (p *Presence) Cells() []app.Cell {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.cells)
}

// Cell returns the cell with the given ID from Cells, and whether the cell was found.
func (p *Presence) Cell(id string) (app.Cell, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i, ok := slices.BinarySearchFunc(p.cells, id, func(c app.Cell, id string) int { return strings.Compare(c.ID, id) }); ok {
		return p.cells[i], true
	}
	return app.Cell{}, false
}

// Staying is like Cells, but omits cells that have left.
func (p *Presence) Staying() []app.Cell {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.staying)
}

// MachineRuns reports whether the containers of a cell probably work: either the cell isn't dead, or the machine has
// kept answering.
func (p *Presence) MachineRuns(cell string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.machines[cell]
}

// SeenDead reports whether a cell has died, and this node has reached a majority of the brains ever since. Otherwise
// this node itself may have been cut off, and the cell may be back in a moment.
func (p *Presence) SeenDead(cell string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.seenDead[cell]
}

// Changed returns a channel that is closed when the results of the other methods may have changed. Call Changed before
// these methods.
func (p *Presence) Changed() <-chan struct{} { return p.changed.Changed() }

// A watch is the state of Run.
type watch struct {
	*Presence
	absent  map[string]*absence // by name of the node
	flaps   map[string]flaps    // the same
	knocked time.Time
	knocks  sync.WaitGroup
	replies chan reply
}

// A reply is the answer to a connection that was opened during an absence.
type reply struct {
	to *absence
	is answer
}

// Run follows the members until ctx is done.
func (p *Presence) Run(ctx context.Context) error {
	w := &watch{Presence: p, absent: map[string]*absence{}, flaps: map[string]flaps{}, replies: make(chan reply)}
	defer w.knocks.Wait()

	for now := time.Now(); ; {
		moved := p.Cluster.Changed()
		members := p.Cluster.table.all()
		cutOff := w.followBrains(members)
		members = slices.DeleteFunc(members, func(m Member) bool { return m.Meta.Cell == "" })
		w.update(members, now)
		for _, a := range w.absent {
			a.doubtful = a.doubtful || cutOff
		}

		w.publish(members, now)
		var tick <-chan time.Time
		if w.knock(ctx, members, now) {
			tick = time.After(judgeInterval)
		}

		var r reply
		select {
		case <-ctx.Done():
			return nil
		case <-moved:
		case <-tick:
		case r = <-w.replies:
		}

		before := now
		if now = time.Now(); tick != nil && now.Sub(before) > 3*judgeInterval {
			for _, a := range w.absent {
				a.skip(now.Sub(before) - judgeInterval)
			}
		}
		if r.is != silent {
			r.to.last = r.is
			r.to.answered = now
		}
	}
}

// followBrains reports whether this node is cut off from the majority of the brains. A node that doesn't lead also
// forgets which cells flap: each leader counts for itself, and an absence that a standby saw may have been the
// standby's own fault.
func (w *watch) followBrains(members []Member) (cutOff bool) {
	if w.Brains == nil {
		return false
	}
	brains := w.Brains()
	if !slices.ContainsFunc(brains, func(b app.Brain) bool { return b.Name == w.Cluster.name && b.Role == app.BrainLeader }) {
		clear(w.flaps)
	}
	return !seesMajority(members, brains)
}

// seesMajority reports whether gossip has more than half of the brains that vote.
func seesMajority(members []Member, brains []app.Brain) bool {
	brains = slices.Clone(brains)
	for i, b := range brains {
		brains[i].Healthy = slices.ContainsFunc(members, func(m Member) bool { return m.Name == b.Name && m.State != app.CellDead })
	}
	return app.SpareBrains(brains) >= 0
}

// update begins, judges and ends absences.
func (w *watch) update(members []Member, now time.Time) {
	known := make(map[string]bool, len(members))
	for _, m := range members {
		known[m.Name] = true
		a := w.absent[m.Name]
		if a != nil && (m.State == app.CellAlive || (m.State == app.CellSuspect && !a.gone.IsZero())) {
			w.end(m, a, now)
			a = nil
		}
		if m.State == app.CellAlive {
			continue
		}

		if a == nil {
			a = new(absence)
			w.absent[m.Name] = a
		}
		if m.State == app.CellDead && a.gone.IsZero() {
			a.gone = now
			a.left = m.Left
			w.knocked = time.Time{}
		}
		a.judge(w.flaps[m.Name], w.RestartGrace, now)
	}

	maps.DeleteFunc(w.absent, func(name string, _ *absence) bool { return !known[name] })
	maps.DeleteFunc(w.flaps, func(name string, _ flaps) bool { return !known[name] })
}

// end ends the absence of a member.
func (w *watch) end(m Member, a *absence, now time.Time) {
	delete(w.absent, m.Name)
	if w.flaps[m.Name] == nil {
		w.flaps[m.Name] = flaps{}
	}
	if e, more := w.flaps[m.Name].add(a, now); more {
		e.Cell = m.Meta.Cell
		w.EmitEvent(e)
	}
}

// publish sets what the methods of Presence return.
func (w *watch) publish(members []Member, now time.Time) {
	var all, staying []Member
	machines, seenDead := map[string]bool{}, map[string]bool{}
	for _, m := range members {
		switch a := w.absent[m.Name]; {
		case m.State != app.CellDead:
		case a.dead:
			machines[m.Meta.Cell] = machines[m.Meta.Cell] || !a.lost
			seenDead[m.Meta.Cell] = !a.doubtful
			continue
		case !a.left && a.answerAt(now) == accepted:
			m.slowUntil = a.deadline(w.flaps[m.Name], w.RestartGrace, now).UTC().Round(0)
			fallthrough
		default:
			m.State = app.CellSuspect
		}

		machines[m.Meta.Cell] = true
		all = append(all, m)
		if !m.Left {
			staying = append(staying, m)
		}
	}

	cells, stay := Cells(all), Cells(staying)
	w.mu.Lock()
	defer w.mu.Unlock()

	if !reflect.DeepEqual(cells, w.cells) || len(stay) != len(w.staying) || !maps.Equal(machines, w.machines) ||
		!maps.Equal(seenDead, w.seenDead) {
		w.cells = cells
		w.staying = stay
		w.machines = machines
		w.seenDead = seenDead
		w.changed.Notify()
	}
}

// knock connects to the machines whose answer matters, if that is due, and reports whether there are any.
func (w *watch) knock(ctx context.Context, members []Member, now time.Time) (waiting bool) {
	due := now.Sub(w.knocked) >= knockInterval
	for _, m := range members {
		a := w.absent[m.Name]
		if a != nil && a.dead && !a.lost && due && !w.Needed(m.Meta.Cell) {
			a.lost = true
		}
		if a == nil || a.lost {
			continue
		}

		waiting = true
		to, err := netip.ParseAddrPort(m.Address)
		if err != nil || !due {
			continue
		}

		// Only the containers matter now. These are gone if the tunnel is, as after `lattice down`.
		if a.dead || a.left {
			to = netip.AddrPortFrom(cmp.Or(w.PrivateAddress(m.Meta.Cell), to.Addr()), to.Port())
		}
		w.knocked = now
		w.knocks.Go(func() {
			select {
			case w.replies <- reply{a, knock(ctx, w.Cluster.transport.net, to)}:
			case <-ctx.Done():
			}
		})
	}

	return waiting
}

// knock opens a connection, sends nothing, and returns how the machine reacted.
func knock(ctx context.Context, network netstack.Network, to netip.AddrPort) answer {
	conn, err := network.Dialer(net.Dialer{Timeout: answerLife})(ctx, "tcp", to.String())
	if errors.Is(err, syscall.ECONNREFUSED) {
		return refused
	}
	if err != nil {
		return silent
	}
	defer conn.Close()

	if err = conn.SetReadDeadline(time.Now().Add(knockHold)); err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return accepted
	}
	return refused
}
