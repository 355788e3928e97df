package template

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"lattice/apply/compose"
	"lattice/internal/lazy"
)

// envPrefix keeps the project's variables apart from the template's own, which may have the same names.
const envPrefix = "env."

var (
	composeVariable = lazy.Regexp(`\$\$|\$\{?(\w+)`)
	notInNames      = lazy.Regexp(`[^a-zA-Z0-9]+`)
)

// defines reports whether a placeholder is the template's, and not one for Compose or a shell.
func (c *converter) defines(expression string) bool {
	_, isVariable := c.variables[expression]
	return isVariable || isGenerator(expression)
}

// exportUsedVariables passes on the variables that the Compose file uses although env lacks them. Otherwise some passwords would be empty.
func (c *converter) exportUsedVariables() {
	eachScalar(c.root, func(n *yaml.Node) {
		for _, match := range composeVariable().FindAllStringSubmatch(n.Value, -1) {
			name := match[1]
			_, isDefined := c.variables[name]
			_, isExported := c.env[name]
			if isDefined && !isExported && !compose.IsOption(name) {
				c.env[name] = reference(name)
			}
		}
	})
}

// export returns the name of a variable of the project that has the value of a placeholder, and adds one if necessary.
func (c *converter) export(expression string) string {
	_, hasOneValue := c.variables[expression] // whereas each use of a generator gives a new one
	for _, name := range slices.Sorted(maps.Keys(c.env)) {
		if hasOneValue && c.env[name] == reference(expression) {
			return name
		}
	}

	name := unusedName(strings.ToUpper(notInNames().ReplaceAllString(expression, "_")), func(name string) bool {
		_, isTaken := c.env[name]
		return isTaken
	})
	c.env[name] = reference(expression)
	return name
}

func (c *converter) generateVariables() error {
	definitions := maps.Clone(c.variables)
	known := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(c.env)) {
		definitions[envPrefix+name] = c.qualify(name)
		value, isKnown := c.target.Known[name]
		if !isKnown {
			continue
		}

		known[envPrefix+name] = value
		if origin := c.originOf(c.env[name]); origin != "" { // so that a known password also gets into the database's URL
			known[origin] = value
		}
	}

	values, secrets, err := generateAll(definitions, Options{Known: known, Domain: c.hosts[0]})
	if err != nil {
		return err
	}

	c.result.Generated = secrets
	c.result.Variables = map[string]string{}
	for name := range c.env {
		c.result.Variables[name] = values[envPrefix+name]
	}
	return nil
}

// originOf returns the template's variable of which a definition is a mere copy, or "".
func (c *converter) originOf(definition string) (origin string) {
	for range len(c.variables) { // definitions may form a cycle
		name := strings.Trim(definition, "${}")
		next, isVariable := c.variables[name]
		if !isVariable || definition != reference(name) {
			break
		}
		origin, definition = name, next
	}
	return origin
}

// qualify returns the definition of one of the project's variables for Generate. As in an env file, it can use the others.
func (c *converter) qualify(owner string) string {
	return placeholder().ReplaceAllStringFunc(c.env[owner], func(text string) string {
		name, fallback, _ := strings.Cut(expressionOf(text), ":-")
		switch {
		case c.defines(expressionOf(text)):
			return text
		case name != owner && c.env[name] != "":
			return reference(envPrefix + name)
		}
		return fallback
	})
}
