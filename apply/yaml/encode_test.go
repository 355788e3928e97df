package yaml_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"lattice/apply/yaml"
)

// What is written must be the same when it's read again, by older parsers too.
func TestFromJSON(t *testing.T) {
	want := map[string]string{
		"a": "yes", "b": "1.10", "c": "\x7f\u0085\ufeff\u2028\x1b", "d": "x\n y\n\n", "e": " ", "f": "😀", "yes": "a:b",
	}
	data, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}

	text, err := yaml.FromJSON(data)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(text), `a: "yes"`) {
		t.Errorf("got\n%s\nwant quotes around yes", text)
	}

	docs, err := yaml.Documents(text)
	if err != nil {
		t.Fatal(err)
	}

	var got map[string]string
	if err := yaml.Decode(docs[0], &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, %v, want %q from\n%s", got, err, want, text)
	}
}

func TestLongValuesStayOnOneLine(t *testing.T) {
	long := strings.Repeat("word ", 100) + "end"
	text, err := yaml.FromJSON([]byte(`{"list": ["` + long + `"]}`))
	if want := "list:\n  - \"" + long + "\"\n"; err != nil || string(text) != want {
		t.Errorf("got %q, %v, want %q", text, err, want)
	}
}
