package merge

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
)

// versions holds the versions of one value. A version is invalid if its map or list lacks the element.
type versions struct {
	base   reflect.Value
	winner reflect.Value // is taken where it differs from base or from silent
	other  reflect.Value // is taken everywhere else
	silent reflect.Value // what winner would be if it insisted on nothing
}

// mergeValues merges the versions of a struct. They aren't modified, but the result may share memory with them.
func mergeValues[T any](base, winner, other, silent T) T {
	v := versions{reflect.ValueOf(base), reflect.ValueOf(winner), reflect.ValueOf(other), reflect.ValueOf(silent)}
	return v.merge(byField).Interface().(T)
}

// part returns the versions of a part of the value. A missing version has the parts of the zero value.
func (v versions) part(of func(reflect.Value) reflect.Value) versions {
	get := func(version reflect.Value) reflect.Value {
		if !version.IsValid() {
			version = reflect.Zero(v.winner.Type())
		}
		return of(version)
	}
	return versions{get(v.base), get(v.winner), get(v.other), get(v.silent)}
}

func (v versions) winnerDecides() bool { return !equal(v.winner, v.base) || !equal(v.winner, v.silent) }

// merge returns the merged value, which is invalid for an element that is removed.
func (v versions) merge(r rule) reflect.Value {
	switch kind := v.winner.Kind(); {
	case !v.winnerDecides():
		return v.other
	case !v.other.IsValid():
		return v.winner
	case kind == reflect.Map:
		return v.mergeMap(r)
	case kind == reflect.Slice && r.key != nil:
		return v.mergeList(r)
	case kind == reflect.Struct && r.byField:
		return v.mergeStruct()
	case kind == reflect.Pointer && r.byField:
		return v.mergePointer()
	}
	return v.winner
}

func (v versions) mergeStruct() reflect.Value {
	t := v.winner.Type()
	merged := reflect.New(t).Elem()
	for i := range t.NumField() {
		field := v.part(func(s reflect.Value) reflect.Value { return s.Field(i) })
		merged.Field(i).Set(field.merge(rules[t.Field(i).Name]))
	}

	winnerDecides := func(name string) bool {
		return v.part(func(s reflect.Value) reflect.Value { return s.FieldByName(name) }).winnerDecides()
	}
	for _, group := range groups[t] {
		if !slices.ContainsFunc(group, winnerDecides) {
			continue
		}
		for _, name := range group {
			merged.FieldByName(name).Set(v.winner.FieldByName(name))
		}
	}
	return merged
}

// mergePointer merges pointers to structs, where nil stands for the zero value.
func (v versions) mergePointer() reflect.Value {
	merged := v.part(func(p reflect.Value) reflect.Value {
		if p.IsNil() {
			return reflect.Zero(p.Type().Elem())
		}
		return p.Elem()
	}).mergeStruct()

	if merged.IsZero() {
		return reflect.Zero(v.winner.Type())
	}
	return merged.Addr()
}

func (v versions) mergeMap(r rule) reflect.Value {
	merged := reflect.MakeMap(v.winner.Type())
	for _, key := range slices.Concat(v.winner.MapKeys(), v.other.MapKeys()) {
		element := v.part(func(m reflect.Value) reflect.Value { return m.MapIndex(key) })
		merged.SetMapIndex(key, element.merge(r))
	}

	if merged.Len() == 0 {
		return reflect.Zero(merged.Type())
	}
	return merged
}

// mergeList merges lists by the keys of their elements. The order is the winner's if the winner has changed the list or
// brings an element back. Otherwise the order stays, because another order would replace containers.
func (v versions) mergeList(r rule) reflect.Value {
	elements := v.part(func(list reflect.Value) reflect.Value {
		m := reflect.MakeMap(reflect.MapOf(reflect.TypeFor[string](), list.Type().Elem()))
		for i, key := range r.keys(list) {
			m.SetMapIndex(reflect.ValueOf(key), list.Index(i))
		}
		return m
	}).mergeMap(rule{byField: r.byField})

	winners, others := r.keys(v.winner), r.keys(v.other)
	order := slices.Concat(others, winners)
	losesFirst := len(winners) > 0 && !elements.MapIndex(reflect.ValueOf(winners[0])).IsValid() // such as the primary port
	if !losesFirst && (!equal(v.winner, v.base) || elements.Len() > len(others)) {
		order = slices.Concat(winners, others)
	}

	merged := reflect.Zero(v.winner.Type())
	seen := map[string]bool{}
	for _, key := range order {
		if element := elements.MapIndex(reflect.ValueOf(key)); element.IsValid() && !seen[key] {
			merged = reflect.Append(merged, element)
		}
		seen[key] = true
	}
	return merged
}

// keys returns a unique key for each element of a list. Duplicates are numbered.
func (r rule) keys(list reflect.Value) (all []string) {
	count := map[string]int{}
	for i := range list.Len() {
		key := r.key(list.Index(i))
		all = append(all, strconv.Itoa(count[key])+" "+key)
		count[key]++
	}
	return all
}

func equal(a, b reflect.Value) bool {
	switch {
	case !a.IsValid() || !b.IsValid():
		return a.IsValid() == b.IsValid()
	case isCollection(a) && a.Len()+b.Len() == 0, reflect.DeepEqual(a.Interface(), b.Interface()):
		return true
	}

	x, errX := json.Marshal(a.Interface())
	y, errY := json.Marshal(b.Interface())
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

func isCollection(v reflect.Value) bool { return v.Kind() == reflect.Slice || v.Kind() == reflect.Map }

// Equal reports whether the brain would store the same for a and b. Nil and empty lists and maps are equal.
func Equal[T any](a, b T) bool { return equal(reflect.ValueOf(a), reflect.ValueOf(b)) }
