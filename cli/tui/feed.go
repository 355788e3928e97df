package tui

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	tea "charm.land/bubbletea/v2"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
)

// retryPause is the pause before a broken stream is opened again.
const retryPause = time.Second

// A Source streams the state of the cluster, like client.Client.
type Source interface {
	WatchApps(ctx context.Context, fn func([]app.Status) error) error
	WatchCells(ctx context.Context, fn func([]api.CellStatus) error) error
}

// Messages to the views.
type (
	appsMsg         []app.Status
	cellsMsg        []api.CellStatus
	disconnectedMsg struct{ err error } // a stream broke and is retried
	fatalMsg        struct{ err error } // a permanent error
)

// runView shows a view until the user quits or ctx ends.
func runView(ctx context.Context, src Source, view tea.Model, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	p := tea.NewProgram(view, tea.WithContext(ctx), tea.WithInput(in), tea.WithOutput(out), tea.WithoutSignalHandler())
	var streams sync.WaitGroup
	streams.Go(func() {
		retryStream(ctx, p, func() error {
			return src.WatchApps(ctx, func(s []app.Status) error { p.Send(appsMsg(s)); return nil })
		})
	})

	streams.Go(func() {
		retryStream(ctx, p, func() error {
			return src.WatchCells(ctx, func(c []api.CellStatus) error { p.Send(cellsMsg(c)); return nil })
		})
	})

	last, err := p.Run()
	cancel()
	streams.Wait()
	if v, ok := last.(interface{ fatal() error }); ok && v.fatal() != nil {
		return v.fatal()
	}
	if errors.Is(err, tea.ErrProgramKilled) {
		return context.Canceled
	}
	return err
}

// retryStream reopens a stream until ctx ends or an error is permanent.
func retryStream(ctx context.Context, p *tea.Program, stream func() error) {
	for {
		err := stream()
		if ctx.Err() != nil {
			return
		}
		if !errors.Is(err, app.ErrUnavailable) {
			p.Send(fatalMsg{err})
			return
		}

		p.Send(disconnectedMsg{err})
		backoff.Sleep(ctx, retryPause)
	}
}
