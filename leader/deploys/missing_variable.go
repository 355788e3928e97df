package deploys

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"lattice/internal/lazy"
)

const variableName = `([A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+)`

var requiredVariable = lazy.Regexp(`required variable (\w+)`) // in compose-go's words

// harmlessLine matches the lines that are about something else, or about what the program does without.
var harmlessLine = lazy.Regexp(`(?im)^.*\b(column|field|skip|warn|optional|default|disabl|ignor).*$`)

// complaints match the words in which programs commonly say that they lack a variable, whose name is the group.
var complaints = []func() *regexp.Regexp{
	lazy.Regexp(`(?:KeyError: |key not found: |UndefinedValueError: )['"]?` + variableName),
	lazy.Regexp(variableName + `['"\x60]?:? (?i:(?:environment variable |env var )?(?:is |was )?` +
		`(?:not set|not defined|not found|not provided|undefined|unset|missing|required|must be set|parameter not set|unbound variable))`),
	lazy.Regexp(`(?i:missing|required|please set|set the|environment variable not found|could not resolve placeholder)` +
		`(?i: (?:required|environment|env|variable|var|key))*:? ['"\x60]?` + variableName),
}

// missingVariables returns the sorted names of the variables that a program's output complains of, unless they are set.
func missingVariables(output string, set map[string]string) (names []string) {
	output = harmlessLine().ReplaceAllString(output, "")
	for _, pattern := range complaints {
		for _, match := range pattern().FindAllStringSubmatch(output, 10) {
			if set[match[1]] == "" {
				names = append(names, match[1])
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// adviseOnMissing returns lines to append to an error, which say how a project gets the variables with these names. It returns "" for none.
func adviseOnMissing(project string, names []string) string {
	if len(names) == 0 {
		return ""
	}

	advice := fmt.Sprintf("\nIt seems to lack a variable: run 'ltc env set --project %s %s=VALUE', and deploy again.",
		project, strings.Join(names, "=VALUE "))
	for _, name := range names {
		if name == "DATABASE_URL" || name == "REDIS_URL" {
			advice += fmt.Sprintf("\nIf the database runs in Lattice, don't set %s: run 'ltc database bind APP DATABASE --project %s'.",
				name, project)
		}
	}
	return advice
}
