package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"runtime/debug"
	"sync/atomic"
	"time"

	taskapi "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/shutdown"
	"github.com/containerd/containerd/v2/pkg/sys/reaper"
	"github.com/containerd/log"
	"github.com/containerd/ttrpc"
	"golang.org/x/sys/unix"
)

const (
	listenerFD = 3 // the socket that the cell has opened for the shim

	// With gcPercent, the first collection comes when the heap has 2.8 MB. The collector's own tables take 1.3 MB from then on, so a
	// shim with one container is smallest if that never happens.
	gcPercent = 70

	trimDelay = 30 * time.Second // from a request until unused memory is returned
)

// serve runs the task service until shutdown. shim.RunShim would do the same, but also collects garbage every 30
// seconds, for ever. With fifty sleeping apps, that is a quarter of the CPU time that Lattice uses.
func serve(namespace string) error {
	debug.SetGCPercent(gcPercent)
	signals := make(chan os.Signal, 32)
	signal.Notify(signals, unix.SIGCHLD, unix.SIGPIPE) // the log has no reader while lattice restarts
	if err := errors.Join(logToCell(), reaper.SetSubreaper(1)); err != nil {
		return err
	}

	socket := os.NewFile(listenerFD, "socket")
	listener, err := net.FileListener(socket)
	if err := errors.Join(err, socket.Close()); err != nil {
		return err
	}
	defer os.Remove(listener.Addr().String())

	server, err := ttrpc.NewServer(
		ttrpc.WithServerHandshaker(ttrpc.UnixSocketRequireSameUser()), ttrpc.WithUnaryServerInterceptor(trimAfterRequests()))
	if err != nil {
		return err
	}

	ctx, stopper := shutdown.WithShutdown(namespaces.WithNamespace(context.Background(), namespace))
	service, err := newTaskService(ctx, stopper)
	if err != nil {
		return err
	}

	taskapi.RegisterTTRPCTaskService(server, service)
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(ctx, listener) }()

	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-failed:
			return err
		case <-signals:
			if err := reaper.Reap(); err != nil {
				log.L.WithError(err).Error("can't collect the exit status of a process")
			}
		}
	}
}

// logToCell connects standard error to the FIFO in the working directory, which the cell reads.
func logToCell() error {
	fd, err := unix.Open("log", unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open the log: %w", err)
	}
	defer unix.Close(fd)
	return os.NewSyscallError("dup3", unix.Dup3(fd, unix.Stderr, 0))
}

// trimAfterRequests returns unused memory to the kernel after requests, at most once in a trimDelay.
func trimAfterRequests() ttrpc.UnaryServerInterceptor {
	var planned atomic.Bool
	return func(ctx context.Context, unmarshal ttrpc.Unmarshaler, _ *ttrpc.UnaryServerInfo, method ttrpc.Method) (any, error) {
		if !planned.Swap(true) {
			time.AfterFunc(trimDelay, func() {
				planned.Store(false)

				var stats debug.GCStats
				debug.ReadGCStats(&stats)
				if stats.NumGC > 0 { // see gcPercent
					debug.FreeOSMemory()
				}
			})
		}
		return method(ctx, unmarshal)
	}
}
