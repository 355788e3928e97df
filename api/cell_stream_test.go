package api_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"lattice/api/server"
	"lattice/app"
	"lattice/app/wire"
)

// oneUpdate sends one update of the routes, and then calls a function.
type oneUpdate struct {
	server.CellRouters
	then func(context.Context)
}

func (u oneUpdate) FollowRoutes(ctx context.Context, _ string, fn func(wire.RouteUpdate) error) error {
	err := fn(wire.RouteUpdate{Full: true})
	u.then(ctx)
	return err
}

// net/http no longer looks after the connection of a cell's stream.
func TestCellStreamEnds(t *testing.T) {
	serve := func(t *testing.T, then func(context.Context)) (*testServer, context.Context) {
		return start(t, &fakeBackend{}, func(c *server.Config) {
			c.CellRouters = oneUpdate{then: then}
			c.Heartbeat = time.Hour
		}), contextWithin(t, time.Minute)
	}

	t.Run("the cell disconnects", func(t *testing.T) {
		ended := make(chan struct{})
		b, ctx := serve(t, func(ctx context.Context) { <-ctx.Done(); close(ended) })
		if err := b.cell.WatchRoutes(ctx, "c", func(wire.RouteUpdate) error { return io.EOF }); err != io.EOF {
			t.Fatal(err)
		}

		select {
		case <-ended:
		case <-ctx.Done():
			t.Error("the brain didn't notice")
		}
	})

	t.Run("the brain stops", func(t *testing.T) {
		b, ctx := serve(t, func(ctx context.Context) { <-ctx.Done() })
		err := b.cell.WatchRoutes(ctx, "c", func(wire.RouteUpdate) error { b.stop(); return nil })
		if !errors.Is(err, app.ErrUnavailable) || err.Error() != "the brain is stopping" {
			t.Errorf("got %v", err)
		}
	})

	t.Run("the handler panics", func(t *testing.T) {
		b, ctx := serve(t, func(context.Context) { panic("a bug") })
		err := b.cell.WatchRoutes(ctx, "c", func(wire.RouteUpdate) error { return nil })
		if !errors.Is(err, app.ErrUnavailable) || !strings.Contains(b.log.String(), "a bug") {
			t.Errorf("got %v, and the log has %s", err, b.log)
		}
	})
}
