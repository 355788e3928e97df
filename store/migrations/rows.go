package migrations

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"lattice/internal/keyfile"
)

// Data is the content of a store, as a migration finds and leaves it.
type Data struct {
	// Rows has the decrypted values by KIND/NAME. Rows that can't be decrypted are left out, and stay in the store as they are.
	Rows map[string][]byte
	// SecretsKey encrypts the secrets inside rows.
	SecretsKey *keyfile.Key
	// Now is when the migration began.
	Now time.Time
}

// Each yields the rows of a kind by name, in order, and stores what the loop has changed in them. It skips rows that aren't JSON objects.
func (d *Data) Each(kind string) iter.Seq2[string, Object] {
	return func(yield func(string, Object) bool) {
		for _, name := range d.Names(kind) {
			row := d.Get(kind, name)
			if row == nil {
				continue
			}

			found := d.Get(kind, name)
			goesOn := yield(name, row)
			if _, isThere := d.Rows[kind+"/"+name]; isThere && !reflect.DeepEqual(row, found) {
				d.Put(kind, name, row)
			}
			if !goesOn {
				return
			}
		}
	}
}

// Names returns the sorted names of the rows of a kind.
func (d *Data) Names(kind string) []string {
	var names []string
	for key := range maps.Keys(d.Rows) {
		if name, ok := strings.CutPrefix(key, kind+"/"); ok {
			names = append(names, name)
		}
	}

	slices.Sort(names)
	return names
}

// Get returns a copy of a row, or nil if the row is missing or isn't a JSON object.
func (d *Data) Get(kind, name string) Object { return parse(d.Rows[kind+"/"+name]) }

// Put stores a row as JSON. The value must consist of what JSON can encode, or Put panics.
func (d *Data) Put(kind, name string, value any) {
	data, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	d.Rows[kind+"/"+name] = data
}

// Delete deletes a row.
func (d *Data) Delete(kind, name string) { delete(d.Rows, kind+"/"+name) }

// An Object is a JSON object with all its fields. Migrations use it in place of today's types, which would drop the fields that they
// no longer have. Its methods treat a field of another type as missing, and work on a nil Object.
type Object map[string]any

// parse returns the object in data, or nil if there is none. Numbers keep all their digits.
func parse(data []byte) Object {
	var o Object
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&o) != nil {
		return nil
	}
	return o
}

// Text returns a field that is a string.
func (o Object) Text(field string) string {
	text, _ := o[field].(string)
	return text
}

// Bytes returns a field that is a string in base64, as JSON encodes a []byte.
func (o Object) Bytes(field string) []byte {
	data, _ := base64.StdEncoding.DecodeString(o.Text(field))
	return data
}

// Bool returns a field that is true or false.
func (o Object) Bool(field string) bool { return o[field] == true }

// Int returns a field that is a whole number.
func (o Object) Int(field string) int64 {
	number, _ := o[field].(json.Number)
	n, _ := number.Int64()
	return n
}

// Object returns a field that is an object. Changes to the result change o.
func (o Object) Object(field string) Object { return asObject(o[field]) }

// Objects returns the objects in a field that is a list. Changes to these objects change o.
func (o Object) Objects(field string) []Object {
	list, _ := o[field].([]any)
	var objects []Object
	for _, item := range list {
		if object := asObject(item); object != nil {
			objects = append(objects, object)
		}
	}
	return objects
}

// Rename gives a field another name. If both names are there, the new one wins.
func (o Object) Rename(from, to string) {
	value, isThere := o[from]
	if !isThere {
		return
	}

	delete(o, from)
	if _, isTaken := o[to]; !isTaken {
		o[to] = value
	}
}

func asObject(value any) Object {
	switch object := value.(type) {
	case Object:
		return object
	case map[string]any:
		return object
	}
	return nil
}
