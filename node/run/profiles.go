package run

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"lattice/internal/profiling"
	"lattice/internal/sockets"
)

// ProfileSocket is the name of the socket in the data directory on which a node serves /debug/pprof/NAME.
const ProfileSocket = "pprof.sock"

// AddProcessParts adds the parts that belong to the process, and not to a node. The caller must hold the lock of dataDir.
func (g *Group) AddProcessParts(dataDir string) {
	g.Add("memory", TrimMemory)
	g.Add("profiles", func(ctx context.Context) error {
		serveProfiles(ctx, filepath.Join(dataDir, ProfileSocket), g.Log)
		return nil
	})
}

// serveProfiles returns when ctx is done. A node works without profiles, so a failure is only logged.
func serveProfiles(ctx context.Context, socket string, log *slog.Logger) {
	mux := http.NewServeMux()
	for _, name := range profiling.Names {
		mux.Handle("GET /debug/pprof/"+name, profiling.Handler(name))
	}

	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	context.AfterFunc(ctx, func() { server.Close() })

	err := servePrivately(server, socket)
	if ctx.Err() == nil {
		log.Warn("can't serve profiles", "socket", socket, "err", err)
	}
	<-ctx.Done()
}

// servePrivately serves on a socket that only the process's user can open. It replaces the socket of an earlier process.
func servePrivately(server *http.Server, socket string) error {
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	listener, err := sockets.ListenUnix(socket)
	if err != nil {
		return err
	}
	defer os.Remove(socket)
	defer listener.Close()

	if err := os.Chmod(socket, 0o600); err != nil {
		return err
	}
	return server.Serve(listener)
}
