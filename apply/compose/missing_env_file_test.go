package compose_test

import (
	"errors"
	"testing"

	"lattice/app/provided"
	"lattice/apply/compose"
)

func TestWhoNeedsAMissingEnvFile(t *testing.T) {
	const text = `services: {web: {image: x}, job: {image: x, env_file: .env}, report: {image: x, depends_on: [job]}}`
	files := []compose.File{{Name: "compose.yaml", Content: []byte(text)}}
	ofFork := map[string]string{provided.ForkOf: "shop"}
	for name, c := range map[string]struct {
		options compose.Options
		fails   bool
	}{
		"all services":         {compose.Options{}, true},
		"another service":      {compose.Options{Services: []string{"web"}}, false},
		"one that needs it":    {compose.Options{Services: []string{"report"}}, true},
		"a push":               {compose.Options{Stored: compose.Stored{OnBrain: true}}, true},
		"a preview":            {compose.Options{Stored: compose.Stored{OnBrain: true, Provided: ofFork}}, false},
		"a fork, from a shell": {compose.Options{Stored: compose.Stored{Provided: ofFork}}, true},
	} {
		_, err := compose.LoadWith(t.Context(), nil, t.TempDir(), files, nil, c.options)
		if errors.Is(err, compose.ErrEnvFile) != c.fails || (err != nil) != c.fails {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
