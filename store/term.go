package store

import (
	"encoding/json"
	"errors"
	"time"

	"lattice/app"
	"lattice/internal/table"
)

const (
	rowTerm       = "term" // of kindCluster; JSON of the latest app.Term
	maxSuperseded = 16     // stores; each is named in every response to a cell
)

// BeginTerm numbers the term of this store. Call BeginTerm once, after any RenewID and before anything acts on the
// store.
//
// A brain must be able to lead with a full disk, so the number may not get saved. To prevent reuse, the number is at
// least the current Unix time.
func (s *Store) BeginTerm() (app.Term, error) {
	t, err := s.lastTerm()
	if err != nil {
		return app.Term{}, err
	}

	t.Store = s.id
	t.Number = max(t.Number+1, uint64(max(time.Now().Unix(), 0)))
	b := table.Batch{}
	if err = b.Put(kindCluster, rowTerm, t); err == nil {
		err = s.Write(b)
	}
	if err != nil && !errors.Is(err, app.ErrDiskFull) {
		return app.Term{}, err
	}
	return t, nil
}

// Supersede is RenewID for a forced recovery: a cell that has once reached this store also refuses all brains whose
// store still has the old ID.
func (s *Store) Supersede() error {
	t, err := s.lastTerm()
	if err != nil {
		return err
	}

	t.Store = app.NewGUID()
	t.Supersedes = append(t.Supersedes, s.id)
	t.Supersedes = t.Supersedes[max(0, len(t.Supersedes)-maxSuperseded):]

	b := table.Batch{kindCluster + "/" + rowID: []byte(t.Store)}
	if err = b.Put(kindCluster, rowTerm, t); err == nil {
		err = s.Write(b)
	}
	if err == nil {
		s.id = t.Store
	}
	return err
}

// lastTerm returns the zero Term if the row is missing or damaged. Cells remember which stores were superseded.
func (s *Store) lastTerm() (t app.Term, err error) {
	rows, err := s.Rows(kindCluster)
	if json.Unmarshal(rows[rowTerm], &t) != nil {
		return app.Term{}, err
	}
	return t, err
}
