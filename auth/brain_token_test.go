package auth_test

import (
	"errors"
	"testing"
	"time"

	"lattice/app"
	"lattice/auth"
)

func TestTokensForBrainsAndCellsDontMix(t *testing.T) {
	c := newCluster(t)
	_, forCell := c.token(time.Hour, 0)
	info, secret, err1 := c.CreateBrainToken(app.Owner{}, 10*time.Minute, 0)
	csr, _, err2 := auth.NewRequest("b")
	forBrain := auth.Token{CA: c.ca.Hash(), Secret: secret}.Reveal()
	parsed, err3 := auth.ParseToken(forBrain)
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	if !auth.IsBrainToken(forBrain) || auth.IsBrainToken(forCell) || parsed.ID() != info.ID {
		t.Error("a machine can't tell which token it has")
	}

	_, asCell := c.join(forBrain, "b")
	_, asBrain := c.JoinBrain(c.ca, forCell, "b", csr, life)
	_, asAdmin := c.JoinBrain(c.ca, string(c.Admin()), "b", csr, life)
	for _, err := range []error{asCell, asBrain, asAdmin, c.CheckBrainToken(forCell)} {
		if !errors.Is(err, app.ErrUnauthorized) {
			t.Errorf("got %v, want a refusal", err)
		}
	}

	if _, err := c.JoinBrain(c.ca, forBrain, "b", csr, life); err != nil {
		t.Errorf("the first use: %v", err)
	}
	if _, err := c.JoinBrain(c.ca, forBrain, "b", csr, life); !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("the second use: got %v, want a refusal", err)
	}

	_, _, tooLong := c.CreateBrainToken(app.Owner{}, 11*time.Minute, 1)
	_, _, tooOften := c.CreateBrainToken(app.Owner{}, time.Minute, 2)
	if !errors.Is(tooLong, app.ErrInvalid) || !errors.Is(tooOften, app.ErrInvalid) {
		t.Errorf("got %v and %v, want both refused", tooLong, tooOften)
	}
}
