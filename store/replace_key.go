package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"lattice/internal/atomicfile"
	"lattice/internal/keyfile"
)

// nextKeySuffix is added to KeyFile while the key is being replaced.
const nextKeySuffix = ".new"

// ReplaceKey encrypts the store at path, which no process may have open, with a new key. change can change the new
// store before the old store is replaced. After an error or a crash, OpenFile finds either the old or the new store,
// with the matching key.
func ReplaceKey(path string, change func(*Store) error) error {
	old, err := Open(path)
	if err != nil {
		return err
	}
	defer old.Close()

	values, err := old.load("")
	if err != nil {
		return err
	}

	key, err := keyfile.Generate()
	if err != nil {
		return err
	}

	reencrypt(values, old.key, key)
	dir := filepath.Dir(path)
	temp := replacementOf(path)
	keyPath := filepath.Join(dir, KeyFile)
	defer os.Remove(temp)

	fresh, err := createFile(temp, key, values)
	if err != nil {
		return fmt.Errorf("encrypt a copy of the store: %w", err)
	}

	s, err := New(fresh, key, dir)
	if err != nil {
		return err
	}
	if err := errors.Join(change(s), s.Close()); err != nil {
		return err
	}
	if err := atomicfile.WriteFile(keyPath+nextKeySuffix, key.Bytes()); err != nil {
		return err
	}
	if err := renameDurably(temp, path); err != nil {
		return err
	}
	return renameDurably(keyPath+nextKeySuffix, keyPath)
}

// reencrypt changes the key of values. Damaged values stay damaged.
func reencrypt(values map[string][]byte, from, to *keyfile.Key) {
	for name, encrypted := range values {
		if plain, err := from.Decrypt(encrypted, name); err == nil {
			values[name] = to.Encrypt(plain, name)
		}
	}
}

// createFile replaces the file at path by a File with values, which are encrypted with key.
func createFile(path string, key *keyfile.Key, values map[string][]byte) (*File, error) {
	if err := os.RemoveAll(path); err != nil {
		return nil, err
	}

	db, err := openBolt(path, false)
	if err != nil {
		return nil, noteFullDisk(err)
	}

	f := &File{db: db, key: key}
	if err := db.Update(f.markEncrypted); err != nil {
		return nil, errors.Join(noteFullDisk(err), f.Close())
	}
	if err := f.Commit(values); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func renameDurably(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(to))
}
