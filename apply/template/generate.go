package template

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/app"
	"lattice/internal/lazy"
)

// maxExpansion limits the bytes that all placeholders add, since definitions that refer to each other can grow exponentially.
const maxExpansion = 1 << 20

var placeholder = lazy.Regexp(placeholderSyntax)

const placeholderSyntax = `\$\{([^${}]+)\}`

// Options are the inputs of Generate. The zero value works.
type Options struct {
	// Known has values that already exist. They replace the definitions with the same names, and other definitions can refer to them.
	Known map[string]string
	// Domain is the value of ${domain}. The default is "localhost".
	Domain string
}

// Generate returns a value for each definition. In a definition, ${NAME} is the value of another one, or the result of a generator
// such as ${password:32}. Anything else stays as it is. Errors never contain values.
func Generate(definitions map[string]string, opts Options) (map[string]string, error) {
	values, _, err := generateAll(definitions, opts)
	return values, err
}

// generateAll is Generate, and also returns the secrets that it has made.
func generateAll(definitions map[string]string, opts Options) (map[string]string, []app.GeneratedSecret, error) {
	r := &resolver{Options: opts, definitions: definitions, values: map[string]string{}}
	for _, name := range slices.Sorted(maps.Keys(definitions)) {
		value, err := r.value(name)
		if err != nil {
			return nil, nil, fmt.Errorf("can't generate the variable %s: %w", name, err)
		}
		r.values[name] = value
	}
	return r.values, r.secrets, nil
}

// A resolver evaluates each definition once.
type resolver struct {
	Options
	definitions map[string]string
	values      map[string]string
	stack       []string // the definitions that are being evaluated
	expanded    int      // bytes
	secrets     []app.GeneratedSecret
}

func (r *resolver) has(name string) bool {
	_, known := r.Known[name]
	_, defined := r.definitions[name]
	return known || defined
}

func (r *resolver) value(name string) (string, error) {
	if value, ok := r.Known[name]; ok {
		return value, nil
	}
	if value, ok := r.values[name]; ok {
		return value, nil
	}
	if slices.Contains(r.stack, name) {
		return "", fmt.Errorf("the definitions of %s refer to each other", strings.Join(r.stack, ", "))
	}

	r.stack = append(r.stack, name)
	defer func() { r.stack = r.stack[:len(r.stack)-1] }()

	var err error
	r.values[name] = placeholder().ReplaceAllStringFunc(r.definitions[name], func(text string) string {
		if err != nil {
			return ""
		}

		text, err = r.evaluate(name, expressionOf(text))
		r.expanded += len(text)
		if r.expanded > maxExpansion {
			err = fmt.Errorf("the values are larger than %d KiB", maxExpansion>>10)
		}
		return text
	})
	return r.values[name], err
}

// evaluate returns the value of a placeholder in the definition of owner. In password = "${password}", it means the generator.
func (r *resolver) evaluate(owner, expression string) (string, error) {
	switch {
	case expression != owner && r.has(expression):
		return r.value(expression)
	case isGenerator(expression):
		return r.generate(expression)
	}
	return reference(expression), nil
}

func expressionOf(placeholder string) string { return placeholder[2 : len(placeholder)-1] }

func reference(name string) string { return "${" + name + "}" }
