package sequences

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"

	"lattice/internal/table"
	brainstore "lattice/store"
	"lattice/store/migrations"
)

// migrate kills the brain, and has it run the last migration again. That must leave alone whatever today's features have stored,
// because the store of the last release has most of these shapes, too.
func (r *run) migrate(string) error {
	if err := r.endBlockingCondition(); err != nil {
		return err
	}

	brain := r.machines[0]
	r.note("# on %s: kill -9 lattice, set the store's schema to %d, and start it again", brain.Name, brainstore.Schema-1)
	brain.KillLattice()

	changed, err := lowerSchema(filepath.Join(brain.DataDisk(), "brain", brainstore.FileName))
	must(r.t, err)
	if err := brain.RunLattice(); err != nil {
		return violated(noRest, "%v", err)
	}
	if len(changed) > 0 {
		return violated(settingLost, "the migration changes rows that this version has stored: %q", changed)
	}
	return r.awaitCells()
}

// lowerSchema marks the store at path as having the schema before today's, and returns the rows that the migration will change.
func lowerSchema(path string) (changed []string, err error) {
	f, err := brainstore.OpenFile(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	values, err := f.Load("")
	if err != nil {
		return nil, err
	}

	found := map[string][]byte{}
	for key, value := range values {
		if plain, err := f.Key().Decrypt(value, key); err == nil {
			found[key] = plain
		}
	}

	d := &migrations.Data{Rows: maps.Clone(found)}
	if err := migrations.Run(d, f.Key(), brainstore.Schema-1, brainstore.Schema); err != nil {
		return nil, err
	}

	both := maps.Clone(found)
	maps.Copy(both, d.Rows)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		if !reflect.DeepEqual(found[key], d.Rows[key]) {
			changed = append(changed, fmt.Sprintf("%s from %s to %s", key, found[key], d.Rows[key]))
		}
	}
	return changed, f.Commit(table.Batch{brainstore.SchemaKey: fmt.Append(nil, brainstore.Schema-1)})
}
