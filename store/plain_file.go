package store

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"lattice/internal/keyfile"
	"lattice/store/migrations"
)

// replacePlain replaces a File of plainSchema by an encrypted one, whose migration has begun. Changing the file in place would leave
// secrets in its free pages. After an error or a crash, the file is either the new one, or the old one unchanged.
func (f *File) replacePlain() error {
	path := f.db.Path()
	dir := filepath.Dir(path)
	key, err := keyfile.Open(filepath.Join(dir, KeyFile))
	if err != nil {
		return noteFullDisk(err)
	}

	plain, err := f.Load("")
	if err != nil {
		return err
	}

	delete(plain, SchemaKey)
	d := &migrations.Data{Rows: plain, Now: time.Now().UTC()}
	if err := migrations.Run(d, key, plainSchema, unmarkedSchema); err != nil {
		return err
	}

	values := map[string][]byte{SchemaKey: schemaMarker(unmarkedSchema)}
	for name, value := range d.Rows {
		values[name] = key.Encrypt(value, name)
	}

	temp := replacementOf(path)
	defer os.Remove(temp)
	fresh, err := createFile(temp, key, values)
	if err != nil {
		return err
	}

	f.migration, err = migrator{fresh, key, dir}.begin(unmarkedSchema)
	if err := errors.Join(err, fresh.Close()); err != nil {
		return err
	}
	if err := renameDurably(temp, path); err != nil {
		return err
	}

	db, err := openBolt(path, false)
	if err != nil {
		return err
	}

	old := f.db
	f.db = db
	f.migration.From = plainSchema
	return old.Close()
}

// replacementOf returns where the file is written that is to replace the one at path.
func replacementOf(path string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".new")
}
