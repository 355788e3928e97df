package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"lattice/app/redact"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/atomicfile"
	"lattice/internal/keyfile"
	"lattice/internal/salvage"
)

// A recordFile is a record as it is on the disk.
type recordFile struct {
	lifecycle.Record

	// Encrypted is the whole record if the record has secrets. The other fields are then redacted.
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
func (r recordStore) save(rec lifecycle.Record) error {
	data, err := json.Marshal(rec)
	if err == nil && len(redact.SecretsIn(rec)) > 0 {
		redacted := recordFile{Record: redact.ForViewer(rec)}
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
		if !rec.IsTask() && !rec.IsKept() {
			errs = append(errs, r.remove(rec.Assignment.ID))
		}
	}
	return errors.Join(errs...)
}

func (r recordStore) remove(id string) error {
	if err := r.removeDurably(id); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete instance record: %w", err)
	}
	return nil
}

func (r recordStore) removeDurably(id string) error {
	if err := os.Remove(r.path(id)); err != nil {
		return err
	}
	return atomicfile.SyncDir(r.dir)
}

// removeLeftovers deletes what a process has left that was killed while it saved a record. Call it before the first save.
func (r recordStore) removeLeftovers() error { return atomicfile.RemoveLeftovers(r.dir) }

// A damagedRecord is the error of a record that can't be read.
type damagedRecord struct {
	id string // of the placement
	error
}

// load returns all records. Unreadable files are reported in the error and stay
// where they are.
func (r recordStore) load() ([]lifecycle.Record, error) {
	if err := atomicfile.MkdirAll(r.dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the agent's directory: %w", err)
	}

	files, err := os.ReadDir(r.dir)
	if err != nil {
		return nil, fmt.Errorf("read instances: %w", err)
	}

	var recs []lifecycle.Record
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
func (r recordStore) read(name string) (rec lifecycle.Record, err error) {
	data, err := os.ReadFile(filepath.Join(r.dir, name))
	if err != nil {
		return rec, err
	}

	var file recordFile
	if err := json.Unmarshal(data, &file); err != nil {
		return rec, err
	}
	if file.Assignment == nil {
		return rec, errors.New("it has no assignment")
	}
	if file.Encrypted == nil || r.key == nil {
		return file.Record, nil
	}

	if data, err = r.key.Decrypt(file.Encrypted, file.Assignment.ID); err != nil {
		return rec, err
	}
	err = json.Unmarshal(data, &rec)
	return rec, err
}
