package migrations

import (
	"encoding/json"
	"errors"
	"fmt"

	"lattice/internal/keyfile"
)

// Schema is the number of the last migration, and so the schema of the stores that this version writes.
const Schema = len(toSchema) - 1

// toSchema has the migrations by the number of the schema that they make.
var toSchema = [...]func(*Data) error{
	2: toSchema2,
	3: toSchema3,
}

// Run converts the rows of a store from one schema to a later one. storeKey is the key that the store is encrypted with.
func Run(d *Data, storeKey *keyfile.Key, from, to int) (err error) {
	if d.SecretsKey, err = secretsKey(d.Rows[SecretsKeyRow], storeKey); err != nil {
		return err
	}

	for n := from + 1; n <= to; n++ {
		if err := toSchema[n](d); err != nil {
			return fmt.Errorf("convert it to schema %d: %w", n, err)
		}
	}
	return nil
}

// SecretsKeyRow has the key of the secrets inside rows. A store can't be migrated while this row is damaged.
const SecretsKeyRow = "cluster/secrets-key"

// secretsKey returns the key in SecretsKeyRow. Before schema 3, the row has the bare key, or is missing if that is the store's.
func secretsKey(row []byte, storeKey *keyfile.Key) (*keyfile.Key, error) {
	if row == nil {
		return storeKey, nil
	}
	if key, err := keyfile.New(row); err == nil {
		return key, nil
	}

	var bare []byte
	if json.Unmarshal(row, &bare) != nil {
		return nil, errors.New("the key of the secrets is damaged")
	}
	return keyfile.New(bare)
}

// toSchema2 makes rows of what schema 1 had beside its marker. Package store encrypts the result.
func toSchema2(d *Data) error {
	for _, name := range []string{"id", "network"} {
		if value, ok := d.Rows["meta/"+name]; ok {
			d.Rows["cluster/"+name] = value
			d.Delete("meta", name)
		}
	}
	return nil
}

// toSchema3 converts all that the releases up to 0.4.0 have left as they found it.
func toSchema3(d *Data) error {
	// These releases don't look for a schema in etcd, but refuse to lead if they can't read this row, before they write anything.
	// Its new form thus keeps a brain that hasn't been upgraded from changing the store.
	d.Put("cluster", "secrets-key", d.SecretsKey.Bytes())

	if err := importBrainFiles(d); err != nil {
		return err
	}

	convertRecords(d)
	convertCompose(d)
	return nil
}
