package app_test

import (
	"errors"
	"testing"

	"lattice/app"
)

func TestAddRemedy(t *testing.T) {
	first := app.WithRemedies(app.Invalid("no"), app.NewRemedy("lists them", "list"))
	err := app.AddRemedy(first, app.NewRemedy("starts it", "start", "web"))
	if want := "no: 'ltc list' lists them, and 'ltc start web' starts it"; err.Error() != want || !errors.Is(err, app.ErrInvalid) {
		t.Errorf("got %q, want the ErrInvalid %q", err, want)
	}
	if _, remedies := app.SplitRemedies(first); len(remedies) != 1 {
		t.Errorf("the first error now has the remedies %v", remedies)
	}
}
