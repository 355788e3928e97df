package exec

import (
	"context"

	"lattice/app/sessions"
)

// Snapshots takes, deletes and opens snapshots of a cell's volumes.
type Snapshots interface {
	// OrderSnapshots carries out a snapshot order and returns the answer. meet waits for the other cells that take
	// part, and warn passes a sentence on to the user.
	OrderSnapshots(
		ctx context.Context, o sessions.SnapshotOrder, meet func(context.Context) error, warn func(string),
	) (volumes []string, err error)
}

// orderSnapshots carries out an order, unless the link breaks first.
func (s *Server) orderSnapshots(ctx context.Context, link sessions.Conn, o sessions.SnapshotOrder) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	proceed := make(chan struct{})
	go func() {
		for ctx.Err() == nil {
			if ch, _, err := link.Receive(); err != nil {
				cancel(err)
			} else if ch == sessions.ChanStdin {
				select {
				case proceed <- struct{}{}:
				case <-ctx.Done():
				}
			}
		}
	}()

	meet := func(ctx context.Context) error {
		if err := link.Send(sessions.ChanStdout, nil); err != nil {
			return err
		}
		select {
		case <-proceed:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	warn := func(text string) {
		if err := link.Send(sessions.ChanStderr, []byte(text)); err != nil {
			cancel(err)
		}
	}

	answer, err := s.cfg.Snapshots.OrderSnapshots(ctx, o, meet, warn)
	if err != nil {
		return err
	}
	for _, id := range answer {
		if err := link.Send(sessions.ChanStdout, []byte(id)); err != nil {
			return err
		}
	}
	return nil
}
