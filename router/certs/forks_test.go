package certs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
)

func TestForksLeaveCertificatesToOthers(t *testing.T) {
	i := newACMEIssuer(ACME{
		URL: "https://ca.example/directory", Dir: t.TempDir(),
		HasRoute: func(string) bool { return true }, IsFork: func(host string) bool { return strings.HasPrefix(host, "fork") },
	}, slog.New(slog.DiscardHandler))
	defer i.stop()

	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	issue := func(name string, age time.Duration) {
		t.Helper()
		allowed := i.allowIssue(t.Context(), name)
		template := &x509.Certificate{NotBefore: time.Now().Add(-age)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		chain := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		stored := i.storage.FileStorage.Store(t.Context(), certmagic.StorageKeys.SiteCert(i.issuer.IssuerKey(), name), chain)
		if err := errors.Join(allowed, err, stored); err != nil {
			t.Fatal(name, ": ", err)
		}
	}

	issue("fork-old.example.com", 2*budgetPeriod)
	for n := range forkBudget {
		issue(fmt.Sprintf("fork-%d.example.com", n), time.Hour)
	}
	if i.allowIssue(t.Context(), "fork-late.example.com") == nil {
		t.Error("a fork gets a certificate beyond the budget")
	}

	issue("shop.example.com", 0)
	issue("fork-old.example.com", 0) // a renewal
}
