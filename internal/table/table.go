// Package table keeps rows of a single kind in memory and in a store. Only the table's owner writes the rows.
//
// Begin with Table.
package table

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// A Batch is a set of writes that are applied together or not at all. The keys are KIND/NAME, where KIND is a word, or
// several words separated by slashes. A nil value deletes the key.
type Batch map[string][]byte

// Put adds a write of value, as JSON.
func (b Batch) Put(kind, name string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode %s/%s: %w", kind, name, err)
	}
	b[kind+"/"+name] = data
	return nil
}

// Delete adds a deletion, replacing an earlier Put of the same row.
func (b Batch) Delete(kind, name string) { b[kind+"/"+name] = nil }

// DeleteAll adds the deletion of all rows of a kind that are in store.
func (b Batch) DeleteAll(store Store, kind string) error {
	rows, err := store.Rows(kind)
	for name := range rows {
		b.Delete(kind, name)
	}
	return err
}

// A Store keeps rows durably.
type Store interface {
	// Rows returns all rows of a kind by name. The value of a damaged row is nil.
	Rows(kind string) (map[string][]byte, error)
	// Write applies b, and returns when the batch is durable. After an error, either nothing was written, or the store
	// refuses all further writes.
	Write(b Batch) error
}

// WriteInParts applies a batch of small rows that may be too many for a single write. After an error, some rows may
// have been written.
func WriteInParts(store Store, b Batch) error {
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(b)), 1000) {
		part := Batch{}
		for _, key := range keys {
			part[key] = b[key]
		}
		if err := store.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// A Table is a map that is backed by a Store. A Table is safe for concurrent use, and reads don't wait for writes. Rows
// are values: callers must not change a row's maps and slices.
type Table[T any] struct {
	kind  string
	store Store

	writeMu sync.Mutex // held while a change is made and written; locked before mu
	mu      sync.RWMutex
	rows    map[string]T
	damaged []string
}

// Open loads the rows of a kind. Rows that can't be read stay in the store, and are listed by Damaged.
func Open[T any](store Store, kind string) (*Table[T], error) {
	all, err := store.Rows(kind)
	if err != nil {
		return nil, err
	}

	t := &Table[T]{kind: kind, store: store, rows: make(map[string]T, len(all))}
	for name, data := range all {
		var row T
		if json.Unmarshal(data, &row) != nil { // the error could quote a secret
			t.damaged = append(t.damaged, name)
			continue
		}
		t.rows[name] = row
	}

	slices.Sort(t.damaged)
	return t, nil
}

// Damaged returns the sorted names of the rows that Open couldn't read, and that haven't been replaced or deleted since.
func (t *Table[T]) Damaged() []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Clone(t.damaged)
}

// Get returns a row, and whether it exists.
func (t *Table[T]) Get(name string) (T, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	row, ok := t.rows[name]
	return row, ok
}

// All returns all rows by name. The caller owns the map.
func (t *Table[T]) All() map[string]T {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return maps.Clone(t.rows)
}

// Each yields all rows by name, in no order, without copying the table. Changes wait for the iteration, so the loop
// must not use t.
func (t *Table[T]) Each(yield func(name string, row T) bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for name, row := range t.rows {
		if !yield(name, row) {
			return
		}
	}
}

// Put stores a row.
func (t *Table[T]) Put(name string, row T) error {
	return t.Change(func(changes map[string]*T) error {
		changes[name] = &row
		return nil
	})
}

// Delete deletes rows, including damaged rows. Unknown names are ignored.
func (t *Table[T]) Delete(names ...string) error {
	return t.Change(func(changes map[string]*T) error {
		for _, name := range names {
			if _, ok := t.Get(name); ok || slices.Contains(t.Damaged(), name) {
				changes[name] = nil
			}
		}
		return nil
	})
}

// Change calls decide, and then atomically stores the changes that decide has added. A nil row is deleted. No other
// change happens in between, so reads from t stay valid within decide. After an error, nothing is changed.
func (t *Table[T]) Change(decide func(changes map[string]*T) error) error {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()

	changes := map[string]*T{}
	b := Batch{}
	if err := decide(changes); err != nil || len(changes) == 0 {
		return err
	}

	for name, row := range changes {
		if row == nil {
			b.Delete(t.kind, name)
		} else if err := b.Put(t.kind, name, row); err != nil {
			return err
		}
	}

	if err := t.store.Write(b); err != nil {
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	t.damaged = slices.DeleteFunc(t.damaged, func(name string) bool { _, changed := changes[name]; return changed })
	for name, row := range changes {
		if row == nil {
			delete(t.rows, name)
		} else {
			t.rows[name] = *row
		}
	}
	return nil
}
