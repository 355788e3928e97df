// Package yaml reads and writes YAML and JSON files, by the JSON names of Go fields. Strings
// are taken literally, so that 1.10 stays 1.10. Errors have the line, but no values, because
// these may be secrets.
package yaml

import (
	"bytes"
	"encoding"
	"errors"
	"io"
	"math"
	"reflect"
	"slices"
	"strings"

	yaml "go.yaml.in/yaml/v4"

	"lattice/app"
)

const (
	maxNodes      = 100_000 // values in a document after expanding aliases
	maxAliasBytes = 1 << 20 // the most that aliases may add to a file, across all documents
	nodeBytes     = 8       // the overhead counted for each value, in addition to the text

	nullTag  = "!!null"
	boolTag  = "!!bool"
	mergeTag = "!!merge"
)

// A Node is a value in a file.
type Node = yaml.Node

// Documents returns the non-empty documents of a file. Aliases that would expand to too much data are rejected.
// A syntax error comes with the documents before it.
func Documents(data []byte) ([]*Node, error) {
	dec := yaml.NewDecoder(bytes.NewReader(data))
	var docs []*Node
	sizes := map[*Node]size{}
	added := 0
	var limits shape

	for {
		var doc Node
		err := dec.Decode(&doc)
		switch {
		case errors.Is(err, io.EOF):
			return docs, nil
		case err != nil:
			return docs, syntaxError(err, data)
		case len(doc.Content) == 0 || IsNull(doc.Content[0]):
			continue
		}

		if err := limits.check(doc.Content[0], 0); err != nil {
			return nil, err
		}

		s := expandedSize(doc.Content[0], sizes)
		if s.nodes > maxNodes {
			return nil, pastLimit("it has more than %d values once its aliases expand: use fewer, or split the file", maxNodes)
		}

		added += s.added
		if added > maxAliasBytes {
			return nil, pastLimit("its aliases expand to more than %d MiB: use fewer, or split the file", maxAliasBytes>>20)
		}
		docs = append(docs, doc.Content[0])
	}
}

// Screen is Documents for a file that another parser is about to read. It leaves syntax errors to that parser, which may still
// act on the documents before them. Screen also refuses repeated keys, and << as a value without quotes, which the library would drop.
func Screen(data []byte) ([]*Node, error) {
	docs, err := Documents(data)
	if errors.Is(err, errLimit) {
		return nil, err
	}

	for _, doc := range docs {
		if n := mergeKeyAsValue(doc); n != nil {
			return nil, app.Invalid("line %d: put << in quotes if it's a value", n.Line)
		}
		if err := checkKeys(doc); err != nil {
			return nil, err
		}
	}
	return docs, nil
}

// mergeKeyAsValue returns the first << in n that isn't a key, or nil.
func mergeKeyAsValue(n *Node) *Node {
	if n.Tag == mergeTag {
		return n
	}

	for i, child := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		if found := mergeKeyAsValue(child); found != nil && !isKey {
			return found
		}
	}
	return nil
}

// IsNull reports whether n is null or missing.
func IsNull(n *Node) bool { return n.Tag == nullTag }

// IsScalar reports whether n is a single value, and no list or mapping.
func IsScalar(n *Node) bool { return n.Kind == yaml.ScalarNode }

// Text returns a single value as it is written, except that a boolean is true or false in all its spellings.
func Text(n *Node) string {
	if n.Tag == boolTag {
		return strings.ToLower(n.Value)
	}
	return n.Value
}

// A size measures a value after expanding aliases. The fields stop growing just beyond their limits.
type size struct {
	nodes int
	bytes int
	added int // the part of bytes that comes from aliases
}

// expandedSize measures n. anchors has the sizes of the values to which aliases can refer.
func expandedSize(n *Node, anchors map[*Node]size) size {
	if n.Kind == yaml.AliasNode {
		s, known := anchors[n.Alias]
		if !known { // the alias is inside the anchored value, and so expands forever
			s.nodes = maxNodes + 1
		}
		return size{s.nodes, s.bytes, s.bytes}
	}

	total := size{nodes: 1, bytes: nodeBytes + len(n.Value)}
	for _, c := range n.Content {
		s := expandedSize(c, anchors)
		total = size{min(total.nodes+s.nodes, maxNodes+1), min(total.bytes+s.bytes, maxAliasBytes+1), min(total.added+s.added, maxAliasBytes+1)}
	}

	if n.Anchor != "" {
		anchors[n] = total
	}
	return total
}

