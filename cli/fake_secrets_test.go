package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"lattice/api"
	"lattice/app"
)

// fakeSecrets are the secrets of a fake brain, in clear.
type fakeSecrets struct {
	brain *fakeBrain

	mu    sync.Mutex // guards what follows
	known map[string]string
}

func (f *fakeSecrets) Secrets(string) (all []app.Secret) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(f.known)) {
		all = append(all, app.Secret{Name: name, ChangedAt: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), UsedBy: f.users(name)})
	}
	return all
}

// users returns the apps that use a secret.
func (f *fakeSecrets) users(name string) []string {
	users := []string{}
	for _, s := range f.brain.Statuses() {
		if slices.ContainsFunc(s.App.UsedSecrets(), func(secret string) bool { return s.App.SecretName(secret) == name }) {
			users = append(users, s.App.Name)
		}
	}
	return users
}

func (f *fakeSecrets) SetSecret(ctx context.Context, name string, content []byte, dryRun bool) (api.SecretChange, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	old, known := f.known[name]
	if known && old == string(content) {
		return api.SecretChange{Apps: []string{}}, nil
	}

	change := api.SecretChange{Changed: true, Apps: f.users(name)}
	if dryRun {
		return change, nil
	}

	f.known[name] = string(content)
	for _, user := range change.Apps {
		if _, err := f.brain.Restart(ctx, user, -1); err != nil { // makes a new revision, too
			return change, err
		}
	}
	return change, nil
}

func (f *fakeSecrets) RemoveSecret(_ context.Context, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, known := f.known[name]; !known {
		return fmt.Errorf("secret %q %w", name, app.ErrNotFound)
	}
	delete(f.known, name)
	return nil
}

func (f *fakeSecrets) SecretContent(_, _, _ string) ([]byte, error) { return nil, app.ErrNotFound }

func (f *fakeSecrets) ServiceContent(name string) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return []byte(f.known[app.ServiceSecret(name)]), nil
}
