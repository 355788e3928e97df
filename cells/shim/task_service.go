package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"time"

	taskapi "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/task"
	"github.com/containerd/containerd/v2/core/events"
	"github.com/containerd/containerd/v2/pkg/shutdown"
	runc "github.com/containerd/go-runc"
	"github.com/containerd/log"
	"github.com/containerd/ttrpc"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// exitInterval is how often a shim that should end looks whether its containers have.
const exitInterval = 100 * time.Millisecond

// A taskService is containerd's task service with a logger for each container.
type taskService struct {
	taskapi.TTRPCTaskService
	stopper shutdown.Service

	mu      sync.Mutex         // guards loggers
	loggers map[string]*logger // by container ID, from the beginning of Create to the end of Delete
}

func newTaskService(ctx context.Context, stopper shutdown.Service) (s *taskService, err error) {
	warmUp()
	s = &taskService{stopper: stopper, loggers: map[string]*logger{}}

	// containerd's watcher of cgroup v1 doesn't know the error that ctx has after a shutdown. It would log it until the process ends.
	s.TTRPCTaskService, err = task.NewTaskService(context.WithoutCancel(ctx), noEvents{}, stopper)
	runc.Monitor = monitor{runc.Monitor, s.logger} // NewTaskService has set it
	s.delayExitSignals()
	return s, err
}

// noEvents is a publisher that discards containerd's events. The cell subscribes to none, and each would take a request.
type noEvents struct{}

func (noEvents) Publish(context.Context, string, events.Event) error { return nil }
func (noEvents) Close() error                                        { return nil }

// warmUp does what Go and protobuf put off until the first container: a spare shim has time.
func warmUp() {
	if p, err := os.FindProcess(os.Getpid()); err == nil { // tests the kernel's pidfds, with a process
		p.Release()
	}
	for _, m := range []proto.Message{
		&ttrpc.Request{}, &ttrpc.Response{}, &options.Options{},
		&taskapi.CreateTaskRequest{}, &taskapi.CreateTaskResponse{}, &taskapi.StartRequest{}, &taskapi.StartResponse{},
	} {
		proto.Size(m)
	}
}

// Create creates a container. r.Stdout names the container's log; see openLogger.
func (s *taskService) Create(ctx context.Context, r *taskapi.CreateTaskRequest) (*taskapi.CreateTaskResponse, error) {
	l, err := openLogger(r.ID, r.Stdout) // fails if the log is open already
	if err != nil {
		return nil, err
	}

	s.mu.Lock()
	s.loggers[r.ID] = l
	s.mu.Unlock()

	r.Stdout, r.Stderr = "", "" // the monitor sets them
	if r.Terminal {             // containerd copies between the terminal and these
		r.Stdout = procPath(l.stdout.w)
		if l.input() != nil {
			r.Stdin = procPath(l.input())
		}
	}

	res, err := s.TTRPCTaskService.Create(ctx, r)
	if err != nil {
		s.closeLogger(ctx, r.ID) // its pipes only have runc's copy of err
		return nil, err
	}

	l.start()
	return res, nil
}

// procPath returns a path by which this process can open f again.
func procPath(f *os.File) string { return fmt.Sprint("/proc/self/fd/", f.Fd()) }

// Delete deletes a process. For the container's main process, Delete returns when all output is in the log.
func (s *taskService) Delete(ctx context.Context, r *taskapi.DeleteRequest) (*taskapi.DeleteResponse, error) {
	res, err := s.TTRPCTaskService.Delete(ctx, r)
	if err == nil && r.ExecID == "" {
		s.closeLogger(ctx, r.ID)
	}
	return res, err
}

// Shutdown ends the shim, unless a container or an open log remains. containerd calls Shutdown after each Delete and
// each failed Create.
func (s *taskService) Shutdown(ctx context.Context, r *taskapi.ShutdownRequest) (*emptypb.Empty, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.loggers) > 0 {
		return &emptypb.Empty{}, nil
	}
	return s.TTRPCTaskService.Shutdown(ctx, r)
}

// delayExitSignals lets SIGTERM, SIGINT and SIGHUP end the shim only after the containers. When a login session ends or a machine
// shuts down, all processes get these signals together, and an app that has lost its output would die of SIGPIPE while stopping.
func (s *taskService) delayExitSignals() {
	received := make(chan os.Signal, 1)
	signal.Notify(received, unix.SIGTERM, unix.SIGINT, unix.SIGHUP)
	go func() {
		<-received
		for s.hasOutput() {
			time.Sleep(exitInterval)
		}
		s.stopper.Shutdown()
	}()
}

// hasOutput reports whether a container may still write something.
func (s *taskService) hasOutput() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.loggers {
		if !l.done() {
			return true
		}
	}
	return false
}

// logger returns the logger of a container, or nil.
func (s *taskService) logger(id string) *logger {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loggers[id]
}

func (s *taskService) closeLogger(ctx context.Context, id string) {
	if l := s.logger(id); l != nil {
		if err := l.close(); err != nil {
			log.G(ctx).WithError(err).WithField("id", id).Error("the end of the container's log is lost")
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.loggers, id)
}
