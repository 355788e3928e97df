package table

import (
	"strings"
	"sync"
)

// Memory is a Store that keeps nothing durably. The zero value is an empty store. A Memory is safe for concurrent use.
type Memory struct{ rows sync.Map }

// Rows implements Store.
func (m *Memory) Rows(kind string) (map[string][]byte, error) {
	rows := map[string][]byte{}
	for key, value := range m.rows.Range {
		if name, ok := strings.CutPrefix(key.(string), kind+"/"); ok {
			rows[name] = value.([]byte)
		}
	}
	return rows, nil
}

// Write implements Store, except that readers can see a part of b.
func (m *Memory) Write(b Batch) error {
	for key, value := range b {
		if value == nil {
			m.rows.Delete(key)
		} else {
			m.rows.Store(key, value)
		}
	}
	return nil
}
