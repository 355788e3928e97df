package store

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/keyfile"
	"lattice/internal/table"
	"lattice/store/migrations"
)

// A migration may change more than a backend can commit at once, so it has three steps:
//
//  1. The changed values are staged below stagedPrefix and the new schema's number. Nothing reads them there.
//  2. One commit sets the schema. From then on, the store counts as migrated, and older versions refuse it.
//  3. The staged values take their places.
//
// After an interruption before the second step, the next leader begins again. After that step, it goes on with the third.
const stagedPrefix = "migration/"

// CopyPrefix begins the name of a directory that has a store and its key as a migration found them. It's beside the store.
const CopyPrefix = "store-of-schema-"

// A Migration says that a store was converted to this version's schema.
type Migration struct {
	From int    // the schema that was found
	Copy string // the directory that has the store as it was
}

// A migrator brings the values in a backend to Schema. dir is the directory of this machine's brain.
type migrator struct {
	backend Backend
	key     *keyfile.Key
	dir     string
}

// run migrates the store if necessary, or marks it if it's new. The result is zero if nothing was converted.
func (m migrator) run() (Migration, error) {
	marker, err := m.backend.Load(SchemaKey)
	if err != nil {
		return Migration{}, fmt.Errorf("read store: %w", err)
	}

	schema, err := SchemaOf(marker)
	if err != nil {
		return Migration{}, err
	}

	// The version that wrote this schema may have been interrupted in the third step.
	if err := m.finish(schema); err != nil || schema == Schema {
		return Migration{}, err
	}

	done, err := m.begin(schema)
	if err != nil {
		return Migration{}, err
	}
	return done, m.finish(Schema)
}

// begin takes the first two steps. If it fails, the store still has its schema and its records.
func (m migrator) begin(from int) (done Migration, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("can't migrate the store to this version of Lattice: %w", err)
		}
	}()

	found, err := m.loadUnstaged()
	if err != nil {
		return Migration{}, err
	}

	files, err := migrations.ReadBrainFiles(m.dir)
	if err != nil {
		return Migration{}, err
	}

	input := maps.Clone(found)
	for name, content := range files {
		input[name] = m.key.Encrypt(content, name)
	}

	changes, err := convert(input, m.key, from, time.Now())
	if err != nil {
		return Migration{}, err
	}

	delete(found, SchemaKey)
	if isNew := len(found) == 0 && len(files) == 0; isNew {
		changes[SchemaKey] = schemaMarker(Schema)
		return Migration{}, m.backend.Commit(changes)
	}

	// The copy comes last before the decision, so that attempts which fail leave none behind.
	if err := m.stage(changes); err != nil {
		return Migration{}, err
	}

	done = Migration{From: from, Copy: freeCopyName(m.dir, from)}
	if err := writeCopy(done.Copy, m.key, input); err != nil {
		return Migration{}, fmt.Errorf("keep a copy of it in %s: %w", done.Copy, err)
	}

	// Versions that don't read the schema in etcd notice it by the row with the key of the secrets.
	decision := table.Batch{SchemaKey: schemaMarker(Schema)}
	if value, changes := changes[migrations.SecretsKeyRow]; changes {
		decision[migrations.SecretsKeyRow] = value
	}
	if err = m.backend.Commit(decision); errors.Is(err, app.ErrDiskFull) {
		return Migration{}, errors.Join(err, os.RemoveAll(done.Copy))
	}
	return done, err
}

// loadUnstaged returns the backend's values, after deleting what an earlier attempt has staged.
func (m migrator) loadUnstaged() (map[string][]byte, error) {
	values, err := m.backend.Load("")
	if err != nil {
		return nil, err
	}

	stale := table.Batch{}
	for name := range values {
		if strings.HasPrefix(name, stagedPrefix) {
			stale[name] = nil
			delete(values, name)
		}
	}
	return values, commitInParts(m.backend, stale)
}

