package databases

import (
	"context"
	"errors"
	"fmt"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/operations"
)

// This file keeps a database as well protected after a change of its version as it was before.

// copyPatience is how long the copies of a new volume may make no attempt that could succeed.
const copyPatience = 2 * time.Minute

// currentCopies returns how many copies of v are up to date.
func currentCopies(v app.VolumeStatus, now time.Time) (n int) {
	for _, c := range v.CompleteCopies() {
		if now.Sub(c.CurrentAt) < app.OldCopy {
			n++
		}
	}
	return n
}

// judgeCopies reports whether a failover of v would get all that was written before loadedAt, on at least wanted copies. Otherwise, problem
// says what keeps a copy from catching up, or is empty. filled is v as it was while the data was loaded.
func judgeCopies(v, filled app.VolumeStatus, wanted int, loadedAt time.Time) (isDone bool, problem string, err error) {
	if v.ID != filled.ID || v.Cell != filled.Cell || v.Epoch != filled.Epoch {
		return false, "", errors.New("the new volume has moved or failed over, and may lack a part of the data")
	}

	if len(v.CopyStatus) < wanted {
		problem = "no cell can keep a copy"
	}
	caughtUp := 0
	isOneBehind := false
	for _, c := range v.CopyStatus {
		if c.CurrentAt.After(loadedAt) {
			caughtUp++
			continue
		}
		isOneBehind = isOneBehind || !c.CurrentAt.IsZero() // it could take over with half of the data
		if c.Problem != "" {
			problem = "the copy on " + c.Cell + ": " + c.Problem
		}
	}
	return caughtUp >= wanted && !isOneBehind, problem, nil
}

// awaitCopies waits until the copies of a volume have the data that was just loaded into it.
func (m *Manager) awaitCopies(ctx context.Context, filled app.VolumeStatus, wanted int, step func(string)) error {
	loadedAt := time.Now()
	lastHope := loadedAt
	for isFirst := true; ; isFirst = false {
		isDone, problem, err := judgeCopies(m.volumesOf(filled.App)[filled.Name], filled, wanted, loadedAt)
		switch {
		case isDone || err != nil:
			return err
		case problem == "":
			lastHope = time.Now()
		case time.Since(lastHope) > copyPatience:
			return fmt.Errorf("the new volume can't be copied to other cells: %s", problem)
		}

		if isFirst {
			step("Waiting until the copies on other cells have the data")
		}
		if !backoff.Sleep(ctx, 200*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// confirmChange ends a change of version that has succeeded. It logs in as an app would, and makes a backup if there is a plan.
func (m *Manager) confirmChange(ctx context.Context, name string, step func(string)) error {
	s, err := m.load(name)
	if err != nil {
		return err
	}

	op := operations.FromContext(ctx)
	if s.status.ServerState() == "ready" && ctx.Err() == nil {
		uncancelled := app.WithPrincipal(operations.ForUndo(ctx), app.PrincipalFromContext(ctx))
		if err := m.checkLogin(uncancelled, s); err != nil {
			return app.WithRemedies(app.Conflict("%s runs %s, but refuses the login in its URL: %v", name, s.Versions[0].Image, err),
				app.NewRemedy("gives it a new one", "database", "password", name))
		}
		op.Printf("Checked: %s accepts the login in its URL.", name)
	}

	switch hasPlan, err := m.cfg.BackUp(ctx, s.Versions[0].Key(name), func() { step("Making a backup") }); {
	case err != nil:
		op.Printf("warning: this version of %s has no backup yet: %v; 'ltc volume backup %[1]s' tries again", name, err)
	case hasPlan:
		op.Printf("It has a new backup.")
	}
	return nil
}
