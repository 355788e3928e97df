package migrations

import (
	"maps"
	"testing"
)

func TestConvertInstalledConfig(t *testing.T) {
	const installed = "# Written by `lattice install cell`, which keeps what you change here;\n"
	type settings = map[string]any
	for name, tt := range map[string]struct {
		text       string
		have, want settings
	}{
		"former keys": {installed,
			settings{"tls-folder": "/certs", "evacuate-on-stop": "true", "evacuate-timeout": "7m", "zone": "a"},
			settings{"tls-dir": "/certs", "drain-on-stop": "true", "drain-on-stop-timeout": "7m", "zone": "a"}},
		"both keys":     {installed, settings{"tls-folder": "/old", "tls-dir": "/new"}, settings{"tls-dir": "/new"}},
		"today's keys":  {installed, settings{"tls-dir": "/certs"}, settings{"tls-dir": "/certs"}},
		"a user's file": {"zone: a\n" + installed, settings{"tls-folder": "/certs"}, settings{"tls-folder": "/certs"}},
	} {
		ConvertInstalledConfig(tt.text, tt.have)
		if !maps.Equal(tt.have, tt.want) {
			t.Errorf("%s: got %v, want %v", name, tt.have, tt.want)
		}
	}
}
