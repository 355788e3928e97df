package cluster

import (
	"time"

	"lattice/app"
)

const (
	// refuteGrace is how long a node that gossip declares dead has to refute that. A node that was itself disconnected
	// or stalled declares the others dead on returning. The others refute that within milliseconds, and their instances
	// must not be moved meanwhile.
	refuteGrace = 500 * time.Millisecond
	// slowGrace replaces refuteGrace while the node's kernel accepts connections.
	slowGrace = time.Minute
	// answerLife is how long a machine counts as running after its last answer.
	answerLife = 3 * time.Second

	// A node flaps from the second return within flapWindow on. Each return then doubles the node's grace period for
	// that kind of absence, at most maxDoublings times.
	flapWindow   = 15 * time.Minute
	maxDoublings = 2
	silentGrace  = 15 * time.Second // the initial grace period of a flapping node whose machine doesn't answer at all
)

// An answer is how a machine reacted to a connection to its gossip port.
type answer int

const (
	silent   answer = iota // it is off or unreachable
	refused                // it runs, but Lattice doesn't
	accepted               // Lattice runs, however slowly
)

// An absence is the state of a node that gossip suspects or has given up on.
type absence struct {
	gone time.Time // when gossip gave up; zero: it's only suspect
	left bool      // the node said goodbye

	last     answer // the latest one other than silent
	answered time.Time

	confirmed bool   // the node didn't refute its death in time
	cause     answer // how its machine answered then

	dead bool // the grace period is over
	lost bool // the cell is dead, and the machine has stopped answering

	doubtful bool // meanwhile, this node has been without a majority of the brains
}

// flaps has the times at which a node came back, by how its machine had answered meanwhile.
type flaps map[answer][]time.Time

// answerAt returns how the machine answers now.
func (a *absence) answerAt(now time.Time) answer {
	if now.Sub(a.answered) > answerLife {
		return silent
	}
	return a.last
}

// deadline returns when the node is dead, unless its machine answers differently by then.
func (a *absence) deadline(f flaps, restartGrace time.Duration, now time.Time) time.Time {
	if a.left {
		return a.gone.Add(restartGrace)
	}
	return a.gone.Add(f.grace(a.answerAt(now), a.gone))
}

// judge decides whether the node is dead or lost by now. Neither is ever taken back.
func (a *absence) judge(f flaps, restartGrace time.Duration, now time.Time) {
	if !a.confirmed && !a.gone.IsZero() && now.Sub(a.gone) >= refuteGrace {
		a.confirmed, a.cause = true, a.answerAt(now)
	}
	a.dead = a.dead || (!a.gone.IsZero() && !now.Before(a.deadline(f, restartGrace, now)))
	a.lost = a.lost || (a.dead && a.answerAt(now) == silent)
}

// skip leaves out a time in which this process didn't run, and so couldn't have heard of the node.
func (a *absence) skip(stall time.Duration) {
	a.answered = a.answered.Add(stall)
	if !a.gone.IsZero() {
		a.gone = a.gone.Add(stall)
	}
}

// grace returns how long a node that went missing at the given time may stay away while its machine gives this answer.
func (f flaps) grace(is answer, at time.Time) time.Duration {
	returns := f.count(is, at)
	switch {
	case is == accepted:
		return slowGrace << min(max(returns-1, 0), maxDoublings)
	case is == silent && returns > 1:
		return silentGrace << min(returns-2, maxDoublings)
	}
	return refuteGrace
}

func (f flaps) count(is answer, now time.Time) (n int) {
	for _, at := range f[is] {
		if now.Sub(at) < flapWindow {
			n++
		}
	}
	return n
}

// add records the end of an absence. If the node gets more time from now on, it returns an event without
// the cell's name. Restarts don't count, nor do deaths that were refuted at once.
func (f flaps) add(a *absence, now time.Time) (e app.Event, more bool) {
	is := a.cause
	if !a.confirmed || a.left || is == refused {
		return e, false
	}

	before := f.grace(is, now)
	f[is] = append(f[is][max(0, len(f[is])-maxDoublings-1):], now) // earlier returns make no difference
	e = app.Event{Kind: app.EventCellFlapping, Message: "it keeps becoming unreachable, so it gets more time: check its network and power. "}
	if is == accepted {
		e.Message = "it keeps stalling, so it gets more time: check its load, memory and disk. "
	}
	e.Message += "Next time, its instances are replaced after " + f.grace(is, now).String()
	return e, f.grace(is, now) > before
}
