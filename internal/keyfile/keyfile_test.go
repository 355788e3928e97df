package keyfile_test

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/internal/keyfile"
)

func open(t *testing.T, path string) *keyfile.Key {
	t.Helper()
	k, err := keyfile.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func TestEncrypt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	first := open(t, path)
	data := []byte("correct horse")
	encrypted := first.Encrypt(data, "db")
	again, other := open(t, path), open(t, path+"2")
	if got, err := again.Decrypt(encrypted, "db"); err != nil || !bytes.Equal(got, data) {
		t.Errorf("got %q, %v", got, err)
	}
	if bytes.Contains(encrypted, data) || bytes.Equal(encrypted, first.Encrypt(data, "db")) {
		t.Error("it isn't encrypted, or the same each time")
	}

	changed := bytes.Clone(encrypted)
	changed[len(changed)/2]++
	for name, try := range map[string]func() ([]byte, error){
		"another key":  func() ([]byte, error) { return other.Decrypt(encrypted, "db") },
		"another name": func() ([]byte, error) { return first.Decrypt(encrypted, "web") },
		"changed":      func() ([]byte, error) { return first.Decrypt(changed, "db") },
		"too short":    func() ([]byte, error) { return first.Decrypt(encrypted[:5], "db") },
		"empty":        func() ([]byte, error) { return first.Decrypt(nil, "db") },
	} {
		if got, err := try(); err == nil {
			t.Errorf("%s: got %q", name, got)
		}
	}

	digest := first.Digest(data, "db")
	if digest != again.Digest(data, "db") || digest == other.Digest(data, "db") ||
		digest == first.Digest(data, "web") || digest == first.Digest(data[1:], "db") {
		t.Error("the digest doesn't tell apart what it should, or changes")
	}
}

func TestDamagedKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte("short"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := keyfile.Open(path); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("got %v", err)
	}
}

// Registry passwords were stored like this before there was this package.
func TestReadsExplicitNonces(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	k := open(t, path)
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	block, err := aes.NewCipher(raw)
	if err != nil {
		t.Fatal(err)
	}

	gcm, err := cipher.NewGCM(block)
	if err != nil {
		t.Fatal(err)
	}

	nonce := bytes.Repeat([]byte{7}, gcm.NonceSize())
	if got, err := k.Decrypt(gcm.Seal(nonce, nonce, []byte("s3cret"), []byte("registry.lan")), "registry.lan"); err != nil ||
		string(got) != "s3cret" {
		t.Errorf("got %q, %v", got, err)
	}
}
