package server

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/internal/table"
)

// A countingStore counts writes, and fails them with err if that is set.
type countingStore struct {
	table.Memory
	writes int
	err    error
}

func (s *countingStore) Write(b table.Batch) error {
	s.writes++
	if s.err != nil {
		return s.err
	}
	return s.Memory.Write(b)
}

func restartSessions(t *testing.T, db table.Store) *loginSessions {
	t.Helper()
	logins, err := OpenLogins(db)
	if err != nil {
		t.Fatal(err)
	}
	ss := newLoginSessions(logins, &userContexts{}, slog.New(slog.DiscardHandler))
	t.Cleanup(ss.release)
	return ss
}

func logIn(t *testing.T, ss *loginSessions) string {
	t.Helper()
	secret, _, err := ss.create(app.Principal{Name: "ann", Role: app.RoleViewer, Projects: []string{"shop"}}, t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return secret
}

func TestLoginsSurviveRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &countingStore{}
		ss := restartSessions(t, db)
		used := logIn(t, ss)
		idle := logIn(t, ss)

		ended := logIn(t, ss)
		if err := ss.delete(ended); err != nil {
			t.Fatal(err)
		}
		if rows, _ := db.Rows(KindLogins); strings.Contains(fmt.Sprintf("%s", rows), used) {
			t.Error("the store has a token")
		}
		if _, open := restartSessions(t, db).get(ended); open {
			t.Error("a restart undid a logout")
		}

		db.writes = 0
		for range 10 * 60 {
			time.Sleep(time.Minute)
			ss.get(used)
		}

		if db.writes > 10 {
			t.Errorf("got %d writes in 10 hours", db.writes)
		}

		ss = restartSessions(t, db)
		s, open := ss.get(used)
		if _, idleOpen := ss.get(idle); !open || idleOpen || s.caller.Role != app.RoleViewer || len(s.caller.Projects) != 1 {
			t.Fatalf("after a restart: got %+v; the idle one is open: %v", s, idleOpen)
		}

		time.Sleep(14*time.Hour + time.Second)
		if s.ctx.Err() == nil {
			t.Error("its streams go on after a day")
		}
	})
}

func TestStoredLoginsAreLimited(t *testing.T) {
	db := &countingStore{}
	for range 2 {
		ss := restartSessions(t, db)
		for range maxLoginSessions - 1 {
			logIn(t, ss)
		}
	}

	if rows, _ := db.Rows(KindLogins); len(rows) != maxLoginSessions {
		t.Errorf("got %d rows, want %d", len(rows), maxLoginSessions)
	}
}

func TestLoginsOnAFullDisk(t *testing.T) {
	db := &countingStore{}
	ss := restartSessions(t, db)
	before := logIn(t, ss)
	db.err = app.ErrDiskFull
	if _, open := ss.get(logIn(t, ss)); !open {
		t.Error("nobody can log in")
	}

	err := ss.delete(before)
	if _, open := ss.get(before); open || !errors.Is(err, app.ErrDiskFull) {
		t.Errorf("a logout that can't be saved: got %v; still open: %v", err, open)
	}
}
