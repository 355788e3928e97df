package migrations

import "strings"

// RenamedSettings maps the keys that a node's settings had before version 0.2.0 to today's.
var RenamedSettings = map[string]string{
	"tls-folder":       "tls-dir",
	"evacuate-on-stop": "drain-on-stop",
	"evacuate-timeout": "drain-on-stop-timeout",
}

// ConvertInstalledConfig gives the settings from a configuration file today's keys, if 'lattice install' has written that text. This
// happens at each start, because the service may not write the file. The next 'lattice install' saves the result.
func ConvertInstalledConfig(text string, settings map[string]any) {
	if !strings.HasPrefix(text, "# Written by `lattice install ") {
		return
	}

	for former, key := range RenamedSettings {
		if value, isSet := settings[former]; isSet && settings[key] == nil {
			settings[key] = value
		}
		delete(settings, former)
	}
}
