package compose

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"lattice/app"
)

func TestParsePastedEnvFile(t *testing.T) {
	t.Setenv("OF_THE_BRAIN", "secret")
	type values = map[string]string
	for _, tt := range []struct {
		name, text string
		want       values // nil: an error
		undefined  string
	}{
		{"comments and export", "# mail\r\nexport A=1 # one\r\n\r\nB='#2'", values{"A": "1", "B": "#2"}, ""},
		{"several lines", "KEY=\"a\nb\"", values{"KEY": "a\nb"}, ""},
		{"an earlier line", "A=1\nB=${A}2", values{"A": "1", "B": "12"}, ""},
		{"the brain's environment", "A=x$OF_THE_BRAIN\nOF_THE_BRAIN\n", values{"A": "x"}, "OF_THE_BRAIN"},
		{"nested defaults", "A=" + strings.Repeat("${B:-", 200) + "x" + strings.Repeat("}", 200), values{"A": "x"}, "B"},
		{"an open quote", "A=\"sesame", nil, ""},
		{"a value that doubles", "A=sesame\n" + strings.Repeat("A=$A$A\n", 80), nil, ""},
		{"too many references", strings.Repeat("A=${B}\n", 201), nil, ""},
		{"long nested defaults", "A=" + strings.Repeat("${B:-", 200) + strings.Repeat("x", 60_000) + strings.Repeat("}", 200), nil, ""},
		{"too much text", "A=" + strings.Repeat("x", maxPastedBytes), nil, ""},
	} {
		got, err := ParsePastedEnvFile(tt.text)
		if errors.Is(err, app.ErrInvalid) != (tt.want == nil) || (err != nil && strings.Contains(err.Error(), "sesame")) {
			t.Errorf("%s: got the error %v", tt.name, err)
		}
		if !maps.Equal(got.Values, tt.want) || strings.Join(got.Undefined, " ") != tt.undefined {
			t.Errorf("%s: got %q, want %q, and %q undefined", tt.name, got, tt.want, tt.undefined)
		}
	}
}

func FuzzParsePastedEnvFile(f *testing.F) {
	f.Add("export A='1'\nB=\"${A:-2}\n$A\" # three")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := ParsePastedEnvFile(text); err != nil && !errors.Is(err, app.ErrInvalid) {
			t.Errorf("got %v, want an ErrInvalid", err)
		}
	})
}
