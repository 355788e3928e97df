package apply

import (
	"context"
	"fmt"

	"lattice/apply/compose"
)

// secretContent is the content that a deployment gives a secret.
type secretContent struct {
	name    string
	content []byte
	inUse   bool // apps have it, and get new containers
}

// compareSecrets returns the files' secrets that have changed, and records them in state.
func (e *Engine) compareSecrets(ctx context.Context, f *Files, state *State) (changed []secretContent, err error) {
	state.ChangedSecrets = map[string][]string{}
	for _, s := range f.secrets {
		content, err := readSecretOf(s)
		if err != nil {
			return nil, err
		}

		change, err := e.Brain.SetSecret(ctx, s.Name, content, true)
		if err != nil {
			return nil, fmt.Errorf("compare the secret %s: %w", s.Name, err)
		}
		if change.Changed {
			changed = append(changed, secretContent{s.Name, content, len(change.Apps) > 0})
			state.ChangedSecrets[s.Name] = change.Apps
		}
	}

	return changed, nil
}

func readSecretOf(s compose.Secret) ([]byte, error) {
	content, err := s.Read()
	if err != nil {
		return nil, fail(BadFile, fmt.Errorf("read the secret %s: %w", s.Name, err))
	}
	return content, nil
}
