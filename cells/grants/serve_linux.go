package grants

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"lattice/app"
)

// Limits for callers, who may be any user of the host.
const (
	maxConnections = 16 // of one user
	maxBytes       = 1 << 20
	maxDuration    = 30 * time.Second // of a connection
)

// Socket returns the address that Serve listens on. The socket is abstract, so it belongs to the host's network
// namespace and needs no directory that all users can reach.
func (is *Issuer) Socket() string { return "@lattice-grants-" + is.Key.Digest(nil, "socket")[:16] }

// Serve answers the requests of local users until ctx is done.
func (is *Issuer) Serve(ctx context.Context, log *slog.Logger) error {
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: is.Socket(), Net: "unix"})
	if err != nil { // any user can take the name first, which must not stop the cell
		log.Error("can't listen for ltc, so it can't mount directories of Compose projects", "addr", is.Socket(), "err", err)
		<-ctx.Done()
		return nil
	}
	defer context.AfterFunc(ctx, func() { ln.Close() })()

	var mu sync.Mutex
	open := map[uint32]int{} // connections by user
	count := func(uid uint32, change int) int {
		mu.Lock()
		defer mu.Unlock()
		open[uid] += change
		if open[uid] == 0 {
			delete(open, uid)
		}
		return open[uid]
	}

	for ctx.Err() == nil {
		conn, err := ln.AcceptUnix()
		if err != nil {
			time.Sleep(10 * time.Millisecond) // such as too many open files
			continue
		}

		go func() { // not awaited: a user's own file system can make it hang
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.Close() })()

			who, err := callerOf(conn)
			if err != nil {
				return
			}
			defer count(who.uid, -1)

			if count(who.uid, 1) <= maxConnections {
				is.answer(conn, who)
			}
		}()
	}

	return nil
}

// answer serves one connection. If that fails, the caller notices.
func (is *Issuer) answer(conn net.Conn, who caller) {
	_ = conn.SetDeadline(time.Now().Add(maxDuration)) // fails only if it is closed
	for in := json.NewDecoder(io.LimitReader(conn, maxBytes)); ; {
		var r app.GrantRequest
		if in.Decode(&r) != nil {
			return
		}

		g, err := is.issue(who, r)
		response := app.GrantResponse{Grant: g}
		if err != nil {
			response = app.GrantResponse{Refusal: err.Error()}
		}
		if json.NewEncoder(conn).Encode(response) != nil {
			return
		}
	}
}
