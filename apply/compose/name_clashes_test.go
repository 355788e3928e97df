package compose_test

import (
	"errors"
	"strings"
	"testing"

	"lattice/app"
)

func TestNamesThatWouldClashAreRefused(t *testing.T) {
	long := strings.Repeat("x", app.MaxNameBytes)
	const usesURL = "environment: {URL: '${LATTICE_URL_A_B:-}'}"
	for name, c := range map[string]struct{ file, want string }{
		"services":           {"services: {a.b: {image: x}, a-b: {image: x}}", "services a-b and a.b would both be called a-b"},
		"long services":      {"services: {" + long + "1: {image: x}, " + long + "2: {image: x}}", "would both be called " + long},
		"in another profile": {"services: {web: {image: x}, Web: {image: x, profiles: [p]}}", "services Web and web"},
		"databases": {
			"services: {w: {image: x}, db.1: {provider: {type: postgres}}, db-1: {provider: {type: redis}}}", "services db-1 and db.1",
		},
		"URLs":        {"services: {a-b: {image: x}, a_b: {image: x, " + usesURL + "}}", "their URL in LATTICE_URL_A_B"},
		"unused URLs": {"services: {a-b: {image: x}, a_b: {image: x}}", ""},
		"secrets": {
			"{services: {a: {image: x, secrets: [k.1]}, b: {image: x, secrets: [k_1]}}, secrets: {k.1: {file: a}, k_1: {file: b}}}",
			"secrets k.1 and k_1 would both be called k_1",
		},
		"one secret by two keys": {
			"{services: {a: {image: x, secrets: [a, b]}}, secrets: {a: {external: true, name: k}, b: {external: true, name: k}}}", "",
		},
		"volumes": {
			"{name: p, services: {a: {image: x, volumes: ['V:/v']}, b: {image: x, profiles: [p], volumes: ['v:/v']}}, " +
				"volumes: {V: {}, v: {}}}",
			"volumes p_V and p_v would both be called v",
		},
		"a long project":      {"{name: " + long + "-42, services: {a: {image: x}}}", "such as " + long},
		"the longest project": {"{name: " + long + ", services: {a: {image: x}}}", ""},
	} {
		_, err := load(t, c.file, nil)
		isRefused := errors.Is(err, app.ErrInvalid) && strings.Contains(err.Error(), c.want)
		if (c.want == "" && err != nil) || (c.want != "" && !isRefused) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}

	chosen := map[string]string{"COMPOSE_PROJECT_NAME": long}
	if p, err := load(t, "{name: "+long+"-42, services: {a: {image: x}}}", chosen); err != nil || p.Name != long {
		t.Errorf("with the name that the refusal suggests: got %s and %v", p.Name, err)
	}
}
