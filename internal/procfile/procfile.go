// Package procfile reads a Procfile as buildpacks do.
package procfile

import (
	"regexp"
	"strings"
)

var typeSyntax = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,62}$`)

// IsType reports whether name is a valid process type.
func IsType(name string) bool { return typeSyntax.MatchString(name) }

// Commands returns the commands in lines such as "worker: bin/work", by process type. Other lines are skipped. If a
// type appears more than once, the last command wins.
func Commands(text string) map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(text) {
		kind, command, _ := strings.Cut(line, ":")
		if command = strings.TrimSpace(command); IsType(kind) && command != "" {
			all[kind] = command
		}
	}
	return all
}
