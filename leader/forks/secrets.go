package forks

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/app/fork"
)

// copiedSecrets says how the secrets and services of a fork differ from its parent's.
type copiedSecrets struct {
	leftOut   []string // phrases for the services that have lost their credentials
	rewritten []string // the secrets that had a copy of one of the parent's credentials, without their project
}

// copySecrets gives the fork the parent's secrets and services.
func (m *Manager) copySecrets(ctx context.Context, o order) (c copiedSecrets, err error) {
	for _, s := range m.cfg.Scheduler.Secrets("") {
		name := fork.Rename(o.project, s.Name)
		short, _ := app.SplitName(s.Name)
		if name == s.Name || o.project.Fork.Source.Empty || o.parent.Forks.Secrets[short] != "" {
			continue
		}

		content, err := m.readSecret(s.Name)
		if err != nil {
			return c, err
		}

		var spec app.ServiceSpec
		if service, ok := app.SecretService(s.Name); ok && json.Unmarshal(content, &spec) == nil {
			var isOwn bool
			if content, isOwn = o.service(spec); !isOwn {
				c.leftOut = append(c.leftOut, "the credentials of the outside service "+service)
			}
		} else {
			if o.replacements.HasSecret(string(content)) && !o.replacements.IsVariable(string(content)) {
				c.rewritten = append(c.rewritten, short)
			}
			content = []byte(fork.OwnHosts(o.project, o.replacements.InText(string(content))))
		}

		if _, err := m.cfg.Secrets.SetSecret(ctx, name, content, false); err != nil {
			return c, fmt.Errorf("copy the secret %s: %w", s.Name, err)
		}
	}
	return c, m.replaceSecrets(ctx, o)
}

// service is fork.Service with the fork's credentials, and returns the content of the service's secret.
func (o order) service(parent app.ServiceSpec) (content []byte, isOwn bool) {
	own, isOwn := fork.Service(o.project, parent)
	replacements := o.replacements
	if own.IsDatabase() { // it has no values of the user's
		replacements = fork.Replacements{}.WithCredentials(o.logins.Own)
	}
	for name, value := range own.Credentials {
		own.Credentials[name] = replacements.InJSON(value)
	}

	content, _ = json.Marshal(own) // it has just been decoded
	return content, isOwn
}

// replacedSecrets returns the fork's app.Fork.ReplacedSecrets.
func (c copiedSecrets) replacedSecrets(f *app.Fork) []string {
	return slices.Sorted(slices.Values(slices.Concat(f.ReplacedSecrets, c.rewritten)))
}

// replaceSecrets gives the fork the secrets that differ in forks. Even a preview without data gets them.
func (m *Manager) replaceSecrets(ctx context.Context, o order) error {
	for name, other := range o.parent.Forks.Secrets {
		content, err := m.readSecret(app.JoinName(other, o.parent.Name))
		if err != nil {
			return err
		}
		if _, err := m.cfg.Secrets.SetSecret(ctx, app.JoinName(name, o.project.Name), content, false); err != nil {
			return fmt.Errorf("replace the secret %s: %w", name, err)
		}
	}
	return nil
}

func (m *Manager) readSecret(name string) ([]byte, error) {
	stored, err := m.cfg.Scheduler.NewestSecret(name)
	if err != nil {
		return nil, fmt.Errorf("read the secret %s: %w", name, err)
	}
	content, err := m.cfg.SecretsKey.Decrypt(stored.Encrypted, name)
	if err != nil {
		return nil, fmt.Errorf("read the secret %s: %w", name, err)
	}
	return content, nil
}
