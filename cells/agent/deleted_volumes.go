package agent

import (
	"context"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
)

// The brain keeps deleted volumes for some days. The cell gives their directories other names, and deletes them earlier if its disk
// is short of room. The brain learns of that from the next report.

const (
	// giveWayTimeout limits the wait for one deletion. It may need the lock of an image, which the one who needs the room may hold.
	giveWayTimeout = time.Minute

	// freeingTime is how long a disk may take to show the room of a deleted image.
	freeingTime = 2 * time.Second
)

// setExpendable adopts wire.CellDesiredState.Expendable.
func (c *volumeClaims) setExpendable(all []app.ExpendableVolume) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// The sizes decide which volume goes first, and may be a minute old.
	for _, v := range all {
		if !c.isExpendableLocked(v.ID) {
			delete(c.measuredAt, v.ID)
			c.wake.Notify()
			c.gotExpendable.Notify()
		}
	}
	c.expendable = all
}

func (c *volumeClaims) isExpendableLocked(id string) bool {
	return slices.ContainsFunc(c.expendable, func(v app.ExpendableVolume) bool { return v.ID == id })
}

func (c *volumeClaims) listExpendable() []app.ExpendableVolume {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.expendable)
}

// whileExpendable calls do with the claim of a volume, unless a container still has the volume or a user has brought it back.
func (c *volumeClaims) whileExpendable(id string, do func() error) error {
	holder := "deleted " + app.NewGUID()
	if !c.tryAcquire(claim{volume: id}, holder) {
		return nil
	}
	defer c.dropClaims(holder)

	c.mu.Lock()
	isExpendable := c.isExpendableLocked(id)
	c.mu.Unlock()
	if !isExpendable {
		return nil
	}
	return do()
}

// renameDeletedVolumes gives deleted volumes the names under which the brain keeps them. Otherwise, a brain that has lost its store
// could take one for the current volume.
func (a *Agent) renameDeletedVolumes() {
	listed := a.volumeClaims.list()
	for _, v := range a.volumeClaims.listExpendable() {
		hasFormerName := func(r app.ReportedVolume) bool {
			return r.ID == v.ID && r.VolumeKey != v.Key && (r.Image == nil || r.Image.Live)
		}
		if !slices.ContainsFunc(listed, hasFormerName) {
			continue
		}

		err := a.volumeClaims.whileExpendable(v.ID, func() error {
			_, err := a.cfg.Volumes.Open(v.ID, v.Key, true)
			return err
		})
		if err != nil {
			a.cfg.Log.Warn("can't rename a deleted volume", "volume", v.ID, "err", err)
		}
	}
}

// A giveWayRequest asks for the deletion of an expendable volume. done is closed after the attempt.
type giveWayRequest struct {
	id   string
	done chan struct{}
}

// runGiveWay lets the disk's keeper delete expendable volumes, until ctx ends.
func (a *Agent) runGiveWay(ctx context.Context) {
	requests := make(chan giveWayRequest)
	a.cfg.Disk.Add(diskspace.Cleaner{
		Dir:   a.cfg.Dir,
		Cost:  diskspace.Deleted,
		Clean: func(ctx context.Context, enough func() bool) { a.giveWay(ctx, requests, enough) },
	})

	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { a.watchDisk(ctx) })

	for {
		select {
		case <-ctx.Done():
			return
		case r := <-requests:
			if err := a.volumeClaims.whileExpendable(r.id, func() error { return a.removeVolume(r.id) }); err != nil {
				a.cfg.Log.Warn("can't delete a deleted volume to make room", "volume", r.id, "err", err)
			}
			a.listVolumes()
			close(r.done)
		}
	}
}

// watchDisk keeps a close eye on the disk whenever there are expendable volumes, until ctx ends. The writes of apps can't wait for room.
func (a *Agent) watchDisk(ctx context.Context) {
	hasExpendable := func() bool { return len(a.volumeClaims.listExpendable()) > 0 }
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.volumeClaims.gotExpendable:
			a.cfg.Disk.Watch(ctx, a.cfg.Dir, a.cfg.Volumes.Unwritten, hasExpendable)
		}
	}
}

// giveWay has expendable volumes deleted, until there is enough room or no more may go.
func (a *Agent) giveWay(ctx context.Context, requests chan<- giveWayRequest, enough func() bool) {
	candidates := a.volumeClaims.listExpendable()
	for len(candidates) > 0 && !enough() {
		id := app.NextToGiveWay(a.diskUse(), candidates)
		if id == "" || !requestGiveWay(ctx, requests, id) {
			return
		}
		candidates = slices.DeleteFunc(candidates, func(v app.ExpendableVolume) bool { return v.ID == id })

		for began := time.Now(); !enough() && time.Since(began) < freeingTime; {
			backoff.Sleep(ctx, 50*time.Millisecond)
		}
	}
}

// requestGiveWay reports whether runGiveWay has dealt with a volume in time.
func requestGiveWay(ctx context.Context, requests chan<- giveWayRequest, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, giveWayTimeout)
	defer cancel()

	r := giveWayRequest{id, make(chan struct{})}
	select {
	case requests <- r:
	case <-ctx.Done():
		return false
	}

	select {
	case <-r.done:
		return true
	case <-ctx.Done():
		return false
	}
}

func (a *Agent) diskUse() app.DiskUse {
	space := diskspace.Measure(a.cfg.Dir)
	use := app.DiskUse{Total: space.Total, Free: space.Free, Volumes: a.volumeClaims.list()}

	a.mu.Lock()
	defer a.mu.Unlock()
	for _, in := range a.instances {
		use.Projects = append(use.Projects, app.ProjectOf(in.state().Assignment.App.Name))
	}
	return use
}
