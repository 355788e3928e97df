// Package procfile reads the Procfile in which an app lists its processes.
package procfile

import (
	"strings"

	"lattice/internal/lazy"
)

var typeSyntax = lazy.Regexp(`^[A-Za-z0-9][\w.-]{0,62}$`)

// IsType reports whether name is a valid process type.
func IsType(name string) bool { return typeSyntax().MatchString(name) }

// Parse returns the commands in lines such as "worker: bin/work", by process type. If a type appears more than once, the last command wins.
// ignored has the numbers of the other lines, from 1, without empty lines and comments.
func Parse(text string) (commands map[string]string, ignored []int) {
	commands = map[string]string{}
	for i, line := range strings.Split(strings.TrimPrefix(text, "\uFEFF"), "\n") {
		line = strings.TrimSpace(line)
		kind, command, _ := strings.Cut(line, ":")
		kind, command = strings.TrimSpace(kind), strings.TrimSpace(command)
		switch {
		case IsType(kind) && command != "":
			commands[kind] = command
		case line != "" && line[0] != '#':
			ignored = append(ignored, i+1)
		}
	}
	return commands, ignored
}

// Commands is Parse for callers that skip other lines.
func Commands(text string) map[string]string {
	commands, _ := Parse(text)
	return commands
}

// IsPlain reports whether every process type is at the start of its line, and directly before the colon. Buildpacks may skip others.
func IsPlain(text string) bool {
	for line := range strings.Lines(text) {
		if kind, _, _ := strings.Cut(line, ":"); len(Commands(line)) > 0 && !IsType(kind) {
			return false
		}
	}
	return true
}
