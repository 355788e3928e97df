package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/boltcheck"
	"lattice/internal/keyfile"
	"lattice/internal/table"
)

// FileName is the name of a brain's File.
const FileName = "brain.db"

// lockWait is how long Open waits if another process has the file open.
const lockWait = 5 * time.Second

// The bucket meta has SchemaKey and keyCheck, and isn't encrypted. Each other bucket has the rows of one kind.
var (
	bucketMeta = []byte("meta")
	keyCheck   = []byte("key") // a digest that shows whether a key is the store's
)

// A File is the Backend of a single brain: a bbolt file, with the key in KeyFile in the same directory.
type File struct {
	db  *bbolt.DB
	key *keyfile.Key

	migration Migration // which OpenFile has begun, if any
}

// Open returns the store in the File at path; see OpenFile and New.
func Open(path string) (*Store, error) {
	f, err := OpenFile(path)
	if err != nil {
		return nil, err
	}

	s, err := New(f, f.key, filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	s.migration = cmp.Or(f.migration, s.migration)
	return s, nil
}

// OpenFile opens the file at path, creating the file and the key if necessary. OpenFile fails if the file is open in
// another process, is from a newer version or is damaged, or if the key is missing.
func OpenFile(path string) (*File, error) {
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("create the store's directory: %w", err)
	}
	if err := discardUnfinished(path); err != nil {
		return nil, fmt.Errorf("open store %s: %w", path, err)
	}

	db, err := openBolt(path, false)
	if err != nil {
		return nil, err
	}

	f := &File{db: db}
	if err := errors.Join(f.prepare(), atomicfile.SyncDir(filepath.Dir(path))); err != nil {
		f.db.Close()
		return nil, fmt.Errorf("open store %s: %w", path, err)
	}
	return f, nil
}

func openBolt(path string, readOnly bool) (*bbolt.DB, error) {
	db, err := checkAndOpen(path, readOnly)
	if errors.Is(err, boltcheck.ErrDamaged) {
		return nil, fmt.Errorf("the store %w: %s", err, recoveryAdvice(path))
	}
	if errors.Is(err, bbolterrors.ErrTimeout) {
		return nil, fmt.Errorf("open store %s: another process has it open: is a brain already running?", path)
	}
	if err != nil {
		return nil, fmt.Errorf("open store %s: %w", path, err)
	}
	return db, nil
}

func checkAndOpen(path string, readOnly bool) (*bbolt.DB, error) {
	if err := boltcheck.File(path, lockWait); err != nil {
		return nil, err
	}
	return bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockWait, FreelistType: bbolt.FreelistMapType, ReadOnly: readOnly})
}

// prepare checks the schema and the key, and records the key in a new file.
func (f *File) prepare() error {
	schema, err := f.schema()
	if err != nil {
		return err
	}
	if schema == plainSchema {
		if err := f.replacePlain(); err != nil {
			return err
		}
	}

	check := f.meta(keyCheck)
	if f.key, err = openKey(f.db.Path(), check); err != nil || check != "" {
		return err
	}
	return f.db.Update(f.markEncrypted)
}

func (f *File) schema() (int, error) {
	marker, err := f.Load(SchemaKey)
	if err != nil {
		return 0, err
	}
	return SchemaOf(marker)
}

// meta returns a value of the bucket meta, or "" if there is none.
func (f *File) meta(key []byte) (value string) {
	_ = f.db.View(func(tx *bbolt.Tx) error { // fails only if the file is closed
		if b := tx.Bucket(bucketMeta); b != nil {
			value = string(b.Get(key))
		}
		return nil
	})
	return value
}

// Key returns the key for New.
func (f *File) Key() *keyfile.Key { return f.key }

// Load implements Backend.
func (f *File) Load(prefix string) (map[string][]byte, error) {
	all := map[string][]byte{}
	kind, begin, _ := strings.Cut(prefix, "/")
	err := f.db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			if kind != "" && kind != string(name) {
				return nil
			}
			c := b.Cursor()
			for k, v := c.Seek([]byte(begin)); k != nil && bytes.HasPrefix(k, []byte(begin)); k, v = c.Next() {
				all[string(name)+"/"+string(k)] = append([]byte{}, v...)
			}
			return nil
		})
	})

	// The digest of the key belongs to this file, and not to the store, which can move to another backend or get another key.
	delete(all, string(bucketMeta)+"/"+string(keyCheck))
	return all, err
}

// Commit implements Backend.
func (f *File) Commit(b table.Batch) error {
	err := f.db.Update(func(tx *bbolt.Tx) error {
		for _, key := range slices.Sorted(maps.Keys(b)) { // bbolt inserts in order much faster
			kind, name, _ := strings.Cut(key, "/")
			bucket, err := tx.CreateBucketIfNotExists([]byte(kind))
			switch {
			case err != nil:
			case b[key] == nil:
				err = bucket.Delete([]byte(name))
			default:
				err = bucket.Put([]byte(name), b[key])
			}
			if err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}

		return nil
	})
	return noteFullDisk(err)
}

// noteFullDisk returns err, as an app.ErrDiskFull if that is its cause.
func noteFullDisk(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w, nothing was changed: free some space there and try again: %w", app.ErrDiskFull, err)
	}
	return err
}

// Confirm implements Backend. Nobody else can have the file open.
func (f *File) Confirm(context.Context) error { return nil }

// Lost implements Backend, and returns nil.
func (f *File) Lost() <-chan struct{} { return nil }

// Close closes the file.
func (f *File) Close() error { return f.db.Close() }

// check returns an error for each damaged page.
func (f *File) check() error {
	var errs []error
	err := f.db.View(func(tx *bbolt.Tx) error {
		for err := range tx.Check() {
			errs = append(errs, err)
		}
		return nil
	})
	return errors.Join(append(errs, err)...)
}
