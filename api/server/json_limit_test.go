package server

import (
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"lattice/api"
)

func TestListsInARequestAreLimited(t *testing.T) {
	list := func(element string, n int) string { return "[" + strings.Repeat(element+",", n-1) + element + "]" }
	half := list("null", maxJSONElements/2+1)

	for name, c := range map[string]struct {
		text      string
		isRefused bool
	}{
		"the most":          {list("0", maxJSONElements), false},
		"one more":          {list("0", maxJSONElements+1), true},
		"in several lists":  {`{"a": ` + half + `, "b": {"c": ` + half + `}}`, true},
		"fields of objects": {list(`{"a": 1, "b": 2}`, maxJSONElements), false},
		"in a text":         {`{"a": "\"` + list("0", 2*maxJSONElements) + `"}`, false},
		"after a backslash": {`["\\", ` + list("{}", maxJSONElements) + `]`, true},
	} {
		var v any
		err := decode(json.NewDecoder(&elementLimiter{Reader: iotest.HalfReader(strings.NewReader(c.text))}), &v)
		if errors.Is(err, api.ErrTooLarge) != c.isRefused || (err != nil) != c.isRefused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// Valid JSON has as many elements as encoding/json finds, where an empty list counts as one.
func FuzzElementLimiter(f *testing.F) {
	f.Add(`{"a": [1, [], {"b": "],\"", "c": [null, 2]}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		l := &elementLimiter{Reader: strings.NewReader(text)}
		if _, err := io.Copy(io.Discard, l); err != nil || !json.Valid([]byte(text)) {
			return
		}
		if want := elementsOfValue(t, json.NewDecoder(strings.NewReader(text))); l.elements != want {
			t.Errorf("got %d elements, want %d", l.elements, want)
		}
	})
}

// elementsOfValue reads one valid value.
func elementsOfValue(t *testing.T, dec *json.Decoder) (n int) {
	dec.UseNumber()
	first, err := dec.Token()
	if err != nil {
		t.Fatal(err)
	}
	if _, isContainer := first.(json.Delim); !isContainer {
		return 0
	}

	values := 0
	for ; dec.More(); values++ {
		n += elementsOfValue(t, dec)
	}
	if _, err := dec.Token(); err != nil {
		t.Fatal(err)
	}
	if first == json.Delim('[') {
		n += max(values, 1)
	}
	return n
}
