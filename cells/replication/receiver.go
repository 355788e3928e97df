package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/diskspace"
)

// A copyState is the state of a copy, apart from the snapshots. The fields are guarded by Replicator.mu.
type copyState struct {
	latest    *turn
	confirmed confirmation
	wantFull  string // see answer.WantFull
	fullBytes int64  // how much a full stream had taken when the disk was full
}

// A turn is a request that changes copies.
type turn struct {
	ticket ticket
	cancel context.CancelFunc
	done   chan struct{}
}

// answer handles an offer.
func (r *Replicator) answer(ctx context.Context, req request, o offer) (answer, error) {
	var ids []string
	for _, v := range o.Volumes {
		if err := r.accepts(req.from, v.ID, v.Epoch); err != nil {
			return answer{}, err
		}
		ids = append(ids, v.ID)
	}

	_, copies, done, err := r.takeTurn(ctx, o.Ticket, ids...)
	if err != nil {
		return answer{}, err
	}
	defer done()

	if o.Head == "" {
		err = r.prepare(req.from, o)
	} else {
		err = r.complete(req.from, o, copies)
	}

	a := answer{Now: time.Now(), Held: map[string][]string{}, WantFull: map[string]string{}}
	r.mu.Lock()
	defer r.mu.Unlock()

	for i, id := range ids {
		image, _ := r.cfg.Volumes.Image(id)
		a.Held[id] = namesOf(image.Snapshots)
		a.WantFull[id] = copies[i].wantFull
	}
	return a, err
}

// accepts returns an error unless a cell may change this cell's copy of a volume now.
func (r *Replicator) accepts(from, id string, epoch uint64) error {
	v, known := r.cfg.Volumes.DesiredFor(id)
	image, _ := r.cfg.Volumes.Image(id)
	switch {
	case !known, v.Epoch < epoch, v.Discard, !slices.Contains(v.Copies, r.cfg.Cell):
		return errors.New("the brain hasn't told it to keep this copy")
	case v.Primary != from, v.Epoch > epoch, image.Epoch > epoch:
		return fmt.Errorf("volume %s belongs to cell %s, in epoch %d", v.VolumeKey, v.Primary, max(v.Epoch, image.Epoch))
	case v.Fence != 0:
		return fmt.Errorf("volume %s is failing over", v.VolumeKey)
	case image.Live:
		return fmt.Errorf("it has yet to set aside its own data of volume %s", v.VolumeKey)
	}

	return nil
}

// takeTurn ends the previous requests for the copies, which their primary has given up on, and waits for that. Unless it
// fails, the caller must call done.
func (r *Replicator) takeTurn(ctx context.Context, t ticket, ids ...string) (_ context.Context, _ []*copyState, done func(), _ error) {
	var copies []*copyState
	r.mu.Lock()
	for _, id := range ids {
		if r.copies[id] == nil {
			r.copies[id] = &copyState{}
		}
		c := r.copies[id]
		if (c.latest != nil && c.latest.ticket.Process == t.Process && c.latest.ticket.Number >= t.Number) || slices.Contains(copies, c) {
			r.mu.Unlock()
			return nil, nil, nil, errors.New("the request is outdated")
		}
		copies = append(copies, c)
	}

	ctx, cancel := context.WithCancel(ctx)
	ours := &turn{t, cancel, make(chan struct{})}
	var previous []*turn
	for _, c := range copies {
		if c.latest != nil {
			previous = append(previous, c.latest)
		}
		c.latest = ours
	}
	r.mu.Unlock()

	for _, p := range previous {
		p.cancel()
		<-p.done
	}

	done = func() { cancel(); close(ours.done) }
	if err := ctx.Err(); err != nil {
		done()
		return nil, nil, nil, err
	}
	return ctx, copies, done, nil
}

// prepare begins a round. It protects the snapshots that may exist nowhere else, and deletes the leftovers of failed
// rounds.
func (r *Replicator) prepare(from string, o offer) error {
	var held [][]app.Snapshot
	for _, v := range o.Volumes {
		if err := r.accepts(from, v.ID, v.Epoch); err != nil { // check again, since the request may have waited
			return err
		}
		image, _ := r.cfg.Volumes.Image(v.ID)
		held = append(held, image.Snapshots)
	}

	newer := bypassed(held, o.Volumes)
	stranded := false
	for i, v := range o.Volumes {
		names := toStrand(held[i], v)
		if newer != "" {
			names = append(names, newer)
		}

		for _, name := range names {
			if err := r.cfg.Volumes.Strand(v.ID, name); err != nil {
				return err
			}
			r.cfg.Log.Warn("keeping a snapshot that the volume's cell doesn't have", "volume", v.ID, "snapshot", name, "cell", from)
			stranded = true
		}
	}

	for i, names := range leftovers(held, o.Volumes) {
		for j := 0; j < len(names) && !stranded; j++ { // otherwise held is outdated
			if err := r.cfg.Volumes.DeleteSnapshot(o.Volumes[i].ID, names[j]); err != nil && !errors.Is(err, app.ErrConflict) {
				return err
			}
		}
	}
	return nil
}

