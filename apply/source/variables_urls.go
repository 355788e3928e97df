package source

import (
	"cmp"
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/provided"
	"lattice/apply/compose"
)

// loadWithURLs loads Compose files that may use the URLs of their own services. Those depend on the files, so the first load has the
// URLs so far, and guesses for new services.
func (v *loadedVariables) loadWithURLs(files []compose.File) (compose.Project, error) {
	known := v.stored.Provided
	if v.addresses.Routers.Domain == "" {
		return v.load(nil)
	}

	guessed := maps.Clone(known)
	for _, f := range files {
		for _, name := range provided.URLNamesIn(string(f.Content)) {
			guessed[name] = cmp.Or(known[name], provided.DefaultURL(name, v.project, v.addresses.Routers))
		}
	}
	v.stored.Provided = guessed
	p, err := v.load(nil)
	if err != nil {
		return p, err
	}

	v.stored.Provided = withURLs(known, v.addresses, v.project, p)
	if slices.ContainsFunc(p.Variables.Names, func(name string) bool { return v.stored.Provided[name] != guessed[name] }) {
		return v.load(nil)
	}
	return p, nil
}

// withURLs returns a copy of the provided variables of a project, with the URLs of new services and of the routes in the files.
func withURLs(known map[string]string, addresses app.Addresses, project string, files compose.Project) map[string]string {
	all := maps.Collect(maps.All(known))
	p := projectWith(project, app.ProjectVariables{Provided: known})
	for _, s := range files.Specs {
		a := s.App
		a.Name = app.JoinName(a.Name, project)
		a, _ = fork.Confine(p, a)
		if name := provided.URLName(a.Name); known[name] == "" || len(a.Routes) > 0 {
			all[name] = provided.NextURL(a, addresses)
		}
	}
	return all
}
