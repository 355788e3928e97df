package store

import (
	"errors"
	"fmt"
	"strconv"

	"go.etcd.io/bbolt"

	"lattice/app"
	"lattice/internal/boltcheck"
	"lattice/store/migrations"
)

// Schema is the version of the records that this program reads and writes.
const Schema = migrations.Schema

// SchemaKey is the key of the store's schema in a Backend. The value is a decimal number, and isn't encrypted.
const SchemaKey = "meta/schema"

// Schemas with a meaning of their own.
const (
	plainSchema    = 1 // a File that isn't encrypted
	unmarkedSchema = 2 // of a backend without SchemaKey
)

// SchemaOf returns the schema of a store, given at least the value of SchemaKey. It fails if this version can't read the store.
func SchemaOf(values map[string][]byte) (int, error) {
	marker, isMarked := values[SchemaKey]
	if !isMarked {
		return unmarkedSchema, nil
	}

	schema, err := strconv.Atoi(string(marker))
	if err != nil || schema < plainSchema {
		return 0, app.Invalid("the number of the store's schema is damaged: restore a backup with `lattice brain restore --force FILE`")
	}
	if schema > Schema {
		return 0, fmt.Errorf("%w, or go back to a backup from before the upgrade with `lattice brain restore --force FILE`",
			app.CheckFormat("the store", schema, Schema))
	}
	return schema, nil
}

func schemaMarker(schema int) []byte { return []byte(strconv.Itoa(schema)) }

// CheckSchema returns an error if the File at path is from a newer version, and changes nothing. Other problems are left to Open.
func CheckSchema(path string) error {
	err := boltcheck.View(path, lockWait, func(tx *bbolt.Tx) error {
		_, err := (&File{db: tx.DB()}).schema()
		return err
	})
	if errors.Is(err, app.ErrNewerFormat) {
		return fmt.Errorf("open %s: %w", path, err)
	}
	return nil
}
