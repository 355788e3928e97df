package auth

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

const (
	keepEndedToken   = 7 * 24 * time.Hour // for this long, an ended token is refused with the reason
	maxTokens        = 1000               // valid tokens
	maxEndedTokens   = 200                // ended tokens
	maxTokenLife     = 365 * 24 * time.Hour
	maxCellsPerToken = 1000 // cells that can join with one token
)

// A JoinToken describes a token that cells join with. Only a hash of the secret is stored.
type JoinToken struct {
	ID      string    `json:"id"` // first 4 bytes of Hash in hexadecimal
	Hash    []byte    `json:"hash"`
	Created time.Time `json:"created_at"`
	Expires time.Time `json:"expires_at"`
	Uses    int       `json:"uses"` // allowed uses; 0: unlimited
	Used    int       `json:"used"`
	Cells   []string  `json:"cells"` // IDs of the cells that joined with the token
	Revoked time.Time `json:"revoked_at,omitzero"`
	Brain   bool      `json:"brain,omitempty"` // the token admits a brain instead of cells
	Owner   app.Owner `json:"owner,omitzero"`
}

// State returns "valid", "expired", "used up" or "revoked".
func (t JoinToken) State(now time.Time) string {
	switch {
	case !t.Revoked.IsZero():
		return "revoked"
	case !now.Before(t.Expires):
		return "expired"
	case t.Uses > 0 && t.Used >= t.Uses:
		return "used up"
	}
	return "valid"
}

// checkUsable returns an error with the reason if the token isn't valid.
func (t JoinToken) checkUsable(now time.Time) error {
	why := ""
	switch t.State(now) {
	case "valid":
		return nil
	case "revoked":
		why = "was revoked on " + formatTime(t.Revoked)
	case "expired":
		why = "expired on " + formatTime(t.Expires)
	case "used up":
		why = fmt.Sprintf("has no uses left (limit %d)", t.Uses)
	}

	if t.Brain {
		return app.Unauthorized("the join token %s %s; run `ltc brain token` to create a new one", t.ID, why)
	}
	return app.Unauthorized("the join token %s %s; run `lattice cell token` on the brain to create a new one", t.ID, why)
}

// endedAt returns when the token was revoked, or else expires.
func (t JoinToken) endedAt() time.Time {
	if !t.Revoked.IsZero() {
		return t.Revoked
	}
	return t.Expires
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 MST") }

// Tokens returns the valid and the recently ended join tokens, oldest first.
func (s *Secrets) Tokens() []JoinToken { return slices.Clone(s.state.Load().Tokens) }

// CreateToken creates a join token that is valid for ttl and can be used the
// given number of times; 0 means unlimited. The secret can't be retrieved
// later.
func (s *Secrets) CreateToken(owner app.Owner, ttl time.Duration, uses int) (JoinToken, Secret, error) {
	return s.createToken(owner, ttl, uses, false)
}

func (s *Secrets) createToken(owner app.Owner, ttl time.Duration, uses int, brain bool) (JoinToken, Secret, error) {
	switch {
	case ttl < time.Second || ttl > maxTokenLife:
		return JoinToken{}, "", app.Invalid("a join token can't be valid for %s: choose a time from 1s to %s", ttl, maxTokenLife)
	case uses < 0 || uses > maxCellsPerToken:
		return JoinToken{}, "", app.Invalid("a join token can't have %d uses: choose 1 to %d, or 0 for unlimited", uses, maxCellsPerToken)
	}

	secret := newSecret()
	now := time.Now().UTC()
	if brain {
		secret = brainPrefix + secret
	}

	hash := sha256.Sum256([]byte(secret))
	t := JoinToken{ID: hex.EncodeToString(hash[:4]), Hash: hash[:], Created: now, Expires: now.Add(ttl), Uses: uses, Cells: []string{}}
	t.Brain = brain
	t.Owner = owner

	err := s.update(func(st *state) error {
		if slices.ContainsFunc(st.Tokens, func(o JoinToken) bool { return o.ID == t.ID }) {
			return app.ErrConflict
		}
		valid := slices.DeleteFunc(slices.Clone(st.Tokens), func(o JoinToken) bool { return o.State(now) != "valid" })
		if len(valid) >= maxTokens {
			return app.Invalid("the limit of %d join tokens is reached: revoke some with `ltc token remove ID`", len(valid))
		}
		st.Tokens = append(st.Tokens, t)
		return nil
	})
	return t, Secret(secret), err
}

// RevokeToken revokes a join token. Cells that have already joined stay enrolled.
func (s *Secrets) RevokeToken(id string) error {
	return s.update(func(st *state) error {
		i := slices.IndexFunc(st.Tokens, func(t JoinToken) bool { return t.ID == id })
		if i < 0 {
			return fmt.Errorf("join token %q %w", id, app.ErrNotFound)
		}
		st.revokeToken(i, time.Now())
		return nil
	})
}

func (st *state) revokeToken(i int, now time.Time) {
	if st.Tokens[i].Revoked.IsZero() {
		st.Tokens[i].Revoked = now.UTC()
	}
}

// findToken returns the index of the valid token with this secret, or else
// app.ErrUnauthorized. It always compares all tokens, so that its duration
// reveals nothing.
func (st *state) findToken(secret string, now time.Time) (int, error) {
	hash := sha256.Sum256([]byte(secret))
	found := -1
	for i, t := range st.Tokens {
		if subtle.ConstantTimeCompare(hash[:], t.Hash) == 1 {
			found = i
		}
	}
	if found < 0 {
		return 0, app.ErrUnknownToken
	}
	return found, st.Tokens[found].checkUsable(now)
}

// useToken counts a use of the token with this secret by a cell.
func (st *state) useToken(secret, cell string, now time.Time) error {
	i, err := st.findToken(secret, now)
	if err != nil {
		return err
	}

	t := &st.Tokens[i]
	if !slices.Contains(t.Cells, cell) {
		if len(t.Cells) >= maxCellsPerToken {
			return app.Unauthorized("the join token %s has reached the limit of %d cells; run `lattice cell token` on the brain to create a new one",
				t.ID, len(t.Cells))
		}
		t.Cells = append(slices.Clone(t.Cells), cell)
	}

	t.Used++
	return nil
}

// pruneTokens deletes tokens that ended long ago, and the oldest ended ones if
// there are too many.
func pruneTokens(all []JoinToken, now time.Time) []JoinToken {
	ended := 0
	for _, t := range all {
		if t.State(now) != "valid" {
			ended++
		}
	}

	return slices.DeleteFunc(all, func(t JoinToken) bool {
		old := t.State(now) != "valid" && (ended > maxEndedTokens || now.Sub(t.endedAt()) > keepEndedToken)
		if old {
			ended--
		}
		return old
	})
}
