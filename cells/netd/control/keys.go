package control

import (
	"context"
	"crypto/ecdh"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
)

const (
	maxKeyAge        = 30 * 24 * time.Hour
	keyCheckInterval = time.Hour
)

// Keys are the WireGuard keys of a machine. A new key is announced first, and used once the brain has distributed it,
// so that all machines switch at the same moment and connections survive. The methods are safe for concurrent use.
type Keys struct {
	file string // of the key in use; the next key is in file.next

	mu      sync.Mutex       // guards what follows
	current *ecdh.PrivateKey // nil until the first use
	next    *ecdh.PrivateKey // nil: there is none
}

// NewKeys returns the keys in the file, which is created on the first use.
func NewKeys(file string) *Keys { return &Keys{file: file} }

func (k *Keys) nextFile() string { return k.file + ".next" }

// Announced returns the public key that other machines should use, in base64.
func (k *Keys) Announced() (string, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.load(); err != nil {
		return "", err
	}
	if k.next != nil {
		return publicText(k.next), nil
	}
	return publicText(k.current), nil
}

// InUse returns the private key to use, in base64. known is the public key by which the other machines know this
// machine.
func (k *Keys) InUse(known string) (string, error) {
	k.mu.Lock()
	defer k.mu.Unlock()

	if err := k.load(); err != nil {
		return "", err
	}

	if k.next != nil && publicText(k.next) == known {
		if err := os.Rename(k.nextFile(), k.file); err != nil {
			return "", err
		}
		k.current = k.next
		k.next = nil
	}
	return base64.StdEncoding.EncodeToString(k.current.Bytes()), nil
}

// renew creates the next key if the current one is older than age.
func (k *Keys) renew(age time.Duration) error {
	k.mu.Lock()
	defer k.mu.Unlock()

	if err := k.load(); err != nil || k.next != nil {
		return err
	}

	info, err := os.Stat(k.file)
	if err != nil || time.Since(info.ModTime()) < age {
		return err
	}

	k.next, err = createKey(k.nextFile())
	return err
}

// load reads the keys. A missing or damaged key is created: the other cells learn the new key from the brain.
func (k *Keys) load() (err error) {
	if k.current != nil {
		return nil
	}
	if k.next, err = readKey(k.nextFile()); err != nil {
		return err
	}

	current, err := readKey(k.file)
	if current == nil && err == nil {
		current, err = createKey(k.file)
	}
	k.current = current
	return err
}

// readKey returns nil if there is no valid key.
func readKey(file string) (*ecdh.PrivateKey, error) {
	data, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	key, err := ecdh.X25519().NewPrivateKey(data)
	if err != nil {
		return nil, nil
	}
	return key, nil
}

func createKey(file string) (*ecdh.PrivateKey, error) {
	key, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	if err := atomicfile.WriteFile(file, key.Bytes()); err != nil {
		return nil, fmt.Errorf("save a key of the private network: %w", err)
	}
	return key, nil
}

func publicText(key *ecdh.PrivateKey) string {
	return base64.StdEncoding.EncodeToString(key.PublicKey().Bytes())
}

// Run renews the key regularly, until ctx is done.
func (k *Keys) Run(ctx context.Context, log *slog.Logger) error {
	for {
		if err := k.renew(maxKeyAge); err != nil {
			log.Warn("can't renew the key of the private network", "err", err)
		}
		if !backoff.Sleep(ctx, keyCheckInterval) {
			return nil
		}
	}
}
