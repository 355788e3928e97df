package auth

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// maxKeptCells is the number of enrollments above which unrenewable enrollments are deleted. Time alone deletes
// nothing: a clock that is years ahead for a moment would remove every cell from the cluster.
const maxKeptCells = 1000

// An enrollment is the membership of a cell in the cluster, beginning when the cell joins. Certificates name their
// enrollment, so that all can be revoked together.
type enrollment struct {
	Join    string    `json:"join"` // random ID, part of all certificates of this enrollment
	At      time.Time `json:"at"`
	Until   time.Time `json:"until"` // when the latest certificate expires
	Revoked time.Time `json:"revoked_at,omitzero"`

	// Certificates that expired before Superseded can't be renewed late, because the cell has presented a newer
	// certificate.
	Superseded time.Time `json:"superseded,omitzero"`
}

// allowed returns the enrollment of the cell. If the enrollment is missing, has ended or is newer than join, the error
// is app.ErrUnauthorized and gives the reason.
func (st *state) allowed(id, join string, now time.Time) (enrollment, error) {
	a, err := st.enrolled(id, join)
	if err == nil && !now.Before(a.Until) {
		err = app.Unauthorized("the certificate of the cell %s expired on %s, and the brain's clock says %s",
			id, formatTime(a.Until), formatTime(now))
	}
	return a, err
}

const again = "to rejoin, it needs a new token from `lattice cell token` on the brain"

// enrolled is allowed, except that the cell's certificate may have expired.
func (st *state) enrolled(id, join string) (enrollment, error) {
	a, known := st.Cells[id]
	switch {
	case !known:
		return a, app.Unauthorized("the cell %s is not in this cluster: %s", id, again)
	case !a.Revoked.IsZero():
		return a, app.Unauthorized("the cell %s was removed from the cluster on %s: %s", id, formatTime(a.Revoked), again)
	case a.Join != join:
		return a, app.Unauthorized(
			"another machine has joined as cell %s: stop one of them, or start this one with another --cell-id and a new token", id)
	}
	return a, nil
}

// Allowed reports whether the cell is enrolled and not revoked or expired.
func (s *Secrets) Allowed(id string) bool {
	st := s.state.Load()
	_, err := st.allowed(id, st.Cells[id].Join, time.Now())
	if err != nil {
		s.endSession(id)
	}
	return err == nil
}

// Enrolled returns the sorted IDs of the cells that have joined and weren't revoked, including expired cells.
func (s *Secrets) Enrolled() (ids []string) {
	for id, e := range s.state.Load().Cells {
		if e.Revoked.IsZero() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// IsRevoked reports whether a cell was revoked, and hasn't joined again.
func (s *Secrets) IsRevoked(id string) bool { return !s.state.Load().Cells[id].Revoked.IsZero() }

// CellCount returns how many cells have joined, including revoked and expired cells.
func (s *Secrets) CellCount() int { return len(s.state.Load().Cells) }

// Cell authenticates a cell by a certificate that has already been verified against the CA, and returns the cell's ID.
// The returned context is canceled, with the reason as the cause, when the cell is revoked or the certificate expires.
// If the cell isn't allowed, the error is app.ErrUnauthorized.
func (s *Secrets) Cell(cert *x509.Certificate) (id string, in context.Context, err error) {
	id, join, ok := parseCellURI(cert)
	if !ok {
		return "", nil, app.Unauthorized("this is not the certificate of a cell")
	}
	in, err = s.cellContext(id, join)
	return id, in, err
}

// Join enrolls a cell, consuming a use of the join token, and returns the cell's certificate in PEM, valid for ttl. Any
// earlier enrollment of the same ID ends.
func (s *Secrets) Join(ca *CA, token, cell string, csr []byte, ttl time.Duration) ([]byte, error) {
	return s.joinAs(false, ca, token, cell, csr, ttl)
}

// JoinLocal is Join without a token, for the node of a brain. A full disk must not keep that down: the enrollment then
// only lasts until the Secrets are opened again.
func (s *Secrets) JoinLocal(ca *CA, cell string, csr []byte, ttl time.Duration) ([]byte, error) {
	cert, err := s.enroll(ca, cell, csr, ttl, func(*state, time.Time) error { return nil })
	if !errors.Is(err, app.ErrDiskFull) {
		return cert, err
	}

	join := newSecret()
	cert, until, err := ca.cell(csr, cell, join, ttl)
	if err != nil {
		return nil, err
	}

	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	next := s.state.Load().clone()
	next.Cells[cell] = enrollment{Join: join, At: time.Now().UTC(), Until: until}
	s.apply(&next)
	return cert, nil
}

func (s *Secrets) enroll(ca *CA, cell string, csr []byte, ttl time.Duration, may func(*state, time.Time) error) ([]byte, error) {
	now := time.Now().UTC()
	join := newSecret()
	cert, until, err := ca.cell(csr, cell, join, ttl)
	if err != nil {
		return nil, err
	}

	err = s.update(func(st *state) error {
		if err := may(st, now); err != nil {
			return err
		}
		st.Cells[cell] = enrollment{Join: join, At: now, Until: until}
		return nil
	})
	return cert, err
}

// Renew issues a new certificate for an enrolled cell.
func (s *Secrets) Renew(ca *CA, cell string, csr []byte, ttl time.Duration) ([]byte, error) {
	join := s.state.Load().Cells[cell].Join
	cert, until, err := ca.cell(csr, cell, join, ttl)
	if err != nil {
		return nil, err
	}

	err = s.update(func(st *state) error {
		now := time.Now().UTC()
		a, err := st.allowed(cell, join, now)
		if err != nil {
			return err
		}
		a.Until = until
		a.Superseded = now
		st.Cells[cell] = a
		return nil
	})
	return cert, err
}

// Revoke removes a cell from the cluster by revoking the cell's certificates and join tokens, and starting a rotation
// of the gossip key. The result lists the IDs of the tokens that were still valid.
func (s *Secrets) Revoke(cell string) (tokens []string, err error) {
	err = s.update(func(st *state) error {
		a, known := st.Cells[cell]
		if !known {
			return fmt.Errorf("cell %q %w", cell, app.ErrNotFound)
		}

		now := time.Now().UTC()
		if a.Revoked.IsZero() {
			a.Revoked = now
		}
		st.Cells[cell] = a
		for i, t := range st.Tokens {
			if t.State(now) == "valid" && slices.Contains(t.Cells, cell) {
				st.revokeToken(i, now)
				tokens = append(tokens, t.ID)
			}
		}

		st.Gossip = st.Gossip.withNewKey()
		return nil
	})
	return tokens, err
}
