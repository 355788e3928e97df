package apply

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/apply/compose"
)

// secretContent is the content that a deployment gives a secret.
type secretContent struct {
	name    string
	content []byte
	inUse   bool // apps have it, and get new containers
}

// compareSecrets returns the secrets of the steps' apps that have changed in the files, and records them in state. Other secrets
// aren't read. Builds set their own.
func (e *Engine) compareSecrets(ctx context.Context, f *Files, steps []Step, state *State) (changed []secretContent, err error) {
	state.ChangedSecrets = map[string][]string{}
	for _, s := range f.secrets {
		if !slices.ContainsFunc(steps, func(step Step) bool { return step.mountsSecret(s.Name) }) {
			continue
		}

		p := state.project(app.ProjectOf(s.Name))
		if fork.HasReplaced(p, s.Name) {
			continue
		}

		content, err := readSecretOf(s)
		if err != nil {
			return nil, err
		}
		if p.Fork != nil {
			content = []byte(fork.OwnHosts(p, string(content)))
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

// mountsSecret reports whether the app of s mounts the secret with a unique name.
func (s Step) mountsSecret(name string) bool {
	return slices.ContainsFunc(s.Want.Secrets, func(f app.SecretFile) bool { return s.Want.SecretName(f.Secret) == name })
}

func readSecretOf(s compose.Secret) ([]byte, error) {
	content, err := s.Read()
	if err != nil {
		return nil, fail(BadFile, fmt.Errorf("read the secret %s: %w", s.Name, err))
	}
	return content, nil
}
