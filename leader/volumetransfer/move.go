// Package volumetransfer backs up, restores and moves volumes, by copying data between cells and the place where
// backups are kept.
package volumetransfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/exec"
	"lattice/leader/volumechanges"
	"lattice/leader/volumesnapshots"
	"lattice/scheduler"
	"lattice/scheduler/volumes"
)

// A Copier implements server.VolumeTransfers and server.VolumeFailovers, and is safe for concurrent use.
type Copier struct {
	sched     *scheduler.Scheduler
	volumes   *volumes.Controller
	broker    *exec.Broker
	snapshots *volumesnapshots.Keeper
}

// New returns a Copier that reaches cells through broker.
func New(s *scheduler.Scheduler, broker *exec.Broker, snapshots *volumesnapshots.Keeper) Copier {
	return Copier{sched: s, volumes: s.Volumes(), broker: broker, snapshots: snapshots}
}

// PlanFailover implements server.VolumeFailovers.
func (vc Copier) PlanFailover(id, cell string) (app.VolumeFailover, error) {
	return vc.volumes.PlanFailover(id, cell)
}

// FailOver implements server.VolumeFailovers.
func (vc Copier) FailOver(ctx context.Context, id string, r app.VolumeFailoverRequest) (app.VolumeFailover, error) {
	if v, err := vc.volumes.Find(id, app.VolumeKey{}); err == nil { // otherwise the failover says what is wrong
		volumechanges.Expect(ctx, volumechanges.Goal{ID: id, Cell: r.Cell, Epoch: v.Epoch + 1})
	}
	return vc.volumes.FailOver(ctx, id, r)
}

// size returns the approximate size of a volume, 0 if it is unknown.
func (vc Copier) size(id string) int64 {
	for _, v := range vc.volumes.List() {
		if v.ID == id {
			return v.Bytes
		}
	}
	return 0
}

// checkCell returns an error unless a cell can get a volume.
func (vc Copier) checkCell(id string) error {
	all := vc.sched.Cells()
	i := slices.IndexFunc(all, func(c app.Cell) bool { return c.ID == id })
	switch {
	case i < 0:
		return fmt.Errorf("cell %q %w: name another one", id, app.ErrNotFound)
	case !all[i].IsConnected():
		return app.Conflict("cell %s doesn't answer: name another one, or wait until it's back", id)
	}
	return nil
}

// send calls use with the packed content of a volume. Of t, only Pause and Part count.
func (vc Copier) send(
	ctx context.Context, v app.StoredVolume, t app.VolumeTransfer, progress func(app.VolumeProgress), use func(io.Reader) error,
) error {
	link, err := vc.open(ctx, v, sessions.KindSendVolume, t)
	if err != nil {
		return err
	}
	defer link.Close()
	told := func(done int64) { progress(app.VolumeProgress{Done: done, Total: vc.size(v.ID)}) }
	return use(sessions.ReadStream(progressConn{link, told}, sessions.ChanStdout))
}

// receive makes a volume on its cell from packed content. Of t, only AsImage and Part count.
func (vc Copier) receive(ctx context.Context, v app.StoredVolume, t app.VolumeTransfer, content io.Reader) error {
	link, err := vc.open(ctx, v, sessions.KindReceiveVolume, t)
	if err != nil {
		return err
	}
	defer link.Close()

	ended := make(chan error, 1)
	go func() {
		ended <- sessions.WaitEnd(link)
		link.Close() // if the cell gives up early, for example because its disk is full, sending ends
	}()

	if err := sessions.SendStream(link, sessions.ChanStdin, content); err != nil {
		select {
		case why := <-ended:
			return cmp.Or(why, err)
		default:
			return err // without the end of the stream, the cell keeps nothing
		}
	}
	return <-ended
}

// measure returns the size of a volume in bytes. If the cell doesn't answer, the last reported size is used.
func (vc Copier) measure(ctx context.Context, v app.StoredVolume) (bytes int64) {
	if link, err := vc.open(ctx, v, sessions.KindMeasureVolume, app.VolumeTransfer{}); err == nil {
		defer link.Close()
		_ = sessions.WaitEnd(progressConn{link, func(n int64) { bytes = n }}) // the copy reports what is wrong
	}
	return cmp.Or(bytes, vc.size(v.ID))
}

// makeRoom returns app.ErrDiskFull if the cell of v has no room for so many bytes.
func (vc Copier) makeRoom(ctx context.Context, v app.StoredVolume, bytes int64) error {
	link, err := vc.open(ctx, v, sessions.KindMakeRoom, app.VolumeTransfer{Bytes: bytes})
	if err != nil {
		return err
	}
	defer link.Close()

	_, err = sessions.WaitOpened(link)
	if end, ok := errors.AsType[*sessions.RefusedError](err); ok && end.Code == sessions.NoRoomCode {
		return app.DiskFull("volume %s doesn't fit on %s", v.VolumeKey, end.Reason)
	}
	return nil
}

// open starts a session about v on v's cell, and sets t.ID and t.Key.
func (vc Copier) open(ctx context.Context, v app.StoredVolume, kind sessions.Kind, t app.VolumeTransfer) (*exec.Session, error) {
	t.ID = v.ID
	t.Key = v.VolumeKey
	return vc.broker.Open(ctx, ctx, sessions.Spec{
		Actor:    app.ActorFromContext(ctx),
		NoEvents: true,
		Target:   app.Instance{App: "volume " + v.VolumeKey.String(), Cell: v.Cell, Index: app.NoIndex},
		Request:  sessions.Request{Kind: kind, Volume: &t},
	})
}

// A progressConn passes the progress that a cell reports on.
type progressConn struct {
	sessions.Conn
	progress func(int64)
}

func (c progressConn) Receive() (sessions.Channel, []byte, error) {
	ch, data, err := c.Conn.Receive()
	if done := sessions.ProgressOf(ch, data); done > 0 {
		c.progress(done)
	}
	return ch, data, err
}
