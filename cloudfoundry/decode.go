package cloudfoundry

import (
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"strconv"
	"strings"
)

// decode reads the JSON body into v. An empty body leaves v unchanged.
func (c *call) decode(v any) error {
	if len(c.body) == 0 {
		return nil
	}

	var wrong *json.UnmarshalTypeError
	switch err := unmarshal(c.body, v); {
	case errors.As(err, &wrong) && wrong.Field != "" && !strings.HasPrefix(c.r.URL.Path, "/v1/"): // to the Receptor, it is invalid JSON
		field := strings.ToLower(wrong.Field)
		return unprocessable("%s%.200s must be %s", strings.ToUpper(field[:1]), field[1:], jsonKind(wrong.Type))
	case err != nil:
		return parseError(err)
	}
	return nil
}

func parseError(err error) error {
	return &apiError{http.StatusBadRequest, 1001, "CF-MessageParseError", "Request invalid due to parse error: " + err.Error()}
}

// unmarshal is json.Unmarshal, except that it takes "5" where v has a number, as Cloud Foundry does.
func unmarshal(data []byte, v any) error {
	err := json.Unmarshal(data, v)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Value == "string" {
		return json.Unmarshal(unquoteNumbers(data, reflect.TypeOf(v)), v)
	}
	return err
}

// The names that errors use for the JSON equivalents of Go types.
const (
	jsonInteger = "an integer"
	jsonArray   = "an array"
	jsonObject  = "an object"
)

func jsonKind(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Pointer:
		return jsonKind(t.Elem())
	case zero.CanInt(), zero.CanUint(), zero.CanFloat():
		return jsonInteger
	case t.Kind() == reflect.Bool:
		return "a boolean"
	case t.Kind() == reflect.Slice:
		return jsonArray
	case t.Kind() == reflect.Map, t.Kind() == reflect.Struct:
		return jsonObject
	}

	return "a string"
}

// unquoteNumbers removes the quotes from whole numbers in valid JSON wherever t expects a number. Values that don't fit
// t, and types with their own decoders, are left unchanged.
func unquoteNumbers(data json.RawMessage, t reflect.Type) json.RawMessage {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch reflect.New(t).Interface().(type) {
	case json.Unmarshaler, encoding.TextUnmarshaler:
		return data
	}

	var quoted string
	var list []json.RawMessage
	var fields map[string]json.RawMessage
	switch kind := jsonKind(t); {
	case kind == jsonInteger && json.Unmarshal(data, &quoted) == nil:
		if n, err := strconv.ParseInt(quoted, 10, 64); err == nil {
			return strconv.AppendInt(nil, n, 10)
		}
	case kind == jsonArray && json.Unmarshal(data, &list) == nil:
		for i := range list {
			list[i] = unquoteNumbers(list[i], t.Elem())
		}
		data, _ = json.Marshal(list) // it was JSON
	case kind == jsonObject && json.Unmarshal(data, &fields) == nil:
		unquoteFields(fields, t)
		data, _ = json.Marshal(fields)
	}

	return data
}

// unquoteFields is unquoteNumbers for the fields of a map or struct.
func unquoteFields(fields map[string]json.RawMessage, t reflect.Type) {
	if t.Kind() == reflect.Map {
		for name, value := range fields {
			fields[name] = unquoteNumbers(value, t.Elem())
		}
		return
	}

	known := reflect.VisibleFields(t)
	for name, value := range fields {
		for _, f := range known {
			if tag, _, _ := strings.Cut(f.Tag.Get("json"), ","); f.IsExported() && strings.EqualFold(cmp.Or(tag, f.Name), name) {
				fields[name] = unquoteNumbers(value, f.Type)
			}
		}
	}
}
