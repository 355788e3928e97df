package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
)

// secretTimeout is how long an instance waits for a brain that doesn't answer. A brain that
// restarts is back sooner.
const secretTimeout = 30 * time.Second

// secretFile returns the name of the file with a version of a secret that a uses.
func secretFile(a *app.App, secret string) string {
	return a.SecretName(secret) + "." + a.SecretVersions[secret]
}

// secretFiles returns the files with the secrets of the instance. The cell keeps them encrypted, so
// that the instance starts again without the brain.
func (in *instance) secretFiles(ctx context.Context) ([]cells.SecretFile, error) {
	a := in.assignment().App
	var files []cells.SecretFile
	for _, f := range a.Secrets {
		content, err := in.agent.secret(ctx, &a, f.Secret)
		if err != nil {
			return nil, fmt.Errorf("get the secret %s: %w", a.SecretName(f.Secret), err)
		}
		files = append(files, cells.SecretFile{SecretFile: f, Content: content})
	}
	return files, nil
}

// vcapServices returns the value of VCAP_SERVICES for an app. Services are kept like secrets.
func (a *Agent) vcapServices(ctx context.Context, of *app.App) (string, error) {
	return of.VCAPServices(func(name string) (spec app.ServiceSpec, err error) {
		content, err := a.secret(ctx, of, app.ServiceSecret(name))
		if err != nil {
			return spec, fmt.Errorf("get the service %s: %w", name, err)
		}
		if json.Unmarshal(content, &spec) != nil { // its error could quote credentials
			return spec, fmt.Errorf("service %s can't be read: set it again", name)
		}
		return spec, nil
	})
}

// secret returns the content of a secret, from the disk if it is there.
func (a *Agent) secret(ctx context.Context, of *app.App, secret string) ([]byte, error) {
	name := secretFile(of, secret)
	path := filepath.Join(a.cfg.SecretDir, name)
	if encrypted, err := os.ReadFile(path); err == nil {
		if content, err := a.cfg.SecretKey.Decrypt(encrypted, name); err == nil {
			return content, nil
		}
		a.cfg.Log.Warn("a stored secret is damaged, asking the brain for it", "app", of.Name)
	}

	ctx, cancel := context.WithTimeout(ctx, secretTimeout)
	defer cancel()

	wait := backoff.Backoff{First: minRetryDelay, Longest: maxRetryDelay}
	for {
		content, err := a.cfg.Brain.SecretContent(ctx, a.cfg.ID, of.SecretName(secret), of.SecretVersions[secret])
		if err == nil {
			a.secretFilesMu.Lock()
			defer a.secretFilesMu.Unlock()
			return content, atomicfile.WriteFile(path, a.cfg.SecretKey.Encrypt(content, name))
		}
		if errors.Is(err, app.ErrNotFound) || !wait.Sleep(ctx) {
			return nil, err
		}
	}
}

// deleteUnusedSecrets deletes the stored secrets that no instance needs.
func (a *Agent) deleteUnusedSecrets() {
	a.mu.Lock()
	defer a.mu.Unlock() // so that no instance that needs one is added

	a.secretFilesMu.Lock()
	defer a.secretFilesMu.Unlock()

	files, err := os.ReadDir(a.cfg.SecretDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.cfg.Log.Error("can't delete unused secrets", "err", err)
	}
	if len(files) == 0 {
		return
	}

	needed := map[string]bool{}
	for _, in := range a.instances {
		of := in.assignment().App
		for secret := range of.SecretVersions {
			needed[secretFile(&of, secret)] = true
		}
	}

	for _, f := range files {
		if needed[f.Name()] {
			continue
		}
		if err := os.Remove(filepath.Join(a.cfg.SecretDir, f.Name())); err != nil {
			a.cfg.Log.Error("can't delete an unused secret", "err", err)
		}
	}
}
