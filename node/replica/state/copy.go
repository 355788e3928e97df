package state

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"

	"lattice/auth"
	"lattice/exec/sshd"
	"lattice/internal/atomicfile"
	"lattice/internal/keyfile"
	"lattice/internal/table"
	"lattice/store"
)

// Files in a brain's directory.
const (
	CopyFile   = "store.copy"  // a Copy, encrypted with the store's key
	caFile     = "ca.crt"      // public, for clients
	appsCAFile = "apps-ca.crt" // the same
)

// A Copy has the rows of the store that a brain needs while not leading or not running: the CAs, the admin token, the
// gossip keys, the SSH host key, the enrolled cells and the settings. A Copy maps kinds to names to values, and is a
// table.Store that refuses writes. The content is secret, and can be out of date.
type Copy map[string]map[string][]byte

// NewCopy returns a Copy of a store, without any damaged rows.
func NewCopy(from table.Store) (Copy, error) {
	c := Copy{}
	for _, kind := range []string{auth.KindTrust, auth.KindCells, sshd.KindHostKey, kindSettings} {
		rows, err := from.Rows(kind)
		if err != nil {
			return nil, err
		}
		maps.DeleteFunc(rows, func(_ string, value []byte) bool { return value == nil })
		c[kind] = rows
	}
	return c, nil
}

// ReadCopy returns the Copy in a brain's directory. If the file is missing, the error is fs.ErrNotExist.
func ReadCopy(dir string) (Copy, error) {
	path := filepath.Join(dir, CopyFile)
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	key, err := keyfile.Read(filepath.Join(dir, store.KeyFile))
	if err != nil {
		return nil, err
	}

	var c Copy
	if data, err = key.Decrypt(data, CopyFile); err != nil || json.Unmarshal(data, &c) != nil {
		return nil, fmt.Errorf("%s is damaged: start the brain, which replaces it", path)
	}
	return c, nil
}

// Digest returns a text that is the same for equal copies.
func (c Copy) Digest() string {
	data, _ := json.Marshal(c) // bytes can always be encoded
	return fmt.Sprintf("%x", sha256.Sum256(data))
}

// Rows implements table.Store.
func (c Copy) Rows(kind string) (map[string][]byte, error) { return maps.Clone(c[kind]), nil }

// Write implements table.Store, and always fails.
func (Copy) Write(table.Batch) error { return errors.New("only the leader can change the store") }

// Save writes c and the certificates of the CAs to a brain's directory. Files that are up to date are left alone.
func (c Copy) Save(dir string) error {
	if old, err := ReadCopy(dir); err != nil || !reflect.DeepEqual(old, c) {
		key, err := keyfile.Read(filepath.Join(dir, store.KeyFile))
		if err != nil {
			return err
		}
		data, _ := json.Marshal(c) // bytes can always be encoded
		if err := atomicfile.WriteFile(filepath.Join(dir, CopyFile), key.Encrypt(data, CopyFile)); err != nil {
			return err
		}
	}

	for name, read := range map[string]func(table.Store) (*auth.CA, error){caFile: auth.ReadCA, appsCAFile: auth.ReadAppsCA} {
		ca, err := read(c)
		if err != nil {
			continue // the first term creates it
		}

		path := filepath.Join(dir, name)
		if old, _ := os.ReadFile(path); string(old) != string(ca.PEM()) {
			if err := atomicfile.WriteFile(path, ca.PEM()); err != nil {
				return err
			}
		}
	}

	return nil
}
