package exec

import (
	"context"

	"lattice/app/sessions"
)

// Copies updates the copies of this cell's volumes on other cells.
type Copies interface {
	// Sync carries out an sessions.KindSyncVolumes, and returns the snapshot's name.
	Sync(ctx context.Context, s sessions.VolumeSync, progress func(bytes int64)) (snapshot string, err error)
}

// syncVolumes brings a copy up to date, unless the link breaks first.
func (s *Server) syncVolumes(ctx context.Context, link sessions.Conn, order sessions.VolumeSync) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	go func() { cancel(waitUntilBroken(link)) }()
	name, err := s.cfg.Copies.Sync(ctx, order, func(bytes int64) {
		_ = sessions.SendControl(link, sessions.Control{Progress: bytes}) // a broken link ends ctx
	})
	if err != nil {
		return err
	}
	return sessions.SendControl(link, sessions.Control{Synced: name})
}
