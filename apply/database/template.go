// Package database has the built-in templates for databases, and runs their commands in containers. Everything about a
// particular engine is in the directory templates: a Compose file with generated variables, and a shell script.
//
// Start reading at Template, and at templates/common.sh for what a script has to define.
package database

import (
	"bytes"
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"lattice/app"
	"lattice/apply/compose"
	"lattice/apply/template"
	"lattice/apply/yaml"
)

// PasswordVariable is the variable of each template that has the password of its User.
const PasswordVariable = "PASSWORD"

//go:embed templates
var files embed.FS

// A Template is a Compose file with one service, and the x-template at its top. Templates are shared, and must not be modified.
type Template struct {
	app.DatabaseTemplate
	Aliases []string `json:"aliases"` // other names for the template

	Variables   map[string]string `json:"variables"`    // definitions for template.Generate
	Credentials map[string]string `json:"credentials"`  // for bound apps; values can refer to the variables and to ${HOST}
	URLVariable string            `json:"url_variable"` // gets the credential uri

	User string `json:"user"` // the one in the credentials

	QuotaMemoryMB int      `json:"quota_memory_mb"` // the default limit in a project with a memory quota
	UnusedVolumes []string `json:"unused_volumes"`  // paths that some images declare as volumes, and that must not get one
	LocalOnly     []string `json:"local_only"`      // the arguments that keep other containers from connecting

	HasSchema          bool `json:"has_schema"`           // an upgrade can try that first
	DumpsOlderVersions bool `json:"dumps_older_versions"` // its tool writes their schemas as its own version needs them
	PrintsOwnSchema    bool `json:"prints_own_schema"`    // that tool can only log in while the server has the LocalOnly arguments

	CertificateVariable string `json:"certificate_variable"` // gets the server's certificate and key, if it needs them

	InForks []ForkArgs `json:"in_forks"`

	Recovery *RecoveryTemplate `json:"recovery"` // nil: the engine has no point-in-time recovery

	Program   string `json:"program"`   // the server, by which a container is recognized
	Commands  string `json:"commands"`  // the name of the script
	Extension string `json:"extension"` // of a dump's file

	Repositories []string `json:"repositories"` // the last elements of image names that have this engine
	MajorInEnv   string   `json:"major_in_env"` // a regular expression for an image's NAME=value; its group is the major version
	MajorInTag   string   `json:"major_in_tag"` // the same for an image's tag

	// Variants is set if the order of text in indexes depends on the system that an image is built on.
	Variants []VariantRule `json:"variants"`

	DataPath string `json:"-"` // where the volume is mounted
	Port     int    `json:"-"`

	compose []byte // without x-template, whose placeholders aren't Compose's
}

// Templates returns all templates, sorted by name.
func Templates() []*Template { return templates() }

var templates = sync.OnceValue(func() (all []*Template) {
	names, _ := fs.Glob(files, "templates/*.yaml") // the pattern is valid
	for _, name := range names {
		t, err := parse(name)
		if err != nil {
			panic(fmt.Sprintf("the built-in %s is broken: %v", name, err))
		}
		all = append(all, t)
	}
	return all
})

func parse(name string) (*Template, error) {
	content, err := files.ReadFile(name)
	if err != nil {
		return nil, err
	}
	docs, err := yaml.Documents(content)
	if err != nil {
		return nil, err
	}

	var file struct {
		Template Template `json:"x-template"`
		Services map[string]struct {
			Image   string   `json:"image"`
			Volumes []string `json:"volumes"`
			Expose  []int    `json:"expose"`
		} `json:"services"`
	}
	if _, err := yaml.DecodeLoosely(docs[0], &file); err != nil {
		return nil, err
	}

	t, server := &file.Template, file.Services["server"]
	t.Name = strings.TrimSuffix(path.Base(name), ".yaml")
	t.Image = server.Image
	t.Port = server.Expose[0]
	_, t.DataPath, _ = strings.Cut(server.Volumes[0], ":")
	t.compose = content[bytes.Index(content, []byte("\nservices:")):]
	return t, nil
}

// Find returns the template with a name or an alias. The error is an app.ErrInvalid that lists the templates.
func Find(name string) (*Template, error) {
	var names []string
	for _, t := range Templates() {
		if t.Name == name || slices.Contains(t.Aliases, name) {
			return t, nil
		}
		names = append(names, t.Name)
	}
	return nil, app.Invalid("there is no template for the database %.100q: choose one of %s", name, strings.Join(names, ", "))
}

// Generate returns values for the template's variables. Known values are kept.
func (t *Template) Generate(known map[string]string) (map[string]string, error) {
	return template.Generate(t.Variables, template.Options{Known: known})
}

// App returns the app of the service with a unique name. variables is a result of Generate.
func (t *Template) App(ctx context.Context, name string, v app.DatabaseVersion, variables map[string]string) (app.App, error) {
	env := map[string]string{"COMPOSE_PROJECT_NAME": t.Name, "COMPOSE_DISABLE_ENV_FILE": "true"}
	maps.Copy(env, variables)
	project, err := compose.Load(ctx, nil, "/", []compose.File{{Name: t.Name + ".yaml", Content: t.compose}}, env)
	if err != nil {
		return app.App{}, fmt.Errorf("read the template %s: %w", t.Name, err)
	}

	// The app belongs to no Compose project, so 'compose down' and deploys leave it and its volume alone.
	a := project.Specs[0].App
	a.Name = name
	a.Compose = false
	a.Origin = app.ComposeOrigin{}
	a.ServiceTemplate = t.Name
	a.Image = v.Image
	a.Volumes = []app.Volume{{Source: v.Volume, Path: t.DataPath}}
	for _, at := range t.UnusedVolumes {
		a.Volumes = append(a.Volumes, app.Volume{Source: app.NoVolume, Path: at})
	}
	if t.CertificateVariable != "" {
		service := app.Service{Name: name}
		service.App, _ = app.SplitName(name)
		if a.Env[t.CertificateVariable], err = newCertificate(service.Host()); err != nil {
			return app.App{}, fmt.Errorf("make a certificate for %s: %w", name, err)
		}
	}
	return a.WithDefaults(), nil
}

// Service returns the service with a unique name, with its credentials. variables is a result of Generate.
func (t *Template) Service(name string, variables map[string]string) (app.Service, error) {
	s := app.Service{
		Name: name,
		ServiceSpec: app.ServiceSpec{
			Template:    t.Name,
			URLVariable: t.URLVariable,
			Port:        t.Port,
			Tags:        slices.Clone(t.Tags),
			Credentials: map[string]json.RawMessage{},
		},
	}
	s.App, _ = app.SplitName(name)

	known := map[string]string{"HOST": s.Host()}
	maps.Copy(known, variables)
	values, err := template.Generate(t.Credentials, template.Options{Known: known})
	for key, value := range values {
		s.Credentials[key], _ = json.Marshal(value) // a string can't fail
	}
	return s, err
}
