package redact

import (
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"sync"

	"lattice/app"
)

// A secretKind is the value of the struct tag "secret", which marks a field that holds secrets. The
// field is a string, or a slice or map of strings; a map's keys aren't secret. All redaction follows
// from this tag, so a new field needs nothing else.
type secretKind string

const (
	secretValue    secretKind = "value"    // the whole string
	secretPassword secretKind = "password" // the part after the colon in USER:HASH
	secretURL      secretKind = "url"      // all of a URL but its scheme and host
	secretOption   secretKind = "option"   // a header's value, in a line of RouteOptions.KeyValues
	secretDigest   secretKind = "digest"   // a digest of a user's files, which can confirm a guess of their content

	// secretCommand is a command line, into which files fill passwords as readily as into variables. Only ForViewer hides it,
	// because everybody else needs to see it without asking.
	secretCommand secretKind = "command"
)

// ForViewer returns v for display to a viewer, with RedactedValue in place of every secret at any depth. Commands, and the
// output of builds and deploys, are also withheld; see outputHolder. v is not modified, but the parts without secrets
// are shared with the result.
func ForViewer[T any](v T) T {
	mask := func(secretKind, string) string { return app.RedactedValue }
	return mapWith(v, secretMapper{secret: mask, withCommands: true, isForViewer: true})
}

// HideSecrets is like ForViewer, but for users who may know the secrets and simply haven't asked. Secrets become
// HiddenValue, and digests are kept.
func HideSecrets[T any](v T) T {
	return mapSecrets(v, func(kind secretKind, secret string) string {
		if kind == secretDigest {
			return secret
		}
		return app.HiddenValue
	})
}

// SecretsIn returns the secrets in v, in no particular order.
func SecretsIn(v any) (all []string) {
	mapSecrets(v, func(_ secretKind, secret string) string {
		all = append(all, secret)
		return secret
	})
	return all
}

// Rewrite returns v with f applied to every value and every word of a command that may have a secret. It doesn't modify v.
func Rewrite[T any](v T, f func(text string) string) T {
	return mapWith(v, secretMapper{
		withCommands: true,
		secret: func(kind secretKind, text string) string {
			if kind == secretValue || kind == secretCommand {
				return f(text)
			}
			return text
		},
	})
}

// A secretMapper replaces the secrets in a value.
type secretMapper struct {
	secret       func(kind secretKind, secret string) string // returns the replacement
	withCommands bool
	isForViewer  bool
}

func mapSecrets[T any](v T, f func(kind secretKind, secret string) string) T {
	return mapWith(v, secretMapper{secret: f})
}

func mapWith[T any](v T, f secretMapper) T {
	var out T
	reflect.ValueOf(&out).Elem().Set(f.walk(reflect.ValueOf(&v).Elem(), ""))
	return out
}

// walk returns a copy of v with its secrets replaced. kind is the tag of the field that v is part of.
func (m secretMapper) walk(v reflect.Value, kind secretKind) reflect.Value {
	if (kind == "" && !mayHoldSecrets(v.Type())) || v.IsZero() || (kind == secretCommand && !m.withCommands) {
		return v
	}
	if m.isForViewer && kind == secretCommand && v.Kind() == reflect.Slice {
		v = v.Slice(0, min(v.Len(), 1)) // one mask for all words
	}

	out := reflect.New(v.Type()).Elem()
	switch v.Kind() {
	case reflect.String:
		out.SetString(m.replace(kind, v.String()))
	case reflect.Pointer:
		out.Set(reflect.New(v.Type().Elem()))
		out.Elem().Set(m.walk(v.Elem(), kind))
	case reflect.Interface:
		out.Set(m.walk(v.Elem(), kind))
	case reflect.Slice:
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			out.Index(i).Set(m.walk(v.Index(i), kind))
		}
	case reflect.Map:
		out.Set(reflect.MakeMapWithSize(v.Type(), v.Len()))
		for it := v.MapRange(); it.Next(); {
			value := m.walk(it.Value(), kind)
			if value.Kind() == reflect.String && kind == secretValue && value.IsZero() { // an empty variable is a secret, too
				value = reflect.ValueOf(m.secret(kind, "")).Convert(value.Type())
			}
			out.SetMapIndex(it.Key(), value)
		}
	case reflect.Struct:
		out.Set(v)
		for _, field := range secretFields(v.Type()) {
			out.Field(field.index).Set(m.walk(v.Field(field.index), field.kind))
		}
		if holder, ok := out.Addr().Interface().(outputHolder); ok && m.isForViewer {
			holder.WithholdOutput()
		}
	default:
		panic(fmt.Sprintf("a field of type %s can't have the tag secret", v.Type()))
	}

	return out
}

// replace returns text with its secret part replaced.
func (m secretMapper) replace(kind secretKind, text string) string {
	switch kind {
	case secretValue, secretDigest, secretCommand:
		return m.secret(kind, text)
	case secretPassword:
		if user, hash, ok := strings.Cut(text, ":"); ok {
			return user + ":" + m.secret(kind, hash)
		}
		return m.secret(kind, text)
	case secretURL:
		u, err := url.Parse(text)
		switch {
		case err != nil || u.Host == "":
			return m.secret(kind, text)
		case strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment == "" && u.User == nil:
			return u.Scheme + "://" + u.Host
		}
		return u.Scheme + "://" + u.Host + "/" + m.secret(kind, text)
	case secretOption:
		key, _, _ := strings.Cut(text, "=")
		if name, value, ok := strings.Cut(text, ": "); ok && strings.HasSuffix(key, "-header") {
			return name + ": " + m.secret(kind, value)
		}
		return text
	}
	panic(fmt.Sprintf("unknown struct tag secret:%q", kind))
}

// A secretField is a field that has the tag, or whose type may hold secrets.
type secretField struct {
	index int
	kind  secretKind // empty: it has no tag
}

var secretFieldsOf sync.Map // from the reflect.Type of a struct to []secretField

func secretFields(t reflect.Type) []secretField {
	if fields, ok := secretFieldsOf.Load(t); ok {
		return fields.([]secretField)
	}

	var fields []secretField
	for i := range t.NumField() {
		if f := t.Field(i); fieldHoldsSecrets(f, map[reflect.Type]bool{}) {
			fields = append(fields, secretField{i, secretKind(f.Tag.Get("secret"))})
		}
	}

	secretFieldsOf.Store(t, fields)
	return fields
}

func mayHoldSecrets(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return mayHoldSecrets(t.Elem())
	case reflect.Struct:
		return len(secretFields(t)) > 0 || holdsOutput(t)
	}
	return t.Kind() == reflect.Interface
}

func holdsOutput(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[outputHolder]())
}

// fieldHoldsSecrets reports whether f has the tag or contains a field with it. seen stops the search in recursive types.
func fieldHoldsSecrets(f reflect.StructField, seen map[reflect.Type]bool) bool {
	if !f.IsExported() {
		return false
	}

	t := f.Type
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Array || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if f.Tag.Get("secret") != "" || t.Kind() == reflect.Interface || holdsOutput(t) {
		return true
	}
	if t.Kind() != reflect.Struct || seen[t] {
		return false
	}

	seen[t] = true
	for field := range t.Fields() {
		if fieldHoldsSecrets(field, seen) {
			return true
		}
	}
	return false
}

// An outputHolder has the output of a build or deploy in fields that can't have the tag secret, because editors need to
// see them without asking. ForViewer calls WithholdOutput on a shallow copy.
type outputHolder interface{ WithholdOutput() }
