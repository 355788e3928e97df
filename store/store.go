// Package store persists the brain's state in one bbolt file: apps with their
// revisions, placements, drains and other requests for cells, tasks, schedules,
// the locations of volumes, encrypted secrets, log drains, features, and settings
// of projects. When Commit returns without an error, the change is on disk. Every
// record is encrypted with the key in KeyFile, beside the store. The
// package caches nothing and is safe for concurrent use.
//
// Begin with Store.
package store

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/boltcheck"
	"lattice/internal/keyfile"
)

// Schema is the version of the layout this package reads and writes.
const Schema = "2"

// lockWait is how long Open waits if another process has the file open.
const lockWait = 5 * time.Second

var (
	bucketMeta       = []byte("meta")       // schema, key, id and network, the only values that aren't encrypted
	bucketApps       = []byte("apps")       // App.Name → JSON of App
	bucketPlacements = []byte("placements") // Placement.ID → JSON of Placement
	bucketRevisions  = []byte("revisions")  // revisionKey → JSON of Revision
	bucketOrders     = []byte("orders")     // CellDrain.Cell → JSON of CellDrain
	bucketTasks      = []byte("tasks")      // Task.Name → JSON of Task
	bucketSchedules  = []byte("schedules")  // Schedule.Name → JSON of Schedule
	bucketVolumes    = []byte("volumes")    // StoredVolume.ID → JSON of StoredVolume
	bucketFeatures   = []byte("features")   // Feature.Name → JSON of Feature; only changed ones
	bucketProjects   = []byte("projects")   // Project.Name → JSON of Project; only changed ones
	bucketSecrets    = []byte("secrets")    // StoredSecret.Key → JSON of StoredSecret
	bucketLogDrains  = []byte("log-drains") // StoredLogDrain.Name → JSON of StoredLogDrain
	bucketRecords    = []byte("records")    // see Records

	keySchema  = []byte("schema")
	keyCheck   = []byte("key") // a digest that shows whether a key is the store's
	keyID      = []byte("id")
	keyNetwork = []byte("network") // JSON of ClusterNetwork
)

// A Store is an open database. It must be closed with Close.
type Store struct {
	db  *bbolt.DB
	key *keyfile.Key
	id  string
}

// Open opens the file at path, and creates it and its key if necessary. It encrypts a store of
// version 0.1.0. It fails if another process has the file open, if a newer or even older version wrote it, if
// it is damaged, or if its key is missing.
func Open(path string) (*Store, error) {
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("create the store's directory: %w", err)
	}
	if err := discardUnfinished(path); err != nil {
		return nil, fmt.Errorf("open store %s: %w", path, err)
	}
	db, err := openFile(path, false)
	if err != nil {
		return nil, err
	}
	s := &Store{db: db}
	if err := errors.Join(s.prepare(), atomicfile.SyncDir(filepath.Dir(path))); err != nil {
		s.db.Close()
		return nil, fmt.Errorf("open store %s: %w", path, err)
	}
	return s, nil
}

func openFile(path string, readOnly bool) (*bbolt.DB, error) {
	var db *bbolt.DB
	err := boltcheck.File(path, lockWait)
	if errors.Is(err, boltcheck.ErrDamaged) {
		return nil, fmt.Errorf("the store %w: %s", err, recoveryAdvice(path))
	}
	if err == nil {
		db, err = bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockWait, FreelistType: bbolt.FreelistMapType, ReadOnly: readOnly})
	}
	if errors.Is(err, bbolterrors.ErrTimeout) {
		return nil, fmt.Errorf("open store %s: another process has it open: is a brain already running?", path)
	}
	if err != nil {
		return nil, fmt.Errorf("open store %s: %w", path, err)
	}
	return db, nil
}

// prepare checks the schema and the key, and creates what is missing.
func (s *Store) prepare() (err error) {
	schema := s.meta(keySchema)
	if schema != "" && schema != Schema && schema != plainSchema {
		return fmt.Errorf("it has schema %s, but this version of lattice uses %s: start the version that wrote it", schema, Schema)
	}
	if schema == plainSchema && s.meta(keyNetwork) == "" {
		return errors.New("a build before 0.1.0 wrote it: start version 0.1.0 once, and then upgrade")
	}
	if s.key, err = openKey(s.db.Path(), s.meta(keyCheck)); err != nil {
		return err
	}
	if schema == plainSchema {
		if err := s.encryptAll(); err != nil {
			return fmt.Errorf("encrypt it, which needs free space for a copy: %w", err)
		}
	}
	s.id = cmp.Or(s.meta(keyID), app.NewGUID())
	return s.db.Update(func(tx *bbolt.Tx) error {
		for _, name := range [][]byte{
			bucketMeta, bucketApps, bucketPlacements, bucketRevisions, bucketOrders, bucketTasks, bucketSchedules, bucketVolumes,
			bucketFeatures, bucketProjects, bucketSecrets, bucketLogDrains, bucketRecords,
		} {
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return err
			}
		}
		return errors.Join(s.markEncrypted(tx), tx.Bucket(bucketMeta).Put(keyID, []byte(s.id)))
	})
}

