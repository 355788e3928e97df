package databases

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"lattice/api"
	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply/database"
	"lattice/operations"
)

// Import implements server.Databases.
func (m *Manager) Import(ctx context.Context, name string, r api.DatabaseImport, dump io.Reader) (kept string, err error) {
	isHandedOver := &atomic.Bool{} // the database has all that it needs to switch to other data
	kept, err = m.replaceData(ctx, name, r, dump, isHandedOver)
	if err == nil {
		return kept, nil
	}

	outcome := "the import failed, so " + name + " is unchanged"
	if isCutOff := errors.Is(err, database.ErrInterrupted) || ctx.Err() != nil; isCutOff && isHandedOver.Load() {
		outcome = "the import was interrupted, so " + name + " has either all of the old data or all of the dump"
	}
	return "", &api.Error{Message: fmt.Sprintf("%s: %v", outcome, err), Kinds: []error{err, app.ErrConflict}}
}

// replaceData carries out an import. It leaves the project to others while the dump arrives, which a client could drag out.
func (m *Manager) replaceData(
	ctx context.Context, name string, r api.DatabaseImport, dump io.Reader, isHandedOver *atomic.Bool,
) (kept string, err error) {
	op := operations.FromContext(ctx)
	release, err := op.Claim(ctx) // a deploy or an upgrade may be about to replace the container
	if err != nil {
		return "", err
	}

	server, err := m.connect(ctx, name, r)
	if err != nil {
		return "", err
	}
	server.Note = func(text string) { op.Printf("%s", text) }
	if r.Undo {
		isHandedOver.Store(true)
		return server.UndoImport(ctx)
	}

	release()
	op.SetStep("Receiving the dump")
	return server.Import(ctx, io.MultiReader(dump, atEnd(func() error {
		if err := operations.ClaimNow(ctx); err != nil {
			return err
		}
		op.SetStep("Loading the dump")
		isHandedOver.Store(true)
		return nil
	})))
}

// connect returns the server in an instance of an app, for the principal of ctx.
func (m *Manager) connect(ctx context.Context, name string, r api.DatabaseImport) (*database.Server, error) {
	status, err := m.cfg.Scheduler.Status(name)
	if err != nil {
		return nil, err
	}
	if status.App.IsUpgrading() {
		return nil, errBusy(name)
	}
	in, err := m.cfg.Sessions.FindInstance(name, r.Index)
	if err != nil {
		return nil, err
	}

	open := func(ctx context.Context, request sessions.Request) (sessions.Conn, error) {
		return m.cfg.Sessions.Open(ctx, ctx, sessions.Spec{Actor: app.ActorFromContext(ctx), Target: in, Request: request})
	}
	server := &database.Server{App: status.App, Open: open, Database: r.Database, Inexact: r.Inexact}
	if err := server.Detect(ctx); err != nil {
		return nil, err
	}
	server.FindLimit(m.cfg.Scheduler.Volumes().List(), in.Index)
	return server, nil
}

// An atEnd is an empty stream, which calls its function before it ends.
type atEnd func() error

func (f atEnd) Read([]byte) (int, error) {
	if err := f(); err != nil {
		return 0, err
	}
	return 0, io.EOF
}
