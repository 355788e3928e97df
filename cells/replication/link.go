package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"

	"lattice/app"
	"lattice/internal/backoff"
)

// Numbers of failed rounds in a row.
const (
	reportAfter = 2  // the first failure often only means that the other cell hasn't heard the news
	spareAfter  = 12 // a full disk no longer keeps the copy's last snapshot
)

const windowBytes = 2 << 20 // of zstd

// A link sends a group to a single copy. Each link has a goroutine, so a slow copy doesn't hold up another.
type link struct {
	g       *group
	r       *Replicator
	cell    string
	stopped chan struct{}
	sent    atomic.Int64 // bytes of streams, before compression

	turn    chan struct{}       // has an element during a round; guards the next three
	damaged map[string][]string // by volume ID: snapshots that the copy has, but must get again
	heads   retry
	older   retry // separate, so that a snapshot that can't be sent doesn't keep the copy from being current

	// Guarded by r.mu:
	needs    []string        // transient snapshots that the copy has, or may have
	toRepair map[string]bool // by volume ID: a comparison has found a difference
	failures int             // of rounds in a row
	problem  string
}

// A retry keeps streams that fail again and again from taking most of the time.
type retry struct {
	failures int
	err      error
	at       time.Time
}

// do calls send, or returns the last error if no retry is due yet.
func (r *retry) do(p purpose, send func() error) error {
	start := time.Now()
	if p == regular && start.Before(r.at) {
		return r.err
	}

	r.err = send()
	if r.err == nil {
		*r = retry{}
	} else {
		r.failures++
		if r.failures >= syncAttempts {
			r.at = time.Now().Add(min(4*time.Since(start), 5*time.Minute))
		}
	}
	return r.err
}

// A purpose says how much a round sends.
type purpose int

const (
	regular purpose = iota // the head, and older snapshots until the next head is due
	flush                  // the same for Replicator.Flush, even if streams have just failed
	forMove                // all snapshots
)

// An order holds the parameters of a round.
type order struct {
	since   time.Time
	purpose purpose
}

var errStopped = errors.New("the volume's copies changed in the meantime")

// startLink starts a link. The caller holds r.mu.
func (g *group) startLink(ctx context.Context, running *sync.WaitGroup, cell string) *link {
	l := &link{
		g:        g,
		r:        g.r,
		cell:     cell,
		stopped:  make(chan struct{}),
		turn:     make(chan struct{}, 1),
		damaged:  map[string][]string{},
		toRepair: map[string]bool{},
	}
	for _, v := range g.volumes { // until the copy answers, assume that it has every snapshot
		image, _ := g.r.cfg.Volumes.Image(v.ID)
		l.needs = append(l.needs, namesOf(image.Snapshots)...)
	}

	running.Go(func() {
		ctx, cancel := l.untilStopped(ctx)
		defer cancel()
		l.run(ctx)
	})
	return l
}

// stopLinks ends their current rounds, waits for that, and allows no others.
func stopLinks(links []*link) {
	for _, l := range links {
		close(l.stopped)
	}
	for _, l := range links {
		l.turn <- struct{}{}
	}
}

