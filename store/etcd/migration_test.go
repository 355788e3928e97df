package etcd_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/internal/keyfile"
	"lattice/internal/table"
	"lattice/store"
	"lattice/test/tier"
)

// An interruptedTerm ends with the commit that sets the schema, as a leader does that loses its power.
type interruptedTerm struct{ store.Backend }

func (b interruptedTerm) Commit(batch table.Batch) error {
	err := b.Backend.Commit(batch)
	if batch[store.SchemaKey] != nil {
		return errors.New("the power is off")
	}
	return err
}

func TestNextLeaderFinishesAMigrationThatNoCommitHolds(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	const users = store.MaxWrites + 500
	begin := backends["etcd"](t)
	key, err := keyfile.Generate()
	check(t, err)

	first := t.TempDir()
	entries := make([]string, users)
	for i := range entries {
		entries[i] = fmt.Sprintf(`{"name":"u%d"}`, i)
	}
	check(t, os.WriteFile(filepath.Join(first, "users.json"), []byte("["+strings.Join(entries, ",")+"]"), 0o600))

	b := begin()
	check(t, b.Commit(table.Batch{"cluster/id": key.Encrypt([]byte("id"), "cluster/id")}))
	if _, err := store.New(interruptedTerm{b}, key, first); err == nil {
		t.Fatal("the migration wasn't interrupted")
	}

	s, err := store.New(begin(), key, t.TempDir())
	check(t, err)
	rows, err := s.Rows("users")
	if err != nil || len(rows) != users || s.ID() != "id" {
		t.Errorf("got %d users and the ID %s, %v", len(rows), s.ID(), err)
	}
	check(t, s.Close())

	b = begin()
	wantValues(t, b, "migration/", nil)
	check(t, b.Commit(table.Batch{store.SchemaKey: fmt.Append(nil, store.Schema+1)}))
	if _, err := store.New(b, key, t.TempDir()); !errors.Is(err, app.ErrNewerFormat) {
		t.Errorf("a newer schema: got %v", err)
	}
}
