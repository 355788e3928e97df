package brain

import (
	"context"

	"lattice/api"
	"lattice/app"
	"lattice/internal/keyfile"
	"lattice/leader/databases"
	"lattice/scheduler"
)

// secretsAPI implements server.Secrets. The scheduler and the store have secrets only encrypted.
type secretsAPI struct {
	*scheduler.Scheduler
	key *keyfile.Key
	l   *leader
}

func (s secretsAPI) SetSecret(ctx context.Context, name string, content []byte, dryRun bool) (api.SecretChange, error) {
	if _, err := s.NewestSecret(name); err != nil && !dryRun { // it's new
		if err := s.forgetService(name); err != nil {
			return api.SecretChange{}, err
		}
	}
	v := app.StoredSecret{Name: name, Version: s.key.Digest(content, name), Encrypted: s.key.Encrypt(content, name)}
	if refusal := s.l.checkSecretUsers(ctx, name); refusal != nil {
		changed, apps, err := s.Scheduler.SetSecret(ctx, v, true)
		if changed || len(apps) > 0 {
			err = refusal
		}
		return api.SecretChange{Apps: []string{}}, err // a deploy of other services sends the same content
	}

	changed, apps, err := s.Scheduler.SetSecret(ctx, v, dryRun)
	return api.SecretChange{Changed: changed, Apps: append([]string{}, apps...)}, err
}

func (s secretsAPI) RemoveSecret(ctx context.Context, name string) error {
	if err := s.Scheduler.RemoveSecret(ctx, name); err != nil {
		return err
	}
	return s.forgetService(name)
}

// forgetService deletes the Cloud Foundry API's records of a service that doesn't exist. Other secrets are ignored.
func (s secretsAPI) forgetService(secret string) error {
	if service, ok := app.SecretService(secret); ok && s.l.cloudFoundry.Load() != nil {
		return s.l.cloudFoundry.Load().ForgetService(service)
	}
	return nil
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

func (l *leader) openServices() (err error) {
	l.databases, err = databases.Open(databases.Config{
		Store:      l.store,
		StoreID:    l.store.ID(),
		Scheduler:  l.sched,
		Images:     l.images,
		Secrets:    secretsAPI{l.sched, l.store.SecretsKey(), l},
		Sessions:   execAPI{l.broker, l},
		CreateApp:  l.createApp,
		CheckEntry: l.checkEntry,
		Operations: l.operations,
		BackUp:     l.backups.BackUpAsPlanned,

		ReadArchive: l.backups.ReadArchiveDir,
		Offsite:     l.backups.Repositories(),
		Log:         l.log.With("part", "databases"),
	})
	if err != nil {
		return err
	}
	l.sched.Volumes().SetDatabases(l.databases)
	l.snapshots.SetDatabases(l.databases)
	return nil
}
