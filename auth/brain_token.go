package auth

import (
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

// brainPrefix begins the secret of a token for a brain. The prefix only lets a machine recognize the kind of token: the
// cluster goes by JoinToken.Brain. The length is a multiple of 4, so that the secret is still base64.
const brainPrefix = "forbrain"

// IsBrainToken reports whether a complete token or a bare secret has the form of a join token for a brain.
func IsBrainToken(token string) bool { return strings.HasPrefix(secretOf(token), brainPrefix) }

// CreateBrainToken is like CreateToken, but the token admits a single brain and no cells.
func (s *Secrets) CreateBrainToken(owner app.Owner, ttl time.Duration, uses int) (JoinToken, Secret, error) {
	if ttl > api.BrainTokenTTL || (uses != 0 && uses != 1) {
		return JoinToken{}, "", app.Invalid("a token for a brain gives access to every secret, so it can be used once and within %.0f minutes: "+
			"create one for each brain, right before it joins", api.BrainTokenTTL.Minutes())
	}
	return s.createToken(owner, ttl, 1, true)
}

// CheckBrainToken returns app.ErrUnauthorized unless a brain can join with the token.
func (s *Secrets) CheckBrainToken(token string) error {
	return s.state.Load().checkKind(secretOf(token), true, time.Now())
}

// JoinBrain is Join for the node of a brain, with a token for a brain.
func (s *Secrets) JoinBrain(ca *CA, token, name string, csr []byte, ttl time.Duration) ([]byte, error) {
	return s.joinAs(true, ca, token, name, csr, ttl)
}

func (s *Secrets) joinAs(brain bool, ca *CA, token, name string, csr []byte, ttl time.Duration) ([]byte, error) {
	return s.enroll(ca, name, csr, ttl, func(st *state, now time.Time) error {
		if err := st.checkKind(secretOf(token), brain, now); err != nil {
			return err
		}
		return st.useToken(secretOf(token), name, now)
	})
}

// checkKind returns an error unless the token with this secret is valid, and for a brain or for cells as asked.
func (st *state) checkKind(secret string, brain bool, now time.Time) error {
	i, err := st.findToken(secret, now)
	switch {
	case err != nil || st.Tokens[i].Brain == brain:
		return err
	case brain:
		return app.Unauthorized("the join token %s is for cells: a brain needs one from `ltc brain token`", st.Tokens[i].ID)
	}
	return app.Unauthorized("the join token %s is for a brain: a cell needs one from `ltc cell token`", st.Tokens[i].ID)
}
