// Package store persists all small state of a cluster as encrypted values. A Store lives for a single term of a leader,
// and keeps values in a Backend: a bbolt file for a single brain, and etcd for several. When a write returns without an
// error, the change is durable. The package caches nothing and is safe for concurrent use.
//
// Begin with Store. The scheduler's records are in desired_state.go; everybody else uses package table. migrate.go runs
// the migrations in package migrations.
package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"

	"lattice/app"
	"lattice/internal/keyfile"
	"lattice/internal/table"
)

// Limits of a single Write, which all backends accept.
const (
	MaxWrites     = 10_000   // keys
	MaxWriteBytes = 15 << 20 // of keys and values together
)

// A Backend keeps bytes during a term. The methods are safe for concurrent use.
type Backend interface {
	// Load returns the values whose keys begin with prefix, which is empty or contains a slash. The result includes
	// every commit that has succeeded, also in earlier terms.
	Load(prefix string) (map[string][]byte, error)
	// Commit applies all of b or nothing, and returns when that is durable. If the error is app.ErrDiskFull, nothing was
	// written. After any other error, b may or may not have been applied.
	Commit(b table.Batch) error
	// Confirm returns nil if no other brain had begun a term at the time of the call. Confirm writes nothing.
	Confirm(ctx context.Context) error
	// Lost returns a channel that is closed when the backend knows that the term is over. The channel can be nil.
	Lost() <-chan struct{}
	// Close ends the term.
	Close() error
}

// A Store gives the leader access to the cluster's state during a term. The caller must call Close.
type Store struct {
	// AfterCommit is for tests, and otherwise nil. An error from AfterCommit replaces the success of a commit. Set the
	// field before any Write.
	AfterCommit func() error

	backendMu sync.RWMutex // with writeMu, held to replace backend; locked after it
	backend   Backend

	key *keyfile.Key
	id  string

	secretsKey *keyfile.Key
	migration  Migration

	term    context.Context // see Term
	endTerm context.CancelCauseFunc
	writeMu sync.Mutex // held during a commit, so that no commit follows a commit with an unknown result
}

// Rows of kindCluster.
const (
	kindCluster   = "cluster"
	rowID         = "id"
	rowSecretsKey = "secrets-key" // JSON of its bytes
	rowNetwork    = "network"     // JSON of app.ClusterNetwork
)

// New returns the store in a backend whose values are encrypted with key. It migrates a store of an earlier schema, and keeps a copy
// in dir, the directory of this machine's brain. It refuses a later schema. The store closes the backend, also if New fails.
func New(backend Backend, key *keyfile.Key, dir string) (*Store, error) {
	s := &Store{key: key}
	s.term, s.endTerm = context.WithCancelCause(context.Background())
	s.use(backend)

	if err := s.open(dir); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Store) open(dir string) (err error) {
	if s.migration, err = (migrator{s.backend, s.key, dir}).run(); err != nil {
		return err
	}

	rows, err := s.Rows(kindCluster)
	if err != nil {
		return err
	}

	var secretsKey []byte
	if json.Unmarshal(rows[rowSecretsKey], &secretsKey) != nil {
		return errSecretsKeyDamaged
	}
	if s.secretsKey, err = keyfile.New(secretsKey); err != nil {
		return errSecretsKeyDamaged
	}

	s.id = string(rows[rowID])
	if s.id == "" {
		return s.RenewID()
	}
	return nil
}

// Migration says how the store was migrated when it was opened, or is zero.
func (s *Store) Migration() Migration { return s.migration }

// Term returns a context that is done when this store can no longer be relied on: another brain may lead, the result of
// a write is unknown, or the store was closed. The context's cause says which. Whatever was loaded from the store is
// then void.
func (s *Store) Term() context.Context { return s.term }

// Confirm returns nil if this brain still led at the time of the call, so that the brain's memory has every change that
// was acknowledged before. Otherwise the error is app.ErrNoLeader.
func (s *Store) Confirm(ctx context.Context) error {
	s.backendMu.RLock()
	defer s.backendMu.RUnlock()

	if err := context.Cause(s.term); err != nil {
		return fmt.Errorf("%w: %v", app.ErrNoLeader, err)
	}
	if err := s.backend.Confirm(ctx); err != nil {
		return fmt.Errorf("%w: %v", app.ErrNoLeader, err)
	}
	return nil
}

// Key returns the key that encrypts the store.
func (s *Store) Key() *keyfile.Key { return s.key }

// SecretsKey returns the key for secrets that are encrypted inside their rows, so that the secrets stay encrypted in
// memory. This is the store's first key, which ReplaceKey doesn't change.
func (s *Store) SecretsKey() *keyfile.Key { return s.secretsKey }

// End ends the term, with cause as the reason. The store must still be closed.
func (s *Store) End(cause error) { s.endTerm(cause) }

// Close ends the term.
func (s *Store) Close() error {
	s.endTerm(errors.New("the store is closed"))
	s.backendMu.RLock()
	defer s.backendMu.RUnlock()
	return s.backend.Close()
}

// ID returns the random ID of the store. Cells use the ID to check whether this brain assigned their instances.
func (s *Store) ID() string { return s.id }

// RenewID changes the ID of the store, which is necessary after restoring a backup: cells then keep instances that are
// newer than the backup running, and report these instances as strays.
func (s *Store) RenewID() error {
	id := app.NewGUID()
	if err := s.Write(table.Batch{kindCluster + "/" + rowID: []byte(id)}); err != nil {
		return err
	}
	s.id = id
	return nil
}

// Rows implements table.Store.
func (s *Store) Rows(kind string) (map[string][]byte, error) {
	all, err := s.load(kind + "/")
	if err != nil {
		return nil, fmt.Errorf("read store: %w", err)
	}
	rows := make(map[string][]byte, len(all))
	for key, encrypted := range all {
		rows[strings.TrimPrefix(key, kind+"/")], _ = s.key.Decrypt(encrypted, key) // nil marks a damaged row
	}
	return rows, nil
}

// Write implements table.Store. Nothing was written if the error is app.ErrDiskFull, app.ErrInvalid (b exceeds a
// limit) or app.ErrNoLeader. With app.ErrUnavailable alone, the result is unknown, and the term is over.
func (s *Store) Write(b table.Batch) error {
	encrypted := make(table.Batch, len(b))
	size := 0
	for key, value := range b {
		encrypted[key] = nil
		if value != nil {
			encrypted[key] = s.key.Encrypt(value, key)
		}
		size += len(key) + len(encrypted[key])
	}
	if len(b) > MaxWrites || size > MaxWriteBytes {
		return app.Invalid("the change has %d records and %d MiB, but one change can have %d records and %d MiB: make it in several steps",
			len(b), size>>20, MaxWrites, MaxWriteBytes>>20)
	}

	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	if err := context.Cause(s.term); err != nil {
		return fmt.Errorf("%w, and nothing was changed: %v", app.ErrNoLeader, err)
	}

	err := s.backend.Commit(encrypted)
	if err == nil && s.AfterCommit != nil {
		err = s.AfterCommit()
	}
	if err == nil || errors.Is(err, app.ErrDiskFull) {
		return err
	}

	s.endTerm(fmt.Errorf("the result of a write is unknown: %w", err))
	return fmt.Errorf("the store is %w, and the change may or may not have been made: check before you try again: %v", app.ErrUnavailable, err)
}
