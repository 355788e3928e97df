// Package usertoml reads the TOML files that users bring, within a limit and with errors that name the line.
package usertoml

import (
	"errors"
	"fmt"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"
)

// MaxKeys limits the different keys of a file, because the library's work grows with their square. The elements of an array, such as
// a site's redirects, repeat the same keys, and only count once.
const MaxKeys = 2000

// ErrTooManyKeys is in the error for a file that is past MaxKeys.
var ErrTooManyKeys = fmt.Errorf("more than %d different keys, which is the limit", MaxKeys)

// Unmarshal stores the values of a file in v. text comes from usertext.Decode. An error starts with the file's name.
func Unmarshal(name, text string, v any) error {
	if err := Check(name, text); err != nil {
		return err
	}

	err := toml.Unmarshal([]byte(text), v)
	if e, hasPlace := errors.AsType[*toml.DecodeError](err); hasPlace {
		line, _ := e.Position()
		return fmt.Errorf("%s: line %d: %s", name, line, strings.TrimPrefix(e.Error(), "toml: "))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Check returns an error if a file is past MaxKeys. It leaves syntax errors to whoever reads the file.
func Check(name, text string) error {
	var p unstable.Parser
	p.Reset([]byte(text))

	all := keys{}
	table := top
	for p.NextExpression() {
		if e := p.Expression(); e.Kind == unstable.KeyValue {
			all.addValue(table, e)
		} else {
			table = all.add(top, e)
		}
		if len(all) > MaxKeys {
			return fmt.Errorf("%s has %w", name, ErrTooManyKeys)
		}
	}
	return nil
}

// keys numbers the keys of a file, starting after top.
type keys map[key]int

const top = 0

type key struct {
	table int
	name  string
}

// add adds each part of a node's dotted key, and returns the number of the last one.
func (all keys) add(table int, n *unstable.Node) int {
	for parts := n.Key(); parts.Next(); {
		k := key{table, string(parts.Node().Data)}
		if all[k] == top {
			all[k] = len(all) + 1
		}
		table = all[k]
	}
	return table
}

// addValue adds the keys in a node. The parser has limited its depth.
func (all keys) addValue(table int, n *unstable.Node) {
	if n.Kind == unstable.KeyValue {
		all.addValue(all.add(table, n), n.Value())
		return
	}
	for children := n.Children(); children.Next(); {
		all.addValue(table, children.Node())
	}
}
