package yaml_test

import (
	"errors"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply/yaml"
)

func TestAliasesAreLimited(t *testing.T) {
	repeated := func(text string, n int) string { return "a: &a " + text + "\nb: [" + strings.Repeat("*a,", n) + "]\n" }
	long := strings.Repeat("x", 100_000)
	for _, tt := range []struct {
		name, file string
		ok         bool
	}{
		{"a few aliases", repeated(long, 5), true},
		{"much text without aliases", strings.Repeat("- "+long+"\n", 20), true},
		{"a long value", repeated(long, 11), false},
		{"a long key", repeated("{? "+long+" : 1}", 11), false},
		{"a merged mapping", "a: &a {x: " + long + "}\nb: [" + strings.Repeat("{<<: *a},", 11) + "]", false},
		{"many values", repeated("["+strings.Repeat("1,", 1000)+"]", 101), false},
		{"many documents", strings.Repeat(repeated("["+strings.Repeat("1,", 1000)+"]", 50)+"---\n", 3), false},
		{"an anchor of an earlier document", "a: &a " + long + "\n" + strings.Repeat("---\nb: *a\n", 11), false},
		{"an alias of itself", "a: &a [*a]", false},
	} {
		_, err := yaml.Documents([]byte(tt.file))
		if tt.ok != (err == nil) || !tt.ok && !errors.Is(err, app.ErrInvalid) || tt.ok != (yaml.CheckAliases([]byte(tt.file)) == nil) {
			t.Errorf("%s: got %v, want accepted: %v", tt.name, err, tt.ok)
		}
	}
}
