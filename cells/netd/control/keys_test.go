package control

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestDamagedTunnelKeyIsReplaced(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tunnel-key")
	if err := os.WriteFile(file, []byte("short"), 0o600); err != nil {
		t.Fatal(err)
	}

	first, err := NewKeys(file).InUse("")
	if err != nil {
		t.Fatal(err)
	}
	if second, err := NewKeys(file).InUse(""); err != nil || second != first {
		t.Errorf("the new key wasn't kept: %v", err)
	}
}

// A cell uses a new key when the others know it, also after a restart.
func TestTunnelKeyIsRenewed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tunnel-key")
	k := NewKeys(file)
	public, err := k.Announced()
	if err != nil {
		t.Fatal(err)
	}

	private, err := k.InUse(public)
	if err != nil {
		t.Fatal(err)
	}
	if err := k.renew(time.Hour); err != nil {
		t.Fatal(err)
	}
	if now, err := k.Announced(); err != nil || now != public {
		t.Errorf("a new key was replaced: %v", err)
	}

	for _, age := range []time.Duration{0, 0} { // the second finds that there is one
		if err := k.renew(age); err != nil {
			t.Fatal(err)
		}
	}

	next, err := k.Announced()
	if err != nil || next == public {
		t.Fatalf("the old key was not replaced: %v", err)
	}

	k = NewKeys(file)
	if again, err := k.Announced(); err != nil || again != next {
		t.Errorf("a restart changed the next key: %v", err)
	}
	if now, err := k.InUse(public); err != nil || now != private {
		t.Errorf("the new key is used before others know it: %v", err)
	}

	changed, err := k.InUse(next)
	if err != nil || changed == private {
		t.Errorf("the new key isn't used: %v", err)
	}

	k = NewKeys(file)
	if again, err := k.InUse(""); err != nil || again != changed {
		t.Errorf("a restart brought back the old key: %v", err)
	}
}