// meta returns a value of the bucket meta, or "" if there is none.
func (s *Store) meta(key []byte) (value string) {
	_ = s.db.View(func(tx *bbolt.Tx) error { // fails only if the store is closed
		if b := tx.Bucket(bucketMeta); b != nil {
			value = string(b.Get(key))
		}
		return nil
	})
	return value
}

// Key returns the key that encrypts the store, for secrets that stay encrypted in memory, too.
func (s *Store) Key() *keyfile.Key { return s.key }

// Close closes the file.
func (s *Store) Close() error { return s.db.Close() }

// ID returns the random ID of the store. Cells use it to check whether the
// brain is the one that assigned their instances.
func (s *Store) ID() string { return s.id }

// Load returns the whole content of the store. Records that can't be read are left out and listed
// in Damaged; an app is then as in its newest revision. Lists are sorted: apps, tasks
// schedules and log drains by name, placements and volumes by ID, revisions by app
// and number, orders by cell, secrets by name and version. The caller owns them.
func (s *Store) Load() (app.StoreState, error) {
	var st app.StoreState
	err := s.db.View(func(tx *bbolt.Tx) error {
		st.Damaged = slices.Concat(each(s, tx, bucketApps, &st.Apps), each(s, tx, bucketPlacements, &st.Placements),
			each(s, tx, bucketRevisions, &st.Revisions), each(s, tx, bucketOrders, &st.Drains),
			each(s, tx, bucketTasks, &st.Tasks), each(s, tx, bucketSchedules, &st.Schedules),
			each(s, tx, bucketVolumes, &st.Volumes), each(s, tx, bucketFeatures, &st.Features),
			each(s, tx, bucketProjects, &st.Projects), each(s, tx, bucketSecrets, &st.Secrets),
			each(s, tx, bucketLogDrains, &st.LogDrains))
		return loadNetwork(tx, &st.Network)
	})
	if err != nil {
		return app.StoreState{}, fmt.Errorf("read store: %w", err)
	}
	for i := range st.Damaged {
		d := &st.Damaged[i]
		d.Problem = fmt.Sprintf("the record of %s in %s can't be read: %s", d.Key, d.Kind, salvageRecord(&st, d))
	}
	return st, nil
}

func loadNetwork(tx *bbolt.Tx, to *app.ClusterNetwork) error {
	data := tx.Bucket(bucketMeta).Get(keyNetwork)
	if data == nil {
		return nil
	}
	if err := json.Unmarshal(data, to); err != nil {
		return fmt.Errorf("the record of the private network is damaged: %s", recoveryAdvice(tx.DB().Path()))
	}
	return nil
}

func putNetwork(tx *bbolt.Tx, n *app.ClusterNetwork) error {
	if n == nil {
		return nil
	}
	data, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return tx.Bucket(bucketMeta).Put(keyNetwork, data)
}

// each reads the records of a bucket, and returns those that can't be read.
func each[T any](s *Store, tx *bbolt.Tx, bucket []byte, to *[]T) (damaged []app.DamagedRecord) {
	c := tx.Bucket(bucket).Cursor()
	for k, v := c.First(); k != nil; k, v = c.Next() {
		var one T
		if json.Unmarshal(s.decrypt(bucket, k, v), &one) != nil {
			damaged = append(damaged, app.DamagedRecord{Kind: string(bucket), Key: string(k)})
			continue
		}
		*to = append(*to, one)
	}
	return damaged
}

// Commit applies all of c or nothing, and returns when it is on disk. It
// returns app.ErrFull if the disk is full.
func (s *Store) Commit(c app.StoreChange) error {
	err := s.db.Update(func(tx *bbolt.Tx) error {
		return errors.Join(
			putAll(s, tx, bucketApps, c.PutApps, func(a app.App) string { return a.Name }),
			deleteApps(tx, c.DeleteApps),
			putAll(s, tx, bucketPlacements, c.PutPlacements, func(p app.Placement) string { return p.ID }),
			deleteAll(tx, bucketPlacements, c.DeletePlacements),
			putAll(s, tx, bucketRevisions, c.PutRevisions, func(r app.Revision) string { return revisionKey(r.App.Name, r.App.Revision) }),
			deleteRevisions(tx, c.DeleteRevisions),
			putAll(s, tx, bucketOrders, c.PutDrains, func(o app.CellDrain) string { return o.Cell }),
			deleteAll(tx, bucketOrders, c.DeleteDrains),
			putAll(s, tx, bucketTasks, c.PutTasks, func(t app.Task) string { return t.Name }),
			deleteAll(tx, bucketTasks, c.DeleteTasks),
			putAll(s, tx, bucketSchedules, c.PutSchedules, func(s app.Schedule) string { return s.Name }),
			deleteAll(tx, bucketSchedules, c.DeleteSchedules),
			putAll(s, tx, bucketVolumes, c.PutVolumes, func(v app.StoredVolume) string { return v.ID }),
			deleteAll(tx, bucketVolumes, c.DeleteVolumes),
			putAll(s, tx, bucketFeatures, c.PutFeatures, func(f app.Feature) string { return f.Name }),
			putAll(s, tx, bucketProjects, c.PutProjects, func(p app.Project) string { return p.Name }),
			putAll(s, tx, bucketSecrets, c.PutSecrets, app.StoredSecret.Key),
			deleteAll(tx, bucketSecrets, c.DeleteSecrets),
			putAll(s, tx, bucketLogDrains, c.PutLogDrains, func(d app.StoredLogDrain) string { return d.Name }),
			deleteAll(tx, bucketLogDrains, c.DeleteLogDrains),
			putNetwork(tx, c.PutNetwork),
		)
	})
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w, nothing was changed: free some space there and try again: %w", app.ErrDiskFull, err)
	}
	if err != nil {
		return fmt.Errorf("write store: %w", err)
	}
	return nil
}

