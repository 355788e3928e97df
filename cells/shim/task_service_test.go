package main

import (
	"testing"
	"time"

	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/shutdown"
	runc "github.com/containerd/go-runc"
	"github.com/containerd/log"
	logtest "github.com/sirupsen/logrus/hooks/test"
)

// 'lattice down' shows what shims log, and a spare shim can be shut down as soon as it has started.
func TestAShutdownLogsNothing(t *testing.T) {
	former := runc.Monitor
	defer func() { runc.Monitor = former }()

	logger, logged := logtest.NewNullLogger()
	ctx := log.WithLogger(namespaces.WithNamespace(t.Context(), "test"), logger.WithContext(t.Context()))
	ctx, stopper := shutdown.WithShutdown(ctx)
	stopper.Shutdown()
	<-ctx.Done()

	if _, err := newTaskService(ctx, stopper); err != nil {
		t.Fatal(err)
	}
	time.Sleep(50 * time.Millisecond)
	if entry := logged.LastEntry(); entry != nil {
		t.Errorf("the shim has logged %q", entry.Message)
	}
}
