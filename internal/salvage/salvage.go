// Package salvage reads the intact parts of a damaged file, so that a bad entry doesn't cause the loss of all others.
// The package is independent of Lattice.
package salvage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
)

// A List is a JSON array. Entries that can't be decoded are left out.
type List[T any] struct {
	All     []T
	Damaged []int // the indexes of the omitted entries
}

// UnmarshalJSON implements json.Unmarshaler.
func (l *List[T]) UnmarshalJSON(data []byte) error {
	var raw []json.RawMessage
	if err := json.Unmarshal(data, &raw); err != nil {
		return err
	}

	*l = List[T]{}
	for i, entry := range raw {
		var one T
		if json.Unmarshal(entry, &one) != nil {
			l.Damaged = append(l.Damaged, i)
			continue
		}
		l.All = append(l.All, one)
	}
	return nil
}

// A Map is a JSON object. Entries that can't be decoded are left out.
type Map[T any] struct {
	All     map[string]T
	Damaged []string // the keys of the omitted entries, unsorted
}

// UnmarshalJSON implements json.Unmarshaler.
func (m *Map[T]) UnmarshalJSON(data []byte) error {
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(data, &raw); err != nil {
		return err
	}

	*m = Map[T]{All: make(map[string]T, len(raw))}
	for key, entry := range raw {
		var one T
		if json.Unmarshal(entry, &one) != nil {
			m.Damaged = append(m.Damaged, key)
			continue
		}
		m.All[key] = one
	}
	return nil
}

// Suffix is added to the name of a damaged file to name the copy.
const Suffix = ".damaged"

// Keep preserves a damaged file under another name, before the next change replaces the file. An earlier copy may hold
// more data, and is never overwritten.
func Keep(path string) error {
	if err := os.Link(path, path+Suffix); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("keep the damaged file: %w", err)
	}
	return nil
}

// MoveCommand returns a shell command, in backquotes, that moves a damaged file out of the way without replacing
// earlier copies.
func MoveCommand(path string) string {
	return fmt.Sprintf("`sudo mv %s %s`", quote(path), quote(freeName(path)))
}

// freeName returns a path to which a damaged file can be moved without replacing an earlier copy.
func freeName(path string) string {
	to := path + Suffix
	for n := 2; ; n++ {
		if _, err := os.Lstat(to); err != nil {
			return to
		}
		to = fmt.Sprint(path, Suffix, "-", n)
	}
}

// quote makes one word of the shell of s.
func quote(s string) string {
	if !strings.ContainsAny(s, " \t\n\"'`$&|;<>()[]{}*?!#~\\") {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
