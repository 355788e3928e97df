package lease

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/notify"
)

// A holding is the set of leases that a primary has been granted for a volume.
type holding struct {
	until     map[string]time.Duration // by witness; empty until this process has got a lease
	inherited time.Duration            // the end of an earlier process's lease, which counts until then
	tokens    map[string]string        // of the long leases that witnesses still have, by witness
	enforced  bool                     // the kernel has the leases of this process, and so no longer an inherited one
}

// Remaining returns how much longer the instances that use a volume may run, which can be 0. limited is false if the
// volume needs no lease.
func (l *Leases) Remaining(id string) (left time.Duration, limited bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	v, ok := l.state.Volumes[id]
	if !v.Armed {
		return 0, l.unknown || (ok && v.Primary != l.cfg.Cell)
	}

	var end time.Duration
	if h := l.held[id]; h != nil {
		end = h.inherited
		for _, until := range h.until {
			end = max(end, until)
		}
	}
	return max(0, end-l.cfg.Now()), true
}

// Inherit takes over the leases of an earlier process in the same boot. read returns the remaining time of each lease,
// by volume.
func (l *Leases) Inherit(read func() map[string]time.Duration) {
	before := l.cfg.Now()
	all := read()
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, left := range all {
		if l.state.Volumes[id].Armed && l.held[id] == nil {
			l.held[id] = &holding{inherited: before + left}
		}
	}
}

// Run renews and enforces the cell's leases, and saves the state, until ctx is done. Run is idle while the cell is
// neither primary nor witness of any volume.
func (l *Leases) Run(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()

	granted, due := notify.NewSignal(), notify.NewSignal()
	background.Go(func() { l.saveAndReport(ctx, due) })
	for ctx.Err() == nil {
		l.forgetEnded()
		for witness, req := range l.requests() {
			background.Go(func() { // so that a witness that doesn't answer holds up nothing
				if err := l.renewWith(ctx, witness, req); err != nil && ctx.Err() == nil {
					l.logRefusal(witness, req, err)
				}
				granted.Notify()
			})
		}

		next := time.After(l.cfg.Duration / renewals)
		for waiting := true; waiting; {
			if err := l.enforce(); err != nil {
				l.cfg.Log.Error("can't enforce the leases of volumes", "err", err)
			}

			due.Notify()
			waiting = false
			if l.idle() {
				next = nil
			}

			select {
			case <-granted:
				waiting = true
			case <-next:
			case <-l.wake:
			case <-ctx.Done():
			}
		}
	}

	return nil
}

// idle reports whether there is nothing to do until the desired state changes.
func (l *Leases) idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, v := range l.state.Volumes {
		if _, used := l.used[id]; used || len(v.Witnesses) > 0 || v.Fence != 0 {
			return false
		}
	}
	return l.saved == l.changes && len(l.extended) == 0 && l.used != nil && !l.unknown
}

// saveAndReport saves the state whenever that is due, and tells Config.Changed what has become of the report.
func (l *Leases) saveAndReport(ctx context.Context, due notify.Signal) {
	var last wire.CellReport
	for {
		select {
		case <-due:
		case <-ctx.Done():
			return
		}

		if err := l.save(); err != nil {
			l.cfg.Log.Error("can't save the leases of volumes, so they can't fail over", "err", err)
		}

		var now wire.CellReport
		l.AddTo(&now)
		if !reflect.DeepEqual(now, last) {
			last = now
			l.cfg.Changed()
		}
	}
}

// Extend requests long leases, so that instances keep running while no process renews their leases. Call Extend after
// Run has returned. If a volume gets no long lease, Extend returns an error, and the volume's current lease expires as
// usual.
func (l *Leases) Extend(ctx context.Context) error {
	reqs := l.requests()
	if len(reqs) == 0 {
		return nil
	}

	var asking sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer func() { cancel(); asking.Wait() }()

	answers := make(chan error, len(reqs))
	for witness, req := range reqs {
		req.Long = true
		asking.Go(func() { answers <- l.renewWith(ctx, witness, req) })
	}

	var errs []error
	for range reqs {
		errs = append(errs, <-answers)
		if err := l.enforce(); err != nil || l.allOutlast(l.cfg.Duration) {
			return err
		}
	}
	return errors.Join(errs...)
}

