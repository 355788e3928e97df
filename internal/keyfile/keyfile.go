// Package keyfile encrypts data with a key in a separate file, so that a copy of the data
// alone reveals nothing.
package keyfile

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"lattice/internal/atomicfile"
	"lattice/internal/salvage"
)

const keyBytes = 32

// A Key encrypts data with AES-256-GCM, and is safe for concurrent use.
type Key struct {
	raw  []byte
	aead cipher.AEAD
	mac  []byte // key for Digest
}

// Open reads the key in the file at path, first creating a key if the file doesn't exist.
func Open(path string) (*Key, error) {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		key := make([]byte, keyBytes)
		rand.Read(key)
		if err := atomicfile.WriteFile(path, key); err != nil {
			return nil, err
		}
	}
	return Read(path)
}

// Read is like Open, but the key must exist. The error is fs.ErrNotExist for a missing key, and atomicfile.ErrDamaged
// for a damaged key.
func Read(path string) (*Key, error) {
	key, err := os.ReadFile(path)
	if err == nil && len(key) != keyBytes {
		err = fmt.Errorf("key %s is %w: it has %d bytes instead of %d; "+
			"restore it from a backup, or run %s and set everything that it encrypts again",
			path, atomicfile.ErrDamaged, len(key), keyBytes, salvage.MoveCommand(path))
	}
	if err != nil {
		return nil, err
	}
	return New(key)
}

// Generate returns a new key that is in no file.
func Generate() (*Key, error) {
	key := make([]byte, keyBytes)
	rand.Read(key)
	return New(key)
}

// New returns the key whose Bytes are key.
func New(key []byte) (*Key, error) {
	if len(key) != keyBytes {
		return nil, fmt.Errorf("a key has %d bytes, not %d", keyBytes, len(key))
	}

	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}

	k := &Key{raw: key}
	if k.aead, err = cipher.NewGCMWithRandomNonce(block); err != nil {
		return nil, err
	}

	k.mac, err = hkdf.Key(sha256.New, key, nil, "digest", keyBytes)
	return k, err
}

// Bytes returns the key as stored in the file. The result is secret, and must not be modified.
func (k *Key) Bytes() []byte { return k.raw }

// Encrypt encrypts data. Decrypt needs the same name, so that nobody can exchange two
// encrypted values.
func (k *Key) Encrypt(data []byte, name string) []byte {
	return k.aead.Seal(nil, nil, data, []byte(name))
}

// Decrypt reverses Encrypt, and fails if the key or the name differs or the data was changed.
func (k *Key) Decrypt(encrypted []byte, name string) ([]byte, error) {
	data, err := k.aead.Open(nil, nil, encrypted, []byte(name))
	if err != nil {
		return nil, fmt.Errorf("%s can't be decrypted: it belongs to another key, or is damaged", name)
	}
	return data, nil
}

// Digest returns 32 hexadecimal digits that are the same for the same data and name. Without the key, the digest is no
// help in guessing the data.
func (k *Key) Digest(data []byte, name string) string {
	h := hmac.New(sha256.New, k.mac)
	fmt.Fprintf(h, "%d %s", len(name), name)
	h.Write(data)
	return hex.EncodeToString(h.Sum(nil)[:16])
}
