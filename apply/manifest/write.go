package manifest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"lattice/app"
	"lattice/apply/yaml"
)

// Write returns apps in the format of Parse, each as a separate document. Default values are omitted. Without showEnv,
// variables have no values, so that applying the file keeps the current values.
func Write(apps []app.App, showEnv bool) ([]byte, error) {
	var out bytes.Buffer
	for i, a := range apps {
		if i > 0 {
			out.WriteString("---\n")
		}
		b, err := encodeApp(a, showEnv)
		if err != nil {
			return nil, fmt.Errorf("write the app %q: %w", a.Name, err)
		}
		b, err = yaml.FromJSON(b)
		if err != nil {
			return nil, fmt.Errorf("write the app %q: %w", a.Name, err)
		}
		out.Write(b)
	}

	return out.Bytes(), nil
}

// WriteJSON is like Write, but returns a single JSON document with a list of apps.
func WriteJSON(apps []app.App, showEnv bool) ([]byte, error) {
	list := make([]json.RawMessage, len(apps))
	for i, a := range apps {
		var err error
		if list[i], err = encodeApp(a, showEnv); err != nil {
			return nil, fmt.Errorf("write the app %q: %w", a.Name, err)
		}
	}

	b, err := encode(map[string]any{"apps": list})
	if err != nil {
		return nil, err
	}

	var out bytes.Buffer
	err = json.Indent(&out, b, "", "  ")
	return append(out.Bytes(), '\n'), err
}

// encodeApp returns a as JSON for a file, with fields in the order of app.App.
func encodeApp(a app.App, showEnv bool) ([]byte, error) {
	a = a.WithDefaults()
	a.Follow = a.Follow.Settings()
	a.Follow.HostAccess = false                     // only an admin's command grants it
	for _, name := range a.UnusedVolumeSettings() { // of volumes that an update or a rollback has unmounted
		delete(a.VolumeSettings, name)
	}

	usual := app.App{}.WithDefaults()
	was, is := reflect.ValueOf(usual), reflect.ValueOf(a)
	out := []byte("{")
	for _, f := range yaml.JSONFields(is.Type()) {
		name := f.Name
		value := is.FieldByIndex(f.Index)
		always := name == "name" || name == "image" || name == "instances"
		if slices.Contains(readOnlyFields, name) || (!always && equalValues(value, was.FieldByIndex(f.Index))) {
			continue
		}

		v := value.Interface()
		if name == "env" && !showEnv {
			v = withoutValues(a.Env)
		}

		b, err := encode(v)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		out = append(append(append(out, '"'), name...), `":`...)
		out = append(out, b...)
	}

	return append(out, '}'), nil
}

// equalValues reports whether a and b are equal, treating nil and empty alike.
func equalValues(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.Slice, reflect.Map:
		if a.Len() == 0 && b.Len() == 0 {
			return true
		}
	}
	return reflect.DeepEqual(a.Interface(), b.Interface())
}

// withoutValues returns the names in env with null values.
func withoutValues(env map[string]string) map[string]any {
	all := make(map[string]any, len(env))
	for name := range env {
		all[name] = nil
	}
	return all
}

func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return bytes.TrimSpace(b.Bytes()), err
}
