package appdiff

import (
	"bytes"
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"

	"lattice/app"
	"lattice/app/redact"
)

// Effects of changes.
const (
	NewContainers app.Effect = "new containers" // the field is part of Spec, so the change makes a new revision
	InPlace       app.Effect = "in place"
)

// anotherValue is the text of a secret that has changed.
const anotherValue = "another value"

// SecretChange returns the Change of an app whose secret, named without the project, gets new content.
func SecretChange(name string) app.Change {
	return app.Change{What: secretLabel(name), From: app.HiddenValue, To: anotherValue, Effect: NewContainers}
}

// Diff returns the settings in which two apps differ, in the order of Fields. Diff compares values rather than their
// texts, so the result is empty if and only if the apps are equal apart from AppStatus and Declared. Nil and empty
// lists and maps are equal.
//
// To preview an update, call WithDefaults on both apps, and Inherit on the new app.
func Diff(from, to app.App) []app.Change {
	from.Volumes, to.Volumes = app.WithoutCopyOf(from.Volumes), app.WithoutCopyOf(to.Volumes)

	var all []app.Change
	for _, f := range Fields() {
		if f.Label == "" || equalValues(f.values(&from), f.values(&to)) {
			continue
		}
		found := f.diffParts(from, to, f.derived && len(all) > 0)
		if len(found) == 0 && (!f.derived || len(all) == 0) {
			found = []app.Change{f.change(f.Label, f.format(redact.HideSecrets(from)), f.format(redact.HideSecrets(to)))}
		}
		all = append(all, found...)
	}
	return all
}

// ByHand returns how an app differs from what its source said at the last deploy, or nil if that is unknown.
func ByHand(a app.App) []app.Change {
	if a.Declared == nil {
		return nil
	}
	return Diff(a.AsDeclared(), a)
}

// A ComparedRevision is a revision together with the changes since the previous revision.
type ComparedRevision struct {
	app.Revision
	Changes []app.Change `json:"changes"` // never nil; empty for the oldest
}

// CompareRevisions compares each of an app's revisions, given newest first, with the previous revision. The result is
// never nil.
func CompareRevisions(revisions []app.Revision) []ComparedRevision {
	all := make([]ComparedRevision, len(revisions))
	for i, r := range revisions {
		all[i] = ComparedRevision{r, []app.Change{}}
		if i+1 < len(revisions) {
			from := app.App{Spec: revisions[i+1].App.Spec}
			to := app.App{Spec: r.App.Spec}
			all[i].Changes = append(all[i].Changes, Diff(from.WithDefaults(), to.WithDefaults())...)
		}
	}
	return all
}

// appFieldIndexes has the index sequences of the fields of an App by name. FieldByName would search all embedded structs each time.
var appFieldIndexes = sync.OnceValue(func() map[string][]int {
	indexes := map[string][]int{}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[app.App]()) {
		indexes[f.Name] = f.Index
	}
	return indexes
})

// Value returns the settable value of the field in a, or the zero Value if App has no field with that name.
func (f Field) Value(a *app.App) reflect.Value {
	path := strings.Split(f.Name, ".")
	index, exists := appFieldIndexes()[path[0]]
	if !exists {
		return reflect.Value{}
	}

	v := reflect.ValueOf(a).Elem().FieldByIndex(index)
	for _, name := range path[1:] {
		v = v.FieldByName(name)
	}
	return v
}

// values returns all fields of a that the row stands for, with nil for empty lists and maps.
func (f Field) values(a *app.App) (all []any) {
	for _, name := range append([]string{f.Name}, f.also...) {
		v := Field{Name: name}.Value(a)
		if (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.Len() == 0 {
			v = reflect.Zero(v.Type())
		}
		all = append(all, v.Interface())
	}
	return all
}

// equalValues reports whether the brain would store the same for a and b, as Spec.Equal does.
func equalValues(a, b any) bool {
	if reflect.DeepEqual(a, b) {
		return true // the usual case, and much faster
	}
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// A part is a piece of a field, such as a variable, that has a separate label in a diff.
type part struct {
	label string
	value any // the value to compare
	text  string
}

// diffParts returns the parts of f that differ. With onlyCommon, only parts that both apps have are compared.
func (f Field) diffParts(from, to app.App, onlyCommon bool) (all []app.Change) {
	if f.parts == nil {
		return nil
	}

	var sides [2]map[string]part
	var labels []string
	for i, a := range []app.App{from, to} {
		sides[i] = map[string]part{}
		shown := f.parts(redact.HideSecrets(a))
		for k, p := range f.parts(a) {
			sides[i][p.label] = part{p.label, p.value, shown[k].text}
			labels = append(labels, p.label)
		}
	}

	slices.Sort(labels)
	for _, label := range slices.Compact(labels) {
		was, had := sides[0][label]
		is, has := sides[1][label]
		if (had && has && !equalValues(was.value, is.value)) || (had != has && !onlyCommon) {
			all = append(all, f.change(label, cmp.Or(was.text, "none"), cmp.Or(is.text, "none")))
		}
	}
	return all
}

// change returns a Change of f, whose texts differ even if the values look alike.
func (f Field) change(label, from, to string) app.Change {
	c := app.Change{What: label, From: from, To: to, Effect: InPlace}
	if _, inSpec := reflect.TypeFor[app.Spec]().FieldByName(f.Name); inSpec {
		c.Effect = NewContainers
	}

	switch {
	case from != to:
	case to == app.HiddenValue:
		c.To = anotherValue
	default:
		c.To += " (" + cmp.Or(f.unshown, "details") + " changed)"
	}
	return c
}