func (l *link) untilStopped(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-l.stopped:
			cancel(errStopped)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// run runs rounds and comparisons until ctx is done.
func (l *link) run(ctx context.Context) {
	var comparing sync.WaitGroup
	defer comparing.Wait()

	sent := make(chan string)
	comparing.Go(func() { l.compareRegularly(ctx, sent) })
	for due := time.Now(); backoff.Sleep(ctx, time.Until(due)); {
		next := l.g.nextTick()
		head, err := l.round(ctx, next.Add(-l.r.cfg.Interval), regular)
		due = next

		if err != nil && ctx.Err() == nil {
			l.failed(err)
		} else if head != "" {
			select {
			case sent <- head:
			default:
			}
		}
	}
}

// failed reports a failed round.
func (l *link) failed(err error) {
	l.r.mu.Lock()
	l.failures++
	failures := l.failures
	l.r.mu.Unlock()
	if failures >= reportAfter {
		l.setProblem(err.Error())
		l.r.cfg.Log.Warn("can't update a copy of a volume", "volume", l.g.volumes[0].VolumeKey.String(), "cell", l.cell, "err", err)
	}
}

func (l *link) setProblem(problem string) {
	l.r.mu.Lock()
	changed := (l.problem == "") != (problem == "")
	l.problem = problem
	l.r.mu.Unlock()
	if changed {
		l.r.cfg.OnChange()
	}
}

// sync runs a round for a move.
func (l *link) sync(ctx context.Context, final bool, progress func(int64)) (head string, err error) {
	ctx, cancel := l.untilStopped(ctx)
	var reporting sync.WaitGroup
	before := l.sent.Load()
	defer func() { cancel(); reporting.Wait(); progress(l.sent.Load() - before) }()

	reporting.Go(func() {
		for backoff.Sleep(ctx, time.Second) {
			progress(l.sent.Load() - before)
		}
	})

	send := func() (err error) {
		if head, err = l.round(ctx, time.Now(), forMove); err == nil && head == "" {
			err = fmt.Errorf("volume %s has no snapshots on cell %s", l.g.volumes[0].VolumeKey, l.r.cfg.Cell)
		}
		return err
	}

	if final {
		ids := idsOf(l.g.volumes)
		err = l.r.cfg.Users.WhileUnused(ctx, ids, func() error {
			if err := l.r.cfg.Volumes.PrepareMove(ids); err != nil {
				return err
			}
			return send()
		})
	} else {
		err = send()
	}
	return head, err
}

// round gives the copy all that was written before a time. It returns the head's name, or "" if no volume is an image yet.
func (l *link) round(ctx context.Context, since time.Time, p purpose) (string, error) {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-l.stopped:
		return "", errStopped
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}

	members, err := l.g.members()
	if err != nil || len(members) == 0 || (p == forMove && len(members) < len(l.g.volumes)) {
		return "", err
	}

	next := l.g.nextTick()
	theirs, err := l.offer(ctx, members, "", time.Time{})
	if err != nil {
		return "", err
	}

	answeredAt := time.Now()
	l.learn(members, theirs)
	var h head
	err = l.heads.do(p, func() (err error) {
		h, err = l.g.headFor(ctx, l, members, order{since, p}, theirs.Held)
		for i := 0; err == nil && i < len(members); i++ {
			err = l.send(ctx, members[i].DesiredVolume, h.name, theirs)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	if err := l.confirm(ctx, h, theirs.Now.Add(h.checkedAt.Sub(answeredAt)), p); err != nil {
		return "", err
	}

	enough := func() bool { return p != forMove && time.Now().After(next) }
	if err := l.older.do(p, func() error { return l.sendOlder(ctx, theirs, enough) }); err != nil {
		return "", err
	}

	l.r.mu.Lock()
	l.failures = 0
	l.r.mu.Unlock()

	l.setProblem("")
	return h.name, nil
}

func (l *link) offer(ctx context.Context, members []member, head string, currentAt time.Time) (a answer, err error) {
	o := offer{Ticket: l.r.ticket(), Head: head, CurrentAt: currentAt}
	for _, m := range members {
		o.Volumes = append(o.Volumes, offeredVolume{m.ID, m.Epoch, m.Base, namesOf(m.snapshots), m.newest().At})
	}

	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()

	err = l.r.call(ctx, l.cell, offerPath, o, nil, &a)
	if a.Held == nil {
		a.Held = map[string][]string{}
	}
	return a, err
}

// learn notes which snapshots the copy depends on, and removes untrusted snapshots from the copy's answer.
func (l *link) learn(members []member, theirs answer) {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()

	l.needs = nil
	for _, m := range members {
		var last string
		for _, s := range m.snapshots {
			if s.Kind == app.SnapshotTransient && slices.Contains(theirs.Held[m.ID], s.Name) {
				last = s.Name
			}
		}

		l.needs = append(l.needs, last, m.Base)
		if l.toRepair[m.ID] { // snapshots share their data, so the damage may be in any of them
			l.damaged[m.ID] = slices.Clone(theirs.Held[m.ID])
			delete(l.toRepair, m.ID)
		}
		theirs.Held[m.ID] = slices.DeleteFunc(theirs.Held[m.ID], func(name string) bool { return slices.Contains(l.damaged[m.ID], name) })
	}
}

// confirm tells the copy that a set is complete, so that both cells can delete the previous set.
func (l *link) confirm(ctx context.Context, h head, currentAt time.Time, p purpose) error {
	l.r.delivered.record(l.cell, l.g.volumes, h)
	l.r.mu.Lock()
	l.needs = []string{h.name} // it's on the copy's disk, whether or not the copy hears the rest
	if p == forMove {
		for _, id := range h.ids {
			l.r.synced[id] = syncedState{h.name, time.Now().Add(syncedFor)}
		}
	}
	l.r.mu.Unlock()

	if p == regular { // otherwise somebody is waiting
		l.g.prune()
	}
	members, err := l.g.members()
	if err != nil {
		return err
	}
	members = slices.DeleteFunc(members, func(m member) bool { return !slices.Contains(h.ids, m.ID) })
	_, err = l.offer(ctx, members, h.name, currentAt)
	return err
}

// sendOlder sends the snapshots that users see, newest first. After each stream, it asks whether that's enough for now.
func (l *link) sendOlder(ctx context.Context, theirs answer, enough func() bool) error {
	members, err := l.g.members()
	for _, m := range members {
		for _, s := range slices.Backward(m.snapshots) {
			if held, offered := theirs.Held[m.ID]; !offered || !travels(s) || slices.Contains(held, s.Name) {
				continue
			}

			// A user may have deleted it meanwhile.
			if err := l.send(ctx, m.DesiredVolume, s.Name, theirs); err != nil && !errors.Is(err, app.ErrNotFound) {
				return err
			}
			if enough() {
				return nil
			}
		}
	}

	return err
}

// send sends a snapshot that the copy lacks, and records the snapshot in theirs.
func (l *link) send(ctx context.Context, v app.DesiredVolume, name string, theirs answer) error {
	if slices.Contains(theirs.Held[v.ID], name) {
		return nil
	}

	image, _ := l.r.cfg.Volumes.Image(v.ID)
	s, ok := named(image.Snapshots, name)
	if !ok {
		return fmt.Errorf("snapshot %s of volume %s: %w", name, v.VolumeKey, app.ErrNotFound)
	}

	h := streamHeader{ID: v.ID, Epoch: v.Epoch, Snapshot: s}
	if theirs.WantFull[v.ID] != failureKey(s) {
		h.Parent = parentFor(s, image.Snapshots, theirs.Held[v.ID], v.Base)
	}
	if h.Parent == "" {
		release, err := l.r.fullStreams.Acquire(ctx, l.cell)
		if err != nil {
			return err
		}
		defer release()
	}

	if err := l.stream(ctx, h); err != nil {
		return fmt.Errorf("send volume %s: %w", v.VolumeKey, err)
	}

	theirs.Held[v.ID] = append(theirs.Held[v.ID], name)
	l.damaged[v.ID] = slices.DeleteFunc(l.damaged[v.ID], func(n string) bool { return n == name })
	return nil
}

// encoders are reused, because each has megabytes of buffers.
var encoders = sync.Pool{New: func() any {
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(windowBytes))
	return z
}}

// stream returns nil once the snapshot is on the copy's disk.
func (l *link) stream(ctx context.Context, h streamHeader) error {
	sending, cancel := context.WithCancel(ctx)
	defer cancel()

	h.Ticket = l.r.ticket()
	r, w := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		err := l.sendCompressed(sending, h, w)
		ended <- err
		w.CloseWithError(err)
	}()
	defer context.AfterFunc(ctx, func() { r.Close() })()

	err := l.r.call(ctx, l.cell, streamPath, h, r, &struct{}{})
	select {
	case ours := <-ended: // before the request, so it's the cause
		if ours != nil && ctx.Err() == nil {
			return ours
		}
	default:
		cancel()
		r.Close()
		<-ended
	}

	return err
}

func (l *link) sendCompressed(ctx context.Context, h streamHeader, w io.Writer) error {
	z := encoders.Get().(*zstd.Encoder)
	defer encoders.Put(z)

	z.Reset(w)
	if err := l.r.cfg.Volumes.Send(ctx, h.ID, h.Snapshot.Name, h.Parent, countingWriter{z, &l.sent}); err != nil {
		return err
	}
	return z.Close()
}

type countingWriter struct {
	io.Writer
	bytes *atomic.Int64
}

func (w countingWriter) Write(p []byte) (int, error) {
	w.bytes.Add(int64(len(p)))
	return w.Writer.Write(p)
}
