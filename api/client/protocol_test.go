package client

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/app/wire"
)

// unnumberedBrain returns a client of a brain that sends no protocol number.
func unnumberedBrain(t *testing.T, p app.PeerProtocol) *Client {
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method != http.MethodGet:
			t.Errorf("an old brain has got %s %s", r.Method, r.URL)
		case p == app.Protocol1 && r.URL.Path == api.ListBrains.Pattern, r.URL.Path == api.ListVariables.Pattern:
			http.Error(w, `{"error": {"code": "not_found"}}`, http.StatusNotFound)
		default:
			fmt.Fprintln(w, "{}")
		}
	}))
	t.Cleanup(srv.Close)

	c, err := New(Config{URL: srv.URL, Transport: srv.Client().Transport, Fence: NewFence(nil, nil)})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestUnsupportedBrainIsRefused(t *testing.T) {
	c := unnumberedBrain(t, app.Protocol1)
	_, infoErr := c.Info(t.Context())
	ordersErr := c.WatchDesiredState(t.Context(), "a", func(wire.CellDesiredState) error { return errors.New("took its orders") })

	for _, err := range []error{infoErr, ordersErr} {
		if err == nil || !strings.Contains(err.Error(), app.UpgradePath) {
			t.Errorf("got %v, want the way to upgrade", err)
		}
	}
}

func TestOlderBrainGetsNoDryRunThatItWouldCarryOut(t *testing.T) {
	if _, err := unnumberedBrain(t, app.Protocol2).DryRunRemoveUser(t.Context(), "ann"); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v", err)
	}
}

func TestOlderBrainHasNoVariables(t *testing.T) {
	if _, err := unnumberedBrain(t, app.Protocol2).Variables(t.Context()); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v", err)
	}
}
