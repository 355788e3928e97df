package brain

import (
	"context"

	"lattice/api"
	"lattice/app"
	"lattice/internal/keyfile"
	"lattice/scheduler"
)

// secretsAPI implements api.Secrets. The scheduler and the store have secrets only encrypted.
type secretsAPI struct {
	*scheduler.Scheduler
	key *keyfile.Key
}

func (s secretsAPI) SetSecret(ctx context.Context, name string, content []byte, dryRun bool) (api.SecretChange, error) {
	v := app.StoredSecret{Name: name, Version: s.key.Digest(content, name), Encrypted: s.key.Encrypt(content, name)}
	changed, apps, err := s.Scheduler.SetSecret(ctx, v, dryRun)
	return api.SecretChange{Changed: changed, Apps: append([]string{}, apps...)}, err
}

func (s secretsAPI) SecretContent(cell, name, version string) ([]byte, error) {
	v, err := s.SecretOf(cell, name, version)
	if err != nil {
		return nil, err
	}
	return s.key.Decrypt(v.Encrypted, name)
}

func (s secretsAPI) ServiceContent(name string) ([]byte, error) {
	v, err := s.NewestSecret(app.ServiceSecret(name))
	if err != nil {
		return nil, err
	}
	return s.key.Decrypt(v.Encrypted, v.Name)
}
