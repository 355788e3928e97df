package store

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"go.etcd.io/bbolt"

	"lattice/internal/keyfile"
)

// KeyFile is the name of the file with the store's key, in the store's directory.
const KeyFile = "store.key"

// openKey returns the key of the store at path. check is the store's keyCheck; if it is empty, any key will do.
// With a wrong key, every record would look damaged, and the brain would start without any app.
func openKey(path, check string) (*keyfile.Key, error) {
	file := filepath.Join(filepath.Dir(path), KeyFile)
	if check == "" {
		return keyfile.Open(file)
	}

	key, err := keyfile.Read(file)
	if err == nil && key.Digest(nil, KeyFile) == check {
		return key, nil
	}
	if next, err := keyfile.Read(file + nextKeySuffix); err == nil && next.Digest(nil, KeyFile) == check {
		return next, renameDurably(file+nextKeySuffix, file) // ReplaceKey was interrupted
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, err
	}

	return nil, fmt.Errorf("its key %s is missing, damaged or another store's: put the right file there, or %s",
		file, recoveryAdvice(path))
}

// markEncrypted records which key the file has.
func (f *File) markEncrypted(tx *bbolt.Tx) error {
	meta, err := tx.CreateBucketIfNotExists(bucketMeta)
	if err != nil {
		return err
	}
	return meta.Put(keyCheck, []byte(f.key.Digest(nil, KeyFile)))
}
