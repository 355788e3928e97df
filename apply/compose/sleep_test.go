package compose_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

func TestSleep(t *testing.T) {
	for service, want := range map[string]string{
		"":                                  "10m0s stop []",
		"x-lattice: {sleep_after: 1h}":      "1h0m0s stop []",
		"x-lattice: {sleep_after: 0}":       "0s stop []",
		"x-lattice: {sleep_mode: never}":    "10m0s never []",
		"x-lattice: {sleep_paths: [/up]}":   "10m0s stop [/up]",
		"network_mode: host":                "0s  []",
		"x-lattice: {sleep_after: quickly}": "sleep_after must be a duration",
		"x-lattice: {sleep_paths: /up}":     "sleep_paths must be a list",
	} {
		p, err := load(t, "x-lattice: {sleep_after: 10m, sleep_mode: stop}\nservices:\n  web:\n    image: web\n    "+service, nil)
		if err != nil {
			t.Fatal(err)
		}
		a := p.Specs[0].App
		got := cmp.Or(strings.Join(p.Unsupported, "\n"), fmt.Sprintf("%s %s %s", a.SleepAfter, a.SleepMode, a.SleepPaths))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", service, got, want)
		}
	}
}
