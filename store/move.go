package store

import (
	"context"
	"errors"
	"fmt"

	"lattice/app"
	"lattice/internal/table"
)

// ErrMoveUncertain is returned when the next term may have either of two backends.
var ErrMoveUncertain = errors.New("it is unknown whether the store has moved")

// Move copies everything to an empty backend, and goes on with the term there. Writes wait meanwhile. record is called
// when the copy is complete, and must make sure that later terms use the new backend. If record fails, the store
// doesn't move, unless the error is ErrMoveUncertain, which ends the term. Move closes the backend that isn't used
// afterwards.
func (s *Store) Move(to Backend, record func() error) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	err := s.copyTo(to)
	s.backendMu.Lock()
	defer s.backendMu.Unlock()

	if ended := context.Cause(s.term); ended != nil {
		err = fmt.Errorf("%w: %v", app.ErrNoLeader, ended)
	}
	if err != nil {
		return errors.Join(err, to.Close())
	}

	err = record()
	if errors.Is(err, ErrMoveUncertain) {
		s.endTerm(err)
	}
	if err != nil {
		return errors.Join(err, to.Close())
	}

	from := s.backend
	s.use(to)
	_ = from.Close() // nothing depends on it any more
	return nil
}

func (s *Store) copyTo(to Backend) error {
	all, err := s.load("")
	if err != nil {
		return err
	}
	return Fill(to, all)
}

// Fill writes any number of values to a backend, in several commits.
func Fill(to Backend, values map[string][]byte) error {
	batch := table.Batch{}
	for key, value := range values {
		batch[key] = append([]byte{}, value...) // nil would delete it
	}
	return commitInParts(to, batch)
}

// use sets the backend, and ends the term if that is lost while it is in use.
func (s *Store) use(backend Backend) {
	s.backend = backend
	lost := backend.Lost()
	if lost == nil {
		return
	}

	go func() {
		select {
		case <-lost:
			s.backendMu.RLock()
			defer s.backendMu.RUnlock()
			if s.backend == backend {
				s.endTerm(errors.New("this brain no longer has a majority"))
			}
		case <-s.term.Done():
		}
	}()
}

func (s *Store) load(prefix string) (map[string][]byte, error) {
	s.backendMu.RLock()
	defer s.backendMu.RUnlock()
	return s.backend.Load(prefix)
}
