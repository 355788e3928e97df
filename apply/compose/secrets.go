package compose

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"lattice/app"
	"lattice/apply/manifest"
	"lattice/internal/lazy"
	"lattice/internal/safefs"
)

// A Secret is a secret that a service uses, and whose source is given in the files.
type Secret struct {
	Name string // in the project

	reader   *safefs.Reader
	file     string // absolute path; empty: variable
	variable string
	value    *string // of variable; nil: it isn't set
}

// File returns the path of the file that has the content of s, or "" if a variable has it.
func (s Secret) File() string { return s.file }

// Read returns the content of s.
func (s Secret) Read() ([]byte, error) {
	switch {
	case s.file != "":
		info, err := safefs.Inspect(s.file)
		if err == nil && info.Size() > app.MaxSecretBytes {
			err = app.Invalid("%s has %d bytes: the limit for a secret is %d", s.file, info.Size(), app.MaxSecretBytes)
		}
		if err != nil {
			return nil, err
		}
		return s.reader.ReadFile(s.file, app.MaxSecretBytes)
	case s.value == nil:
		return nil, app.Invalid("variable %s is not set", s.variable)
	}

	return []byte(*s.value), nil
}

// secrets adds the service's secrets to the app, and returns the secrets that are directories, which are treated like
// directories under volumes.
func (c converter) secrets(a *app.App) (binds []manifest.Bind) {
	for _, s := range c.service.Secrets {
		source := c.project.Secrets[s.Source].File
		if info, err := safefs.Inspect(source); err == nil && info.IsDir() {
			at := cmp.Or(s.Target, s.Source)
			if !path.IsAbs(at) {
				at = path.Join("/run/secrets", at)
			}
			binds = append(binds, c.addBind(a, types.ServiceVolumeConfig{Source: source, Target: at, ReadOnly: true})...)
			continue
		}

		f := app.SecretFile{Secret: c.secretName(s.Source), Path: cmp.Or(s.Target, s.Source)}
		f.User, f.Mode = ownerAndMode(types.FileReferenceConfig(s))
		a.Secrets = append(a.Secrets, f)
	}

	return binds
}

// secretName returns the name in the cluster of a secret that the service uses, and adds it to the project
// unless it is there already.
func (c converter) secretName(key string) string {
	config := c.project.Secrets[key]
	if config.External {
		return secretName(cmp.Or(config.Name, key))
	}
	name := secretName(key)
	c.out.addSecret(name, config, c.project.Environment)
	return name
}

func (p *Project) addSecret(name string, config types.SecretConfig, env types.Mapping) {
	if slices.ContainsFunc(p.Secrets, func(s Secret) bool { return s.Name == name }) {
		return
	}
	s := Secret{Name: name, reader: p.reader, file: config.File, variable: config.Environment}
	if value, ok := env[config.Environment]; ok {
		s.value = &value
	} else if config.Content != "" { // the loader has found it among the variables of an included file
		s.value = &config.Content
	}
	p.Secrets = append(p.Secrets, s)
	p.uses(s.file, "uploaded as the secret "+name)
}

var notInSecretName = lazy.Regexp(`[^A-Za-z0-9_-]`)

// secretName returns the name in the cluster of a secret in a file. Compose also allows dots.
func secretName(name string) string {
	name = notInSecretName().ReplaceAllString(name, "_")
	return strings.TrimLeft(name[:min(len(name), app.MaxNameBytes)], "-")
}