// complete notes that the copies are current, and deletes the snapshots that the primary has deleted.
func (r *Replicator) complete(from string, o offer, copies []*copyState) error {
	for _, v := range o.Volumes {
		image, _ := r.cfg.Volumes.Image(v.ID)
		if _, ok := named(image.Snapshots, o.Head); !ok || !slices.Contains(v.Snapshots, o.Head) {
			return fmt.Errorf("snapshot %s is missing", o.Head)
		}
	}

	r.mu.Lock()
	news := time.Since(r.announcedAt) > r.cfg.Interval/2 // users see the age of copies, but many volumes mustn't mean many reports
	for _, c := range copies {
		news = news || c.confirmed.head == ""
		c.confirmed = confirmation{o.Head, o.CurrentAt}
	}
	if news {
		r.announcedAt = time.Now()
	}
	r.mu.Unlock()

	if news {
		r.cfg.OnChange()
	}

	for _, v := range o.Volumes {
		image, _ := r.cfg.Volumes.Image(v.ID)
		for _, s := range image.Snapshots {
			if s.Kind == app.SnapshotStranded || slices.Contains(v.Snapshots, s.Name) {
				continue
			}
			if err := r.accepts(from, v.ID, v.Epoch); err != nil {
				return err
			}
			if err := r.cfg.Volumes.DeleteSnapshot(v.ID, s.Name); err != nil && !errors.Is(err, app.ErrConflict) { // or in use
				return err
			}
		}
	}

	return nil
}

// receive handles a stream.
func (r *Replicator) receive(ctx context.Context, req request, h streamHeader) (_ struct{}, err error) {
	if err := r.accepts(req.from, h.ID, h.Epoch); err != nil {
		return struct{}{}, err
	}

	ctx, copies, done, err := r.takeTurn(ctx, h.Ticket, h.ID)
	if err != nil {
		return struct{}{}, err
	}
	defer done()
	defer context.AfterFunc(ctx, req.interrupt)()

	c := copies[0]
	full := h.Parent == ""
	var room int64

	r.mu.Lock()
	if full {
		room = c.fullBytes // or it would fill the disk again and again
	}
	r.mu.Unlock()

	in := &watchedReader{}
	if err = r.cfg.Disk.Need(ctx, r.cfg.Dir, room); err == nil {
		err = r.apply(ctx, req, h, in)
	}
	if in.err != nil && err != nil {
		err = in.err // the cause
	}

	noRoom := errors.Is(err, diskspace.ErrFull)
	r.mu.Lock()
	defer r.mu.Unlock()

	switch {
	case full && noRoom: // perhaps an incremental stream works by now
		c.fullBytes = max(c.fullBytes, in.bytes+in.bytes/4)
		c.wantFull = ""
	case full && err == nil:
		c.fullBytes = 0
		c.wantFull = ""
	case full, err == nil:
	case in.err != nil, ctx.Err() != nil, noRoom, errors.Is(err, app.ErrConflict), errors.Is(err, cells.ErrImageFailed):
		// The same stream may work next time.
	default:
		c.wantFull = failureKey(h.Snapshot) // btrfs-progs before 6.10.1 can't apply some streams
		r.cfg.Log.Warn("asking for all of a snapshot, because its changes don't apply", "volume", h.ID, "reason", err)
	}

	if noRoom {
		err = fmt.Errorf("%w; free up space there", err)
	}
	return struct{}{}, err
}

// apply passes a stream to the volume, through in.
func (r *Replicator) apply(ctx context.Context, req request, h streamHeader, in *watchedReader) error {
	z, err := zstd.NewReader(req.rest, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytes))
	if err != nil {
		return err
	}
	defer z.Close()
	in.r = z
	return r.cfg.Volumes.Receive(ctx, h.ID, req.from, h.Epoch, h.Snapshot, in)
}

// A watchedReader tells a stream that was cut from a stream that is complete but doesn't apply.
type watchedReader struct {
	r     io.Reader
	bytes int64
	err   error // other than io.EOF
}

func (w *watchedReader) Read(p []byte) (int, error) {
	n, err := w.r.Read(p)
	w.bytes += int64(n)
	if err != nil && err != io.EOF {
		w.err = err
	}
	return n, err
}
