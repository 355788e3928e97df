package store_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/store"
)

func TestDamagedFileIsRefusedWithAdvice(t *testing.T) {
	path := filepath.Join(t.TempDir(), "brain.db")
	if err := os.WriteFile(path, make([]byte, 8192), 0o600); err != nil {
		t.Fatal(err)
	}

	s, err := store.Open(path)
	if err != nil {
		t.Fatalf("a store whose creation was interrupted: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	head := 2 * os.Getpagesize() // bbolt itself only checks these
	garbage := append(bytes.Clone(whole[:head]), bytes.Repeat([]byte{0xa5}, len(whole)-head)...)
	for name, content := range map[string][]byte{"empty": nil, "truncated": whole[:head], "garbage": garbage} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := store.Open(path); err == nil || !strings.Contains(err.Error(), "mv "+path) {
			t.Errorf("%s: got %v, want an error with a command", name, err)
		}
		if now, _ := os.ReadFile(path); !bytes.Equal(now, content) {
			t.Errorf("%s: the file was changed", name)
		}
	}
}
