package compose

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"lattice/app"
	"lattice/app/vcap"
	"lattice/apply/manifest"
	"lattice/apply/yaml"
)

// A Database is a managed database, which a file declares as a service with a provider.
type Database struct {
	Name     string // without a project
	Template string // the provider's type, which may not exist
	Image    string // an image or only a tag; empty: the template's
}

// ProviderTypes returns the types of the providers in files, without loading them. Variables aren't substituted.
func ProviderTypes(files []File) (all []string) {
	for _, f := range files {
		docs, _ := yaml.Documents(f.Content) // Load reports the error
		for _, doc := range docs {
			var file struct {
				Services map[string]struct {
					Provider struct {
						Type string `json:"type"`
					} `json:"provider"`
				} `json:"services"`
			}
			_, _ = yaml.DecodeLoosely(doc, &file)
			for _, s := range file.Services {
				all = appendNew(all, s.Provider.Type)
			}
		}
	}
	return slices.DeleteFunc(all, func(name string) bool { return name == "" })
}

// takeDatabases moves the services that have a provider from the project to out.Databases. It returns the databases that each
// remaining service depends on.
func takeDatabases(project *types.Project, out *Project) (bindings map[string][]app.ServiceBinding) {
	bindings = map[string][]app.ServiceBinding{}
	for _, name := range project.ServiceNames() {
		s := project.Services[name]
		if s.Provider == nil {
			continue
		}

		db := converter{service: s, project: project, out: out}.database()
		out.Databases = append(out.Databases, db)
		delete(project.Services, name)
		for client, other := range project.Services {
			if _, depends := other.DependsOn[name]; depends {
				delete(other.DependsOn, name)
				bindings[client] = append(bindings[client], app.ServiceBinding{Service: db.Name})
			}
		}
	}
	return bindings
}

// database converts a service that has a provider.
func (c converter) database() Database {
	provider := c.service.Provider
	db := Database{Name: AppName(c.service.Name), Template: provider.Type}
	for _, option := range slices.Sorted(maps.Keys(provider.Options)) {
		values := provider.Options[option]
		if (option != "version" && option != "image") || len(values) != 1 || db.Image != "" {
			c.addUnsupported("provider.options.%s: a database has either one version, such as 18, or one image", option)
			continue
		}
		db.Image = values[0]
	}

	s := c.service
	if s.Image != "" || s.Build != nil || len(s.Command)+len(s.Environment)+len(s.Volumes)+len(s.Ports) > 0 {
		c.addUnsupported("Lattice chooses the image, command, environment, volumes and ports of a database with a provider: remove them")
	}
	return db
}

// checkReferences refuses a binding's variable in the places where no container would get its value.
func (c converter) checkReferences(s manifest.Spec) {
	a := s.App
	a.Env = nil
	a.Command = nil
	a.Args = nil
	a.PreStart = nil

	rest, _ := json.Marshal(a) // an app is plain data
	if variables := vcap.Referenced(string(rest)); len(variables) > 0 {
		c.addUnsupported("${%s} comes from a database, and only works in environment, command, entrypoint, pre_start and build.args: "+
			"elsewhere, let a shell read it by writing $$%s", strings.Join(variables, "} and ${"), variables[0])
	}
}
