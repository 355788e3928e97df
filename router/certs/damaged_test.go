package certs

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

func TestMoveDamaged(t *testing.T) {
	const block = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	for _, tt := range []struct {
		name, content string
		stays         bool
	}{
		{"web.crt", block + "\n" + block, true}, {"web.crt", block + block[:30], false}, {"web.key", "", false},
		{"web.json", "{}", true}, {"web.json", "{", false}, {"web.lock", "", true},
	} {
		path := filepath.Join(t.TempDir(), tt.name)
		if err := os.WriteFile(path, []byte(tt.content), 0o600); err != nil {
			t.Fatal(err)
		}
		moveDamaged(filepath.Dir(path), slog.New(slog.DiscardHandler))
		if _, err := os.Stat(path); (err == nil) != tt.stays {
			t.Errorf("%s with %q: got %v, want that it stays: %t", tt.name, tt.content, err, tt.stays)
		}
	}
}
