package apps

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply/compose"
	"lattice/cli/cmdutil"
)

// newSecretContent is what apply sets a secret to.
type newSecretContent struct {
	name    string
	content []byte
}

// planSecrets finds out which secrets of the files have changed, and adds that to the steps of the
// apps that use them.
func (a *applyCmd) planSecrets(ctx context.Context, d manifests, steps []applyStep) error {
	for _, s := range d.secrets {
		content, err := readSecretOf(s)
		if err != nil {
			return err
		}
		change, err := a.brain.SetSecret(ctx, s.Name, content, true)
		if err != nil {
			return fmt.Errorf("compare the secret %s: %w", s.Name, err)
		}
		if !change.Changed {
			continue
		}
		a.secrets = append(a.secrets, newSecretContent{s.Name, content})
		for i := range steps {
			if step := &steps[i]; slices.Contains(change.Apps, step.App) && step.Action != actRemove {
				name, _ := app.SplitName(s.Name)
				step.secretOnly = step.secretOnly || step.Action == actNone
				step.Action, step.newSecret = actUpdate, true
				step.Changes = append(step.Changes, app.SecretChange(name))
			}
		}
	}
	return nil
}

// setBuildSecrets sets the secrets that builds need, because these come first. It returns the apps, some of
// which may have got a new revision by it.
func (a *applyCmd) setBuildSecrets(ctx context.Context, d manifests, apps []app.Status) ([]app.Status, error) {
	needed := map[string]bool{}
	for _, s := range d.specs {
		if s.Build != nil {
			for _, secret := range s.Build.Secrets {
				needed[s.App.SecretName(secret)] = true
			}
		}
	}
	for _, s := range d.secrets {
		if !needed[s.Name] {
			continue
		}
		content, err := readSecretOf(s)
		if err == nil {
			_, err = a.brain.SetSecret(ctx, s.Name, content, false)
		}
		if err == nil {
			apps, err = a.brain.Apps(ctx)
		}
		if err != nil {
			return nil, fmt.Errorf("set the secret %s for a build: %w", s.Name, err)
		}
	}
	return apps, nil
}

func readSecretOf(s compose.Secret) ([]byte, error) {
	content, err := s.Read()
	if err != nil {
		return nil, cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("read the secret %s: %w", s.Name, err))
	}
	return content, nil
}

// setSecrets sets the secrets that have changed.
func (a *applyCmd) setSecrets(ctx context.Context) error {
	for _, s := range a.secrets {
		if _, err := a.brain.SetSecret(ctx, s.name, s.content, false); err != nil {
			return fmt.Errorf("set the secret %s: %w", s.name, err)
		}
		a.st.Info("The secret %s is set.", s.name)
	}
	return nil
}

// followSecret continues a step with the revision that the brain has made because of a new secret.
func (a *applyCmd) followSecret(ctx context.Context, s *applyStep) error {
	now, err := a.brain.App(ctx, s.App)
	s.stored, s.want.Revision = now.App, now.App.Revision
	return err
}
