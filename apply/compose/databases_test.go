package compose_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply/compose"
)

func TestProvidersBecomeDatabases(t *testing.T) {
	for _, c := range []struct{ db, want, unsupported string }{
		{"provider: {type: postgres}", "[{db postgres }]", ""},
		{"provider: {type: postgres, options: {version: 17}}", "[{db postgres 17}]", ""},
		{"provider: {type: redis, options: {image: 'me/redis:8'}}", "[{db redis me/redis:8}]", ""},
		{"provider: {type: redis, options: {image: a, version: 8}}", "[{db redis a}]", "provider.options.version"},
		{"provider: {type: redis, options: {version: [7, 8]}}", "[{db redis }]", "provider.options.version"},
		{"provider: {type: redis, options: {size: big}}", "[{db redis }]", "provider.options.size"},
		{"provider: {type: redis}, environment: {A: b}", "[{db redis }]", "remove them"},
	} {
		p, err := load(t, "services: {db: {"+c.db+"}, other: {image: a}, web: {image: a, depends_on: [db]}}", nil)
		if err != nil {
			t.Fatalf("%s: %v", c.db, err)
		}

		unsupported := strings.Join(p.Unsupported, "\n")
		isRefusedAsWanted := strings.Contains(unsupported, c.unsupported) && (unsupported == "") == (c.unsupported == "")
		if got := fmt.Sprint(p.Databases); got != c.want || !isRefusedAsWanted {
			t.Errorf("%s: got %s and %q, want %s and %q", c.db, got, unsupported, c.want, c.unsupported)
		}
		for _, s := range p.Specs {
			isBound := slices.Contains(s.App.Services, app.ServiceBinding{Service: "db"})
			if isBound != (s.App.Name == "web") || len(s.DependsOn) > 0 || s.App.Name == "db" {
				t.Errorf("%s: %s has the bindings %v, and depends on %v", c.db, s.App.Name, s.App.Services, s.DependsOn)
			}
		}
	}
}

func FuzzProviderTypes(f *testing.F) {
	f.Add("services: {a: {provider: {type: redis}}, b: {provider: {type: redis}}, c: {image: a}}")
	f.Add("services: [a]\n---\nservices: {a: {provider: b}}")
	f.Fuzz(func(t *testing.T, text string) {
		all := compose.ProviderTypes([]compose.File{{Content: []byte(text)}})
		if slices.Contains(all, "") || len(slices.Compact(slices.Sorted(slices.Values(all)))) != len(all) {
			t.Errorf("%q has the types %q", text, all)
		}
	})
}