// revisionKey returns a key that sorts by app and then by number. Names contain
// no slash.
func revisionKey(name string, number uint64) string { return fmt.Sprintf("%s/%020d", name, number) }

func putAll[T any](s *Store, tx *bbolt.Tx, bucket []byte, all []T, key func(T) string) error {
	for _, v := range all {
		data, err := json.Marshal(v)
		if err != nil {
			return err
		}
		if err := s.put(tx, bucket, []byte(key(v)), data); err != nil {
			return err
		}
	}
	return nil
}

func deleteAll(tx *bbolt.Tx, bucket []byte, keys []string) error {
	for _, k := range keys {
		if err := tx.Bucket(bucket).Delete([]byte(k)); err != nil {
			return err
		}
	}
	return nil
}

func deleteRevisions(tx *bbolt.Tx, keys []app.RevisionKey) error {
	for _, k := range keys {
		if err := tx.Bucket(bucketRevisions).Delete([]byte(revisionKey(k.App, k.Number))); err != nil {
			return err
		}
	}
	return nil
}

// deleteApps deletes apps and all their revisions.
func deleteApps(tx *bbolt.Tx, names []string) error {
	for _, name := range names {
		prefix := []byte(name + "/")
		c := tx.Bucket(bucketRevisions).Cursor()
		for k, _ := c.Seek(prefix); bytes.HasPrefix(k, prefix); k, _ = c.Seek(prefix) {
			if err := c.Delete(); err != nil {
				return err
			}
		}
	}
	return deleteAll(tx, bucketApps, names)
}

// Check reads the whole store and returns all inconsistencies: damaged pages,
// keys that don't match their values, and references to missing revisions.
func (s *Store) Check() error {
	var errs []error
	err := s.db.View(func(tx *bbolt.Tx) error {
		for err := range tx.Check() {
			errs = append(errs, err)
		}
		var st app.StoreState
		for _, d := range slices.Concat(each(s, tx, bucketApps, &st.Apps),
			each(s, tx, bucketPlacements, &st.Placements), each(s, tx, bucketRevisions, &st.Revisions)) {
			errs = append(errs, fmt.Errorf("%s %q can't be read", d.Kind, d.Key))
		}
		for _, a := range st.Apps {
			if tx.Bucket(bucketApps).Get([]byte(a.Name)) == nil {
				errs = append(errs, fmt.Errorf("app %q is stored under another name", a.Name))
			}
			if tx.Bucket(bucketRevisions).Get([]byte(revisionKey(a.Name, a.Revision))) == nil {
				errs = append(errs, fmt.Errorf("revision %d of app %q is missing", a.Revision, a.Name))
			}
		}
		for _, r := range st.Revisions {
			if tx.Bucket(bucketApps).Get([]byte(r.App.Name)) == nil {
				errs = append(errs, fmt.Errorf("revision %d belongs to app %q, which doesn't exist", r.App.Revision, r.App.Name))
			}
		}
		for _, p := range st.Placements {
			if tx.Bucket(bucketPlacements).Get([]byte(p.ID)) == nil {
				errs = append(errs, fmt.Errorf("placement %q is stored under another ID", p.ID))
			}
			if tx.Bucket(bucketApps).Get([]byte(p.App)) != nil && tx.Bucket(bucketRevisions).Get([]byte(revisionKey(p.App, p.Revision))) == nil {
				errs = append(errs, fmt.Errorf("%s/%d is placed with revision %d, which is missing", p.App, p.Index, p.Revision))
			}
		}
		return nil
	})
	return errors.Join(append(errs, err)...)
}

// Records returns all small values that were put with PutRecord, by key. They belong to the parts of
// the brain that translate other APIs, and are separate from the rest. A damaged value is nil.
func (s *Store) Records() (map[string][]byte, error) {
	all := map[string][]byte{}
	err := s.db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket(bucketRecords).ForEach(func(k, v []byte) error {
			all[string(k)] = s.decrypt(bucketRecords, k, v)
			return nil
		})
	})
	return all, err
}

// PutRecord stores a value, and returns when it is on disk.
func (s *Store) PutRecord(key string, value []byte) error {
	return s.db.Update(func(tx *bbolt.Tx) error { return s.put(tx, bucketRecords, []byte(key), value) })
}

// DeleteRecord deletes a value, if there is one.
func (s *Store) DeleteRecord(key string) error {
	return s.db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucketRecords).Delete([]byte(key)) })
}
