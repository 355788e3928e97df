package volumetransfer

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/operations"
)

// A forkCapture leads the cells through a sessions.KindFork. Unlike a backup, it fails as a whole.
type forkCapture struct {
	*forkJob
	snapshot string
	shares   []*forkShare
	serving  sync.WaitGroup
}

// A forkShare is one cell's part of a forkCapture.
type forkShare struct {
	cell    string
	parts   []*forkPart
	link    sessions.Conn
	reports chan sessions.BackupReport
}

// copyCurrent makes the volumes that come from the current data or from snapshots.
func (j *forkJob) copyCurrent(ctx context.Context) error {
	c := &forkCapture{forkJob: j, snapshot: j.vc.sched.NewSnapshotName(app.SnapshotFork)}
	current := slices.DeleteFunc(slices.Clone(j.parts), func(part *forkPart) bool { return part.snapshot != "" || part.backup.Name != "" })
	for _, part := range current {
		c.add(part)
	}

	defer c.serving.Wait()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil) // the cells keep the snapshots until then

	for _, sh := range c.shares {
		if err := c.open(ctx, sh, end); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
	}
	if err := c.await(ctx, c.shares); err != nil { // they have copied what they can while the instances run
		return err
	}
	if err := c.capture(ctx); err != nil {
		return err
	}
	if err := c.await(ctx, c.shares); err != nil { // their copies are volumes
		return err
	}

	if err := j.syncCopies(ctx, current); err != nil {
		return err
	}
	return j.cloneAll(ctx)
}

func (c *forkCapture) add(part *forkPart) {
	for _, sh := range c.shares {
		if sh.cell == part.Cell {
			sh.parts = append(sh.parts, part)
			return
		}
	}
	c.shares = append(c.shares, &forkShare{cell: part.Cell, parts: []*forkPart{part}, reports: make(chan sessions.BackupReport, 64)})
}

// sourceOf returns the order for a part.
func (j *forkJob) sourceOf(part *forkPart) sessions.BackupSource {
	to := app.VolumeTransfer{ID: part.made.ID, Key: part.staged().VolumeKey, AsImage: j.vc.volumes.RestoresAsImage(part.made)}
	s := sessions.BackupSource{ID: part.Original.ID, Key: part.Original.VolumeKey}
	s.Fork = sessions.ForkCopy{To: to, Static: !j.needsPause(part), Parts: part.Parts}
	if s.ID == "" {
		s.Directory = part.From.Mount
	}
	return s
}

func (j *forkJob) needsPause(part *forkPart) bool {
	return !part.Static && j.project.Fork.Source.HasData()
}

// together returns the shares that have to be paused at the same time, if there are several.
func (c *forkCapture) together() []*forkShare {
	written := slices.DeleteFunc(slices.Clone(c.shares), func(sh *forkShare) bool { return !slices.ContainsFunc(sh.parts, c.needsPause) })
	if len(written) < 2 {
		return nil
	}
	return written
}

// open starts a share's session, which lasts until ctx ends. If it ends before, it calls fail.
func (c *forkCapture) open(ctx context.Context, sh *forkShare, fail context.CancelCauseFunc) error {
	order := sessions.BackupOrder{Project: c.project.Fork.Parent, Snapshot: c.snapshot, Together: slices.Contains(c.together(), sh)}
	for _, part := range sh.parts {
		order.Sources = append(order.Sources, c.sourceOf(part))
	}
	link, err := c.openSession(ctx, sh.cell, sessions.Request{Kind: sessions.KindFork, Backup: &order})
	if err != nil {
		return err
	}

	sh.link = link
	progress := c.meter("Copying on cell " + sh.cell)
	c.serving.Go(func() {
		defer link.Close()
		err := sessions.ServeBackupLink(ctx, link, http.NotFoundHandler(), func(r sessions.BackupReport) {
			switch {
			case ctx.Err() != nil:
			case r.Waiting, r.Captured, r.Warning != "":
				select {
				case sh.reports <- r:
				case <-ctx.Done():
				}
			default:
				progress(app.VolumeProgress{Done: r.Done, Total: r.Total})
			}
		})
		fail(cmp.Or(err, fmt.Errorf("cell %s has ended its part too early: try again", sh.cell)))
	})
	return nil
}

// capture lets the waiting cells capture their sources at one moment.
func (c *forkCapture) capture(ctx context.Context) error {
	endMoment, err := operations.ClaimMoment(ctx, c.project.Fork.Parent)
	if err != nil {
		return err
	}
	defer endMoment()

	// Two captures that pause the same cells in another order would wait for each other, with the instances paused.
	var turn []app.StoredVolume
	for _, sh := range c.together() {
		for _, part := range sh.parts {
			turn = append(turn, app.StoredVolume{ID: cmp.Or(part.Original.ID, part.From.String())})
		}
	}
	unlock, err := c.vc.snapshots.Lock(ctx, turn)
	if err != nil {
		return err
	}
	defer unlock()

	if len(c.shares) > 0 && c.project.Fork.Source.HasData() {
		c.includeMoment(time.Now().UTC())
	}
	proceed(c.shares)
	if err := c.await(ctx, c.together()); err != nil {
		return err
	}
	proceed(c.together())
	return c.await(ctx, c.shares)
}

func proceed(shares []*forkShare) {
	for _, sh := range shares {
		_ = sessions.SendBackupReport(sh.link, sessions.BackupReport{Proceed: true}) // receiving fails too, and knows why
	}
}

// await returns when each of the shares has reported that it waits, or has captured its sources.
func (c *forkCapture) await(ctx context.Context, shares []*forkShare) error {
	for len(shares) > 0 {
		var r sessions.BackupReport
		select {
		case r = <-shares[0].reports:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if r.Warning != "" {
			c.note("%.500s", r.Warning)
			continue
		}

		for _, part := range shares[0].parts {
			part.File = part.File || slices.Contains(r.Files, part.made.ID)
			if slices.Contains(r.Images, part.made.ID) {
				part.snapshot = c.snapshot
			}
		}
		shares = shares[1:]
	}
	return nil
}
