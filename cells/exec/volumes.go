package exec

import (
	"context"
	"io"

	"lattice/app"
	"lattice/app/sessions"
)

// Volumes packs and unpacks the volumes of a cell.
type Volumes interface {
	SendVolume(ctx context.Context, t app.VolumeTransfer, w io.Writer, progress func(int64)) error
	ReceiveVolume(ctx context.Context, t app.VolumeTransfer, r io.Reader) error
	MeasureVolume(ctx context.Context, t app.VolumeTransfer) (bytes int64, err error)
	RenameVolume(t app.VolumeTransfer) error
	MakeRoom(ctx context.Context, t app.VolumeTransfer) error
}

// Backups serves the sessions in which the cell runs restic, or captures data for a fork.
type Backups interface {
	Fork(ctx context.Context, link sessions.Conn, o sessions.BackupOrder) error
	BackUp(ctx context.Context, link sessions.Conn, o sessions.BackupOrder) error
	Restore(ctx context.Context, link sessions.Conn, t app.VolumeTransfer, o sessions.BackupOrder) error
}

// measureVolume reports the size of a volume as progress.
func (s *Server) measureVolume(ctx context.Context, link sessions.Conn, t app.VolumeTransfer) error {
	bytes, err := s.cfg.Volumes.MeasureVolume(ctx, t)
	if err != nil {
		return err
	}
	return sessions.SendControl(link, sessions.Control{Progress: bytes})
}

// sendVolume sends a volume until the link breaks.
func (s *Server) sendVolume(ctx context.Context, link sessions.Conn, t app.VolumeTransfer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	r, w := io.Pipe()
	go func() {
		err := waitUntilBroken(link)
		cancel()
		r.CloseWithError(err)
	}()

	packed := make(chan struct{})
	go func() {
		defer close(packed)
		err := s.cfg.Volumes.SendVolume(ctx, t, w, func(done int64) {
			_ = sessions.SendControl(link, sessions.Control{Progress: done}) // SendStream fails, too
		})
		w.CloseWithError(err)
	}()

	err := sessions.SendStream(link, sessions.ChanStdout, r)
	r.CloseWithError(err)
	<-packed
	return err
}