// allOutlast reports whether all leases that this cell needs last longer than d.
func (l *Leases) allOutlast(d time.Duration) bool {
	for _, req := range l.requests() {
		for _, w := range req.Volumes {
			if left, limited := l.Remaining(w.ID); limited && left <= d {
				return false
			}
		}
	}
	return true
}

// requests returns what to ask for, by witness.
func (l *Leases) requests() map[string]request {
	l.mu.Lock()
	defer l.mu.Unlock()

	all := map[string]request{}
	for id, v := range l.state.Volumes {
		if v.Primary != l.cfg.Cell {
			continue
		}

		for _, witness := range v.Witnesses {
			w := wish{ID: id, Epoch: v.Epoch}
			if h := l.held[id]; h != nil && h.enforced {
				w.Return = h.tokens[witness]
			}
			all[witness] = request{Volumes: append(all[witness].Volumes, w)}
		}
	}

	return all
}

// renewWith sends a request to a witness, and records the granted leases. Any missing lease is an error.
func (l *Leases) renewWith(ctx context.Context, witness string, req request) error {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Duration)
	defer cancel()

	for i, w := range req.Volumes {
		req.Volumes[i].InSync = l.cfg.InSync(w.ID, w.Epoch, app.MaxFailoverLag-l.cfg.Duration)
	}

	body, err := json.Marshal(req)
	if err != nil {
		return err
	}

	asked := l.cfg.Now()
	r, err := l.cfg.Peers.Do(ctx, witness, http.MethodPost, Path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer r.Body.Close()

	var resp response
	if body, err = io.ReadAll(io.LimitReader(r.Body, maxMessageBytes)); err == nil {
		err = json.Unmarshal(body, &resp)
	}
	if err != nil {
		return fmt.Errorf("read the answer of cell %s: %w", witness, err)
	}

	l.accept(witness, req, asked, resp)
	if len(resp.Granted) < len(req.Volumes) {
		return fmt.Errorf("cell %s refuses: it hasn't heard of the volume yet, or the volume is failing over", witness)
	}
	return nil
}

// accept records the response to a request that was sent after the time asked.
func (l *Leases) accept(witness string, req request, asked time.Duration, resp response) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, w := range req.Volumes {
		token, ok := resp.Granted[w.ID]
		v := l.state.Volumes[w.ID]
		if !ok || v.Primary != l.cfg.Cell || v.Epoch != w.Epoch || !slices.Contains(v.Witnesses, witness) {
			continue
		}

		h := l.held[w.ID]
		if h == nil || h.until == nil {
			h = &holding{until: map[string]time.Duration{}, tokens: map[string]string{}}
			l.held[w.ID] = h
		}

		h.until[witness] = max(h.until[witness], asked+resp.Duration)
		h.tokens[witness] = token
		if !v.Armed {
			v.Armed = true
			l.state.Volumes[w.ID] = v
			l.changes++
		}
	}
}

// logRefusal logs why a witness has granted no lease, if that matters.
func (l *Leases) logRefusal(witness string, req request, err error) {
	for _, w := range req.Volumes {
		if left, _ := l.Remaining(w.ID); left == 0 {
			l.cfg.Log.Warn("can't get a lease for a volume with automatic failover", "cell", witness, "volume", w.ID, "err", err)
			return
		}
	}
}

// enforce passes the leases on to the kernel. Only what was true before that may be promised afterwards.
func (l *Leases) enforce() error {
	l.mu.Lock()
	var own []*holding
	confirmed := map[string]app.VolumeLease{}
	for id, h := range l.held {
		v := l.state.Volumes[id]
		now := l.cfg.Now()
		others := false
		for witness, until := range h.until {
			others = others || (until > now && !slices.Contains(v.Witnesses, witness))
		}

		own = append(own, h)
		if h.until != nil && !others {
			confirmed[id] = v.lease(id)
		}
	}
	l.mu.Unlock()

	used, err := l.cfg.Enforce()

	l.mu.Lock()
	defer l.mu.Unlock()

	l.confirmed = nil
	l.used = nil
	if err != nil {
		return err
	}

	for _, h := range own {
		h.enforced = true // an inherited one is replaced by the first lease
	}

	maps.DeleteFunc(confirmed, func(id string, _ app.VolumeLease) bool { can, ok := used[id]; return ok && !can })
	l.confirmed = confirmed
	l.used = used

	for id, v := range l.state.Volumes {
		if _, ok := used[id]; v.Gone && !ok {
			delete(l.state.Volumes, id)
			delete(l.held, id)
			l.changes++
		}
	}
	return nil
}
