package run

import (
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"sync"
	"time"
)

// unusedGrace is how long a connection without a request stays open after the server began to shut down. Clients keep
// such connections in reserve, and http.Server waits five seconds for them.
const unusedGrace = 500 * time.Millisecond

// HTTP returns a part that serves srv on ln. When the context is done, the part accepts no new connections and waits at
// most drain for open requests; the remaining requests are canceled and closed, which is logged to srv.ErrorLog.
// Endless streams should be ended by a function passed to srv.RegisterOnShutdown. HTTP sets srv.BaseContext and
// srv.ConnState.
//
// The grace passed to Group.Run must be longer than drain.
func HTTP(ln net.Listener, srv *http.Server, drain time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		base, cut := context.WithCancel(context.WithoutCancel(ctx))
		defer cut()

		srv.BaseContext = func(net.Listener) context.Context { return base }
		var unused sync.Map // of net.Conn
		srv.ConnState = func(c net.Conn, state http.ConnState) {
			if state == http.StateNew {
				unused.Store(c, nil)
			} else {
				unused.Delete(c)
			}
		}

		served := make(chan error, 1)
		go func() { served <- srv.Serve(ln) }()
		select {
		case err := <-served:
			return err
		case <-ctx.Done():
		}
		defer time.AfterFunc(unusedGrace, func() {
			unused.Range(func(c, _ any) bool {
				c.(net.Conn).Close()
				return true
			})
		}).Stop()

		err := shutdown(srv, drain)
		cut()
		if e := <-served; !errors.Is(e, http.ErrServerClosed) {
			err = errors.Join(err, e)
		}
		return err
	}
}

func shutdown(srv *http.Server, drain time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), drain)
	defer cancel()

	err := srv.Shutdown(ctx)
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}

	say := log.Printf
	if srv.ErrorLog != nil {
		say = srv.ErrorLog.Printf
	}
	say("closed requests that were still open %v after the shutdown began", drain)
	return srv.Close()
}

// Port returns the port of a TCP listener.
func Port(ln net.Listener) int { return ln.Addr().(*net.TCPAddr).Port }
