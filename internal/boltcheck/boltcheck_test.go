package boltcheck_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"lattice/internal/boltcheck"
)

// write adds buckets with many pages to the database at path.
func write(path string, options bbolt.Options) error {
	options.NoSync = true
	options.Timeout = time.Second
	db, err := bbolt.Open(path, 0o600, &options)
	if err != nil {
		return err
	}

	return errors.Join(db.Update(func(tx *bbolt.Tx) error {
		for i := range 300 {
			b, err := tx.CreateBucketIfNotExists(fmt.Append(nil, "bucket", i%3))
			if err == nil && i%10 == 0 {
				b, err = b.CreateBucketIfNotExists(fmt.Append(nil, "inner", i))
			}
			if err == nil {
				err = b.Put(fmt.Append(nil, "key", i), make([]byte, i))
			}
			if err != nil {
				return err
			}
		}

		return nil
	}), db.Close())
}

// Whichever page is lost, the file is either reported as damaged or can be used.
func TestDamageIsFoundOrHarmless(t *testing.T) {
	page := os.Getpagesize()
	for _, options := range []bbolt.Options{{}, {NoFreelistSync: true}} { // as in the store, and in containerd
		path := filepath.Join(t.TempDir(), "db")
		if err := errors.Join(write(path, options), write(path, options), boltcheck.File(path, time.Second)); err != nil {
			t.Fatal(err)
		}

		whole, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}

		found := 0
		random := rand.NewChaCha8([32]byte{})
		for at := 0; at < len(whole); at += page {
			zeroed := bytes.Clone(whole)
			garbage := bytes.Clone(whole)
			torn := bytes.Clone(whole)
			clear(zeroed[at : at+page])
			random.Read(garbage[at : at+page])
			random.Read(torn[at+16 : at+page]) // its header stays

			for _, content := range [][]byte{whole[:at], zeroed, garbage, torn} {
				if err := os.WriteFile(path, content, 0o600); err != nil {
					t.Fatal(err)
				}
				err := boltcheck.File(path, time.Second)
				if errors.Is(err, boltcheck.ErrDamaged) {
					found++
				} else if err = errors.Join(err, write(path, options)); err != nil {
					t.Errorf("with damage at %d: %v", at, err)
				}
			}
		}
		if found == 0 {
			t.Error("no damage was found")
		}
	}
}

func TestMissingOrOpenIsNotDamaged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	if err := boltcheck.File(path, time.Millisecond); err != nil {
		t.Errorf("missing: got %v", err)
	}

	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	if err := boltcheck.File(path, time.Millisecond); !errors.Is(err, bbolterrors.ErrTimeout) || errors.Is(err, boltcheck.ErrDamaged) {
		t.Errorf("open: got %v, want a timeout", err)
	}
}

func TestChildProcessesDontKeepTheLock(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	if err := write(path, bbolt.Options{}); err != nil {
		t.Fatal(err)
	}

	var forking sync.WaitGroup
	defer forking.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 4 {
		forking.Go(func() {
			for ctx.Err() == nil {
				_ = exec.Command("true").Run() // only the fork matters
			}
		})
	}

	for range 300 {
		if err := boltcheck.File(path, time.Second); err != nil {
			t.Fatal(err)
		}
		db, err := bbolt.Open(path, 0, &bbolt.Options{Timeout: time.Nanosecond})
		if err != nil {
			t.Fatal(err)
		}
		db.Close()
	}
}
