package compose

import (
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/compose-spec/compose-go/v2/tree"
)

// A new version of the specification must not bring attributes that are silently ignored.
func TestEveryAttributeIsDecided(t *testing.T) {
	known := tree.NewMatcher(supported()...)
	specified := schema.AttributePaths()
	for _, path := range specified {
		if known.Matches(path) {
			continue
		}
		if _, refusal := judge(loader.UnsupportedAttribute{Path: path, Value: "x"}); refusal == unknownAttribute {
			t.Errorf("%s: say in attributes.go what becomes of it", path)
		}
	}

	lists := []string{converted, harmless}
	for _, d := range differences {
		lists = append(lists, d.attributes)
	}

	for _, r := range refusals {
		lists = append(lists, r.attributes)
	}

	seen := map[string]bool{}
	exists := tree.NewMatcher(specified...)
	for a := range strings.FieldsSeq(strings.Join(lists, " ")) {
		if !exists.Matches(pattern(a)) {
			t.Errorf("%s is in attributes.go, but not in the specification", a)
		}
		if seen[a] {
			t.Errorf("%s is in attributes.go twice", a)
		}
		seen[a] = true
	}
}