// resolveAlias returns the node that n refers to, or n itself.
func resolveAlias(n *Node) *Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// Items returns the items of a list, and nothing for other values.
func Items(n *Node) []*Node {
	n = resolveAlias(n)
	if n.Kind != yaml.SequenceNode {
		return nil
	}

	items := make([]*Node, len(n.Content))
	for i, item := range n.Content {
		items[i] = resolveAlias(item)
	}
	return items
}

// A Field is a field of a mapping.
type Field struct{ Key, Value *Node }

// Fields returns the fields of a mapping. Merged fields ("<<") come first, without those that others replace.
func Fields(n *Node) []Field {
	n = resolveAlias(n)
	if n.Kind != yaml.MappingNode {
		return nil
	}

	var merged, own []Field
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := resolveAlias(n.Content[i]), n.Content[i+1]
		if key.Tag != mergeTag {
			own = append(own, Field{key, resolveAlias(value)})
			continue
		}

		from := []*Node{value}
		if v := resolveAlias(value); v.Kind == yaml.SequenceNode {
			from = v.Content
		}

		for _, mapping := range slices.Backward(from) { // the first one wins
			merged = append(merged, Fields(mapping)...)
		}
	}

	if merged == nil {
		return own
	}

	last := map[string]int{}
	for i, f := range slices.Concat(merged, own) {
		last[f.Key.Value] = i
	}
	var all []Field
	for i, f := range merged {
		if last[f.Key.Value] == i {
			all = append(all, f)
		}
	}
	return append(all, own...)
}

// HasField reports whether n is a mapping with a field called name.
func HasField(n *Node, name string) bool {
	for _, f := range Fields(n) {
		if f.Key.Value == name {
			return true
		}
	}
	return false
}

// Decode decodes n into the value that into points to. Fields of type Node are left for later. An unknown field causes
// an error that lists the known fields, omitting the names in unlisted.
func Decode(n *Node, into any, unlisted ...string) error {
	return decoder{unlisted: unlisted}.decodeValue(n, reflect.ValueOf(into).Elem(), "")
}

// DecodeKnown is DecodeLoosely for callers that don't care about unknown fields.
func DecodeKnown(n *Node, into any) error {
	_, err := DecodeLoosely(n, into)
	return err
}

// DecodeLoosely is like Decode for files that were written for other programs. Unknown fields are returned as NAME or
// PARENT.NAME. Numbers and booleans may be in quotes, _ and - are the same in names, and the last of duplicate fields
// counts.
func DecodeLoosely(n *Node, into any) (unknown []string, err error) {
	err = decoder{unknown: &unknown}.decodeValue(n, reflect.ValueOf(into).Elem(), "")
	return unknown, err
}

type decoder struct {
	unlisted []string
	unknown  *[]string // nil: unknown fields are errors
}

func (d decoder) isLoose() bool { return d.unknown != nil }

// decodeValue decodes n into v. what is the name of the field, for errors.
func (d decoder) decodeValue(n *Node, v reflect.Value, what string) error {
	n = resolveAlias(n)
	if v.Type() == reflect.TypeFor[Node]() {
		v.Set(reflect.ValueOf(*n))
		return nil
	}
	if IsNull(n) {
		return nil // like a missing field
	}
	if _, ok := v.Addr().Interface().(encoding.TextUnmarshaler); ok {
		return decodeText(n, v, what)
	}
	if f, ok := v.Addr().Interface().(*app.Follow); ok && IsScalar(n) { // the short form, such as true or 1.x
		f.Tags = Text(n)
		return nil
	}

	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return d.decodeValue(n, v.Elem(), what)
	case reflect.Struct:
		return d.decodeStruct(n, v, what)
	case reflect.Map:
		return d.decodeMap(n, v, what)
	case reflect.Slice:
		return d.decodeSlice(n, v, what)
	case reflect.String:
		if n.Kind != yaml.ScalarNode {
			return typeError(n, what, "a string")
		}
		v.SetString(n.Value)
		return nil
	}

	if d.isLoose() && n.Kind == yaml.ScalarNode {
		n = &Node{Kind: n.Kind, Line: n.Line, Value: strings.ToLower(n.Value)} // as if it had no quotes
	}
	return decodeScalar(n, v, what)
}

func decodeText(n *Node, v reflect.Value, what string) error {
	if n.Kind != yaml.ScalarNode {
		return typeError(n, what, "a string")
	}
	if err := v.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(n.Value)); err != nil {
		return app.Invalid("line %d: %s: %v", n.Line, what, err)
	}
	return nil
}