// convert returns the writes that turn the encrypted values of a schema into those of Schema. Damaged values stay as they are.
func convert(values map[string][]byte, key *keyfile.Key, from int, now time.Time) (table.Batch, error) {
	found := map[string][]byte{}
	for name, encrypted := range values {
		if plain, err := key.Decrypt(encrypted, name); err == nil {
			found[name] = append([]byte{}, plain...) // an empty file isn't a missing one
		} else if name == migrations.SecretsKeyRow {
			return nil, errSecretsKeyDamaged
		}
	}

	d := &migrations.Data{Rows: maps.Clone(found), Now: now.UTC()}
	if err := migrations.Run(d, key, from, Schema); err != nil {
		return nil, err
	}

	changes := table.Batch{}
	for name := range found {
		if _, stays := d.Rows[name]; !stays {
			changes[name] = nil
		}
	}
	for name, value := range d.Rows {
		if old, wasThere := found[name]; !wasThere || !bytes.Equal(old, value) {
			changes[name] = key.Encrypt(value, name)
		}
	}
	return changes, nil
}

// stage takes the first step. A deletion is staged as an empty value, which no encrypted value is.
func (m migrator) stage(changes table.Batch) error {
	// The schema is staged too, so that finish always has something that tells it to run.
	staged := table.Batch{stagedKey(Schema, SchemaKey): schemaMarker(Schema)}
	for name, value := range changes {
		staged[stagedKey(Schema, name)] = append([]byte{}, value...)
	}
	return commitInParts(m.backend, staged)
}

func stagedKey(schema int, name string) string {
	return fmt.Sprintf("%s%d/%s", stagedPrefix, schema, name)
}

// finish takes the third step for the schema that the store has, if that is still to do.
func (m migrator) finish(schema int) error {
	prefix := stagedKey(schema, "")
	staged, err := m.backend.Load(prefix)
	if err != nil || len(staged) == 0 {
		return err
	}

	changes, unstage := table.Batch{}, table.Batch{}
	for key, value := range staged {
		unstage[key] = nil
		if len(value) == 0 {
			value = nil
		}
		changes[strings.TrimPrefix(key, prefix)] = value
	}

	// Nothing else writes until the last staged value is gone, so all of this can be repeated.
	for _, step := range []func() error{
		func() error { return migrations.RemoveBrainFiles(m.dir) },
		func() error { return commitInParts(m.backend, changes) },
		func() error { return commitInParts(m.backend, unstage) },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("can't finish the migration of the store, which goes on at the next start: %w", err)
		}
	}
	return nil
}

// commitInParts applies a batch of any size, in as many commits as it takes. After an error, some parts may have been applied.
func commitInParts(to Backend, b table.Batch) error {
	part, size := table.Batch{}, 0
	for _, key := range slices.Sorted(maps.Keys(b)) {
		isFull := len(part) == MaxWrites || (len(part) > 0 && size+len(key)+len(b[key]) > MaxWriteBytes/4)
		if isFull {
			if err := to.Commit(part); err != nil {
				return err
			}
			part, size = table.Batch{}, 0
		}
		part[key] = b[key]
		size += len(key) + len(b[key])
	}

	if len(part) == 0 {
		return nil
	}
	return to.Commit(part)
}

// freeCopyName returns the path for a copy of a store with a schema. An earlier copy may have what a user has gone back from.
func freeCopyName(dir string, schema int) string {
	first := filepath.Join(dir, fmt.Sprint(CopyPrefix, schema))
	for path, n := first, 2; ; path, n = fmt.Sprintf("%s.%d", first, n), n+1 {
		if _, err := os.Lstat(path); err != nil {
			return path
		}
	}
}

// writeCopy makes dir a directory with a File that has the values, and with its key. So the copy is as secret as the store, and
// still opens after the store has got another key.
func writeCopy(dir string, key *keyfile.Key, values map[string][]byte) error {
	fresh := filepath.Join(filepath.Dir(dir), "."+filepath.Base(dir))
	defer os.RemoveAll(fresh)
	if err := os.RemoveAll(fresh); err != nil {
		return err
	}
	if err := atomicfile.MkdirAll(fresh, 0o700); err != nil {
		return noteFullDisk(err)
	}
	if err := atomicfile.WriteFile(filepath.Join(fresh, KeyFile), key.Bytes()); err != nil {
		return noteFullDisk(err)
	}

	f, err := createFile(filepath.Join(fresh, FileName), key, values)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Close(), atomicfile.SyncDir(fresh)); err != nil {
		return err
	}
	return renameDurably(fresh, dir)
}

var errSecretsKeyDamaged = app.Invalid("the key of the secrets is damaged: restore a backup with `lattice brain restore --force FILE`")
