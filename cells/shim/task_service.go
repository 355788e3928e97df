package main

import (
	"context"
	"os"
	"sync"

	"github.com/containerd/containerd/api/events"
	taskapi "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/task"
	"github.com/containerd/containerd/v2/pkg/shim"
	"github.com/containerd/containerd/v2/pkg/shutdown"
	"github.com/containerd/containerd/v2/plugins"
	runc "github.com/containerd/go-runc"
	"github.com/containerd/log"
	"github.com/containerd/plugin"
	"github.com/containerd/ttrpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// A taskService is containerd's task service with a logger for each container.
type taskService struct {
	taskapi.TTRPCTaskService

	mu      sync.Mutex         // guards loggers
	loggers map[string]*logger // by container ID, from the beginning of Create to the end of Delete
}

func newTaskService(ic *plugin.InitContext) (any, error) {
	publisher, err := ic.GetByID(plugins.EventPlugin, "publisher")
	if err != nil {
		return nil, err
	}
	stopper, err := ic.GetByID(plugins.InternalPlugin, "shutdown")
	if err != nil {
		return nil, err
	}
	warmUp()
	s := &taskService{loggers: map[string]*logger{}}
	s.TTRPCTaskService, err = task.NewTaskService(ic.Context, publisher.(shim.Publisher), stopper.(shutdown.Service))
	runc.Monitor = monitor{runc.Monitor, s.logger} // NewTaskService has set it
	return s, err
}

// warmUp does what Go and protobuf put off until the first container: a spare shim has time.
func warmUp() {
	if p, err := os.FindProcess(os.Getpid()); err == nil { // tests the kernel's pidfds, with a process
		p.Release()
	}
	for _, m := range []proto.Message{
		&ttrpc.Request{}, &ttrpc.Response{}, &options.Options{}, &events.TaskCreate{}, &events.TaskStart{},
		&taskapi.CreateTaskRequest{}, &taskapi.CreateTaskResponse{}, &taskapi.StartRequest{}, &taskapi.StartResponse{},
	} {
		proto.Size(m)
	}
}

// RegisterTTRPC implements shim.TTRPCService.
func (s *taskService) RegisterTTRPC(server *ttrpc.Server) error {
	taskapi.RegisterTTRPCTaskService(server, s)
	return nil
}

// Create creates a container. r.Stdout names its log, see openLogger.
func (s *taskService) Create(ctx context.Context, r *taskapi.CreateTaskRequest) (*taskapi.CreateTaskResponse, error) {
	l, err := openLogger(r.ID, r.Stdout) // fails if the log is open already
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.loggers[r.ID] = l
	s.mu.Unlock()
	r.Stdout, r.Stderr = "", "" // the monitor sets them
	res, err := s.TTRPCTaskService.Create(ctx, r)
	if err != nil {
		s.closeLogger(ctx, r.ID) // its pipes only have runc's copy of err
		return nil, err
	}
	l.start()
	return res, nil
}

// Delete deletes a process. If it is the container's first, Delete returns when all
// output is in the log.
func (s *taskService) Delete(ctx context.Context, r *taskapi.DeleteRequest) (*taskapi.DeleteResponse, error) {
	res, err := s.TTRPCTaskService.Delete(ctx, r)
	if err == nil && r.ExecID == "" {
		s.closeLogger(ctx, r.ID)
	}
	return res, err
}

// Shutdown ends the shim, unless it has a container or an open log. containerd calls
// it after each Delete and each failed Create.
func (s *taskService) Shutdown(ctx context.Context, r *taskapi.ShutdownRequest) (*emptypb.Empty, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.loggers) > 0 {
		return &emptypb.Empty{}, nil
	}
	return s.TTRPCTaskService.Shutdown(ctx, r)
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
