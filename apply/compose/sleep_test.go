package compose_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestSleep(t *testing.T) {
	for service, want := range map[string]string{
		"":                                  "10m0s stop",
		"x-lattice: {sleep_after: 1h}":      "1h0m0s stop",
		"x-lattice: {sleep_after: 0}":       "0s stop",
		"x-lattice: {sleep_mode: never}":    "10m0s never",
		"network_mode: host":                "0s ",
		"x-lattice: {sleep_after: quickly}": "sleep_after must be a duration",
	} {
		p, err := load(t, "x-lattice: {sleep_after: 10m, sleep_mode: stop}\nservices:\n  web:\n    image: web\n    "+service, nil)
		if err != nil {
			t.Fatal(err)
		}
		a := p.Specs[0].App
		if got := fmt.Sprint(a.SleepAfter, " ", a.SleepMode, p.Unsupported); !strings.HasPrefix(got, want+"[]") &&
			!strings.Contains(strings.Join(p.Unsupported, ""), want) {
			t.Errorf("%s: got %s, want %s", service, got, want)
		}
	}
}
