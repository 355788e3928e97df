package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/redact"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/internal/atomicfile"
	"lattice/internal/keyfile"
	"lattice/internal/salvage"
)

// A record is the checkpoint of an instance: what the agent saves to disk so
// that it can continue after a restart, even without the brain.
type record struct {
	Store        string            `json:"store"` // ID of the store that assigned the instance
	Assignment   wire.Assignment   `json:"assignment"`
	GUID         string            `json:"guid,omitempty"` // of the container; empty: there is none
	Attachment   cells.Attachment  `json:"lease,omitzero"`
	Domain       string            `json:"domain,omitempty"` // of the cluster when the container started; empty: the cell didn't know it
	StopSignal   string            `json:"stop_signal,omitempty"`
	HealthyAt    time.Time         `json:"healthy_at,omitzero"` // since when the container has been healthy
	Unready      bool              `json:"unready,omitempty"`   // healthy, but not ready
	crashCounter                   // crashes so far
	Paused       bool              `json:"paused,omitempty"` // by WhilePaused
	Frozen       string            `json:"frozen,omitempty"` // the GUID of a container that is frozen for want of a lease
	Run          app.AttemptStatus `json:"run,omitzero"`     // for tasks; StartedAt is saved before the container starts
	Reason       string            `json:"reason,omitempty"`
	Cause        app.Cause         `json:"cause,omitempty"`
	RetryAt      time.Time         `json:"retry_at,omitzero"`
	Ended        *app.Instance     `json:"ended,omitempty"` // as it is reported, if the process has ended and isn't started again

	Began bool `json:"began,omitempty"` // it has got past Assignment.Update, so changes to its volumes may be its own

	// For a running Compose service, see app.Instance.
	Health      app.HealthStatus `json:"health,omitempty"`
	HookFailure string           `json:"hook_failure,omitempty"`

	Sleep sleepRecord `json:"sleep,omitzero"`

	keptState

	// Encrypted is set only on the disk, for a record with secrets: it is the whole record, and the
	// other fields are redacted.
	Encrypted []byte `json:"encrypted,omitempty"`
}

// recordStore keeps one file per record, named after the placement ID.
type recordStore struct {
	dir string
	key *keyfile.Key // nil: load returns records without their secrets
}

func (r recordStore) path(id string) string { return filepath.Join(r.dir, id+".json") }

// save writes the record, and returns when it is on the disk: after a power cut, the cell starts its instances again
// without the brain, and never starts a task twice.
func (r recordStore) save(rec record) error {
	data, err := json.Marshal(rec)
	if err == nil && len(redact.SecretsIn(rec)) > 0 {
		redacted := redact.ForViewer(rec)
		redacted.Encrypted = r.key.Encrypt(data, rec.Assignment.ID)
		data, err = json.Marshal(redacted)
	}
	if err != nil {
		return err
	}
	if err := atomicfile.WriteFile(r.path(rec.Assignment.ID), data); err != nil {
		return fmt.Errorf("save instance: %w", err)
	}
	return nil
}

// DeleteAppRecords deletes the records in dir of all app instances. Records of
// tasks are kept, so that no later process starts a task a second time, and so are
// those of kept containers.
func DeleteAppRecords(dir string) error {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	r := recordStore{dir: dir}
	recs, err := r.load()
	if _, ok := errors.AsType[damagedRecord](err); ok { // they stay, because they may belong to tasks
		err = nil
	}
	errs := []error{err}
	for _, rec := range recs {
		if rec.Assignment.Task == nil && !rec.Container.IsKept() {
			errs = append(errs, r.remove(rec.Assignment.ID))
		}
	}
	return errors.Join(errs...)
}

func (r recordStore) remove(id string) error {
	err := os.Remove(r.path(id))
	if err == nil {
		err = atomicfile.SyncDir(r.dir)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete instance record: %w", err)
	}
	return nil
}

// A damagedRecord is the error of a record that can't be read.
type damagedRecord struct {
	id string // of the placement
	error
}

// load returns all records. Unreadable files are reported in the error and stay
// where they are.
func (r recordStore) load() ([]record, error) {
	if err := atomicfile.MkdirAll(r.dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the agent's directory: %w", err)
	}
	files, err := os.ReadDir(r.dir)
	if err != nil {
		return nil, fmt.Errorf("read instances: %w", err)
	}
	var recs []record
	var errs []error // each a damagedRecord
	for _, f := range files {
		if !strings.HasSuffix(f.Name(), ".json") {
			continue // incomplete, from a process that was killed
		}
		rec, err := r.read(f.Name())
		if err != nil {
			id := strings.TrimSuffix(f.Name(), ".json")
			errs = append(errs, damagedRecord{id, fmt.Errorf("the record of an instance, %s, can't be read: %w; "+
				"if no app is missing, run %s and restart Lattice", r.path(id), err, salvage.MoveCommand(r.path(id)))})
			continue
		}
		recs = append(recs, rec)
	}
	return recs, errors.Join(errs...)
}

// read returns the record in a file of r.dir.
func (r recordStore) read(name string) (rec record, err error) {
	data, err := os.ReadFile(filepath.Join(r.dir, name))
	if err == nil {
		err = json.Unmarshal(data, &rec)
	}
	switch {
	case err != nil || r.key == nil:
		return rec, err
	case rec.Encrypted == nil && len(redact.SecretsIn(rec)) > 0: // version 0.1.0 wrote it
		_ = r.save(rec) // on a full disk, the next change encrypts it
		return rec, nil
	case rec.Encrypted == nil:
		return rec, nil
	}
	if data, err = r.key.Decrypt(rec.Encrypted, rec.Assignment.ID); err != nil {
		return rec, err
	}
	var whole record
	err = json.Unmarshal(data, &whole)
	return whole, err
}
