package app

import (
	"slices"
	"strings"
)

// TokenGenerator is the GeneratedSecret.Generator of a JSON Web Token.
const TokenGenerator = "jwt"

// A GeneratedSecret is a random value that Lattice has made for a template. Variables of the project contain it.
type GeneratedSecret struct {
	Generator string `json:"generator"`                    // as in the template, such as password:32
	Value     string `json:"value" secret:"value"`         // as the project has it
	Key       string `json:"key,omitempty" secret:"value"` // what a token is signed with

	// Seed and the name of a fork decide the fork's value. So the data of a removed fork still fits when it's brought back.
	Seed string `json:"seed" secret:"value"`
}

// IsToken reports whether s is a JSON Web Token.
func (s GeneratedSecret) IsToken() bool { return s.Generator == TokenGenerator }

// NamesIn returns the sorted names of the variables in env that contain s.
func (s GeneratedSecret) NamesIn(env map[string]string) (names []string) {
	for name, value := range env {
		if strings.Contains(value, s.Value) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// GeneratedIn returns those of the secrets that a variable in env contains.
func GeneratedIn(env map[string]string, secrets []GeneratedSecret) []GeneratedSecret {
	return slices.DeleteFunc(slices.Clone(secrets), func(s GeneratedSecret) bool { return len(s.NamesIn(env)) == 0 })
}