// decodeScalar decodes a number or boolean.
func decodeScalar(n *Node, v reflect.Value, what string) error {
	kind := map[reflect.Kind]string{reflect.Bool: "true or false", reflect.Float64: "a number"}[v.Kind()]
	if kind == "" {
		kind = "a whole number"
	}
	quoted := n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0
	if n.Kind != yaml.ScalarNode || quoted || n.ShortTag() == nullTag || n.Decode(v.Addr().Interface()) != nil {
		return typeError(n, what, kind)
	}
	if v.CanFloat() && (math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0)) { // the API's JSON has no such numbers
		return typeError(n, what, kind)
	}
	return nil
}

func (d decoder) decodeStruct(n *Node, v reflect.Value, what string) error {
	if n.Kind != yaml.MappingNode {
		return typeError(n, what, "a mapping")
	}
	if err := checkDuplicates(n); err != nil && !d.isLoose() {
		return err
	}

	for _, f := range Fields(n) {
		known := JSONFields(v.Type())
		i := slices.IndexFunc(known, func(k JSONField) bool { return k.Name == f.Key.Value })
		if i < 0 && d.isLoose() {
			i = slices.IndexFunc(known, func(k JSONField) bool {
				return strings.ReplaceAll(k.Name, "_", "-") == strings.ReplaceAll(f.Key.Value, "_", "-")
			})
		}
		if d.isLoose() && (i < 0 || f.Key.Value == "") {
			*d.unknown = append(*d.unknown, strings.TrimPrefix(what+"."+f.Key.Value, "."))
			continue
		}
		if i < 0 && f.Key.Value == "folder" && v.Type() == reflect.TypeFor[app.Volume]() {
			return app.Invalid("line %d: the field folder has been renamed: use directory", f.Key.Line)
		}
		if i < 0 {
			return app.Invalid("line %d: unknown field %.100q: it must be one of %s", f.Key.Line, f.Key.Value, strings.Join(d.listed(known), ", "))
		}

		field := v.FieldByIndex(known[i].Index)
		field.SetZero() // don't mix it with a duplicate's value
		if err := d.decodeValue(f.Value, field, f.Key.Value); err != nil {
			return err
		}
	}

	return nil
}

func (d decoder) decodeMap(n *Node, v reflect.Value, what string) error {
	if n.Kind != yaml.MappingNode {
		return typeError(n, what, "a mapping of NAME: VALUE")
	}
	if err := checkDuplicates(n); err != nil && !d.isLoose() {
		return err
	}

	v.Set(reflect.MakeMap(v.Type()))
	for _, f := range Fields(n) {
		e := reflect.New(v.Type().Elem()).Elem()
		if err := d.decodeValue(f.Value, e, f.Key.Value); err != nil {
			return err
		}
		v.SetMapIndex(reflect.ValueOf(f.Key.Value).Convert(v.Type().Key()), e)
	}
	return nil
}

func (d decoder) decodeSlice(n *Node, v reflect.Value, what string) error {
	if n.Kind != yaml.SequenceNode {
		return typeError(n, what, "a list")
	}

	v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
	for i, c := range n.Content {
		if err := d.decodeValue(c, v.Index(i), what); err != nil {
			return err
		}
	}
	return nil
}

// checkDuplicates rejects mappings that contain a field twice.
func checkDuplicates(n *Node) error {
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if seen[key.Value] && key.Tag != mergeTag {
			return app.Invalid("line %d: duplicate field %.100q", key.Line, key.Value)
		}
		seen[key.Value] = true
	}
	return nil
}

func typeError(n *Node, what, kind string) error {
	if what == "" {
		return app.Invalid("line %d: expected %s", n.Line, kind)
	}
	return app.Invalid("line %d: %.100s must be %s", n.Line, what, kind)
}

// A JSONField is a field of a struct, possibly promoted from an embedded struct.
type JSONField struct {
	Name  string
	Index []int // for reflect.Value.FieldByIndex
}

// JSONFields returns the fields of t as seen by encoding/json.
func JSONFields(t reflect.Type) []JSONField {
	var all []JSONField
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if !f.Anonymous {
			all = append(all, JSONField{name, f.Index})
		}
	}
	return all
}

// listed returns the names of fields for an error.
func (d decoder) listed(all []JSONField) []string {
	var names []string
	for _, f := range all {
		if !slices.Contains(d.unlisted, f.Name) {
			names = append(names, f.Name)
		}
	}
	return names
}
