package client

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/auth"
	"lattice/internal/table"
)

func TestWrongClockIsNamed(t *testing.T) {
	ours, err1 := auth.OpenCA(&table.Memory{})
	other, err2 := auth.OpenCA(&table.Memory{})
	var old tls.Certificate
	var err3 error
	synctest.Test(t, func(*testing.T) { old, err3 = ours.Server(nil, nil) }) // in 2000
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}

	brain := httptest.NewUnstartedServer(http.NotFoundHandler())
	brain.TLS = &tls.Config{Certificates: []tls.Certificate{old}}
	brain.StartTLS()
	defer brain.Close()

	hash := func(ca *auth.CA) string { h := ca.Hash(); return hex.EncodeToString(h[:]) }
	for _, tt := range []struct {
		cfg   Config
		kind  error
		words string
	}{
		{Config{CA: string(ours.PEM())}, api.ErrClock, "clock is far ahead of the brain's"},
		{Config{CAHash: hash(ours)}, app.ErrUnavailable, "valid from 1999-12-31 to 2000-12-31"},
		{Config{CA: string(other.PEM())}, api.ErrUntrusted, "intercepting"},
		{Config{CAHash: hash(other)}, api.ErrUntrusted, "intercepting"},
	} {
		tt.cfg.URL = brain.URL
		c, err := New(tt.cfg)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Info(t.Context()); !errors.Is(err, tt.kind) || !strings.Contains(err.Error(), tt.words) {
			t.Errorf("got %v, want %v with %q", err, tt.kind, tt.words)
		}
	}

	err := verify([]*x509.Certificate{old.Leaf}, parseCertificates(string(ours.PEM())), time.Unix(60, 0))
	if err == nil || !strings.Contains(err.Error(), "far behind the brain's: it says 1970-01-01") {
		t.Errorf("in 1970: got %v", err)
	}
}
