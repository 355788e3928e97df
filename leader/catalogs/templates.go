package catalogs

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/apply/template"
	"lattice/internal/printable"
)

const maxSearchWords = 20

func (r record) describe(name string) app.Template {
	t := r.Sources[name].Describe()
	t.Name, t.Catalog = name, r.Name
	return t
}

// Search returns the templates that match all words. Those whose names match come first.
func (s *Set) Search(search string) []app.Template {
	words := strings.Fields(strings.ToLower(search))
	words = words[:min(len(words), maxSearchWords)]
	missing := func(texts ...string) int {
		text := strings.ToLower(strings.Join(texts, " "))
		return len(slices.DeleteFunc(slices.Clone(words), func(word string) bool { return strings.Contains(text, word) }))
	}

	found := []app.Template{}
	for _, r := range s.records.All() {
		for name := range r.Sources {
			if t := r.describe(name); missing(t.FullName(), t.Title, t.Description, strings.Join(t.Tags, " ")) == 0 {
				found = append(found, t)
			}
		}
	}

	slices.SortFunc(found, func(a, b app.Template) int {
		return cmp.Or(missing(a.Name)-missing(b.Name), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Catalog, b.Catalog))
	})
	return found
}

// find returns the template NAME or CATALOG/NAME.
func (s *Set) find(wanted string) (t app.Template, source template.Source, err error) {
	var matches []string
	records := s.records.All()
	for _, r := range records {
		name := strings.TrimPrefix(wanted, r.Name+"/")
		if found, ok := r.Sources[name]; ok {
			t, source = r.describe(name), found
			matches = append(matches, t.FullName())
		}
	}

	slices.Sort(matches)
	switch {
	case len(records) == 0:
		err = app.WithRemedies(api.Errorf(app.ErrNotFound, "the cluster has no catalogue"),
			app.NewRemedy("says how an admin can add one", "catalog", "add", "--help"))
	case len(matches) == 0:
		err = app.WithRemedies(api.Errorf(app.ErrNotFound, "there is no template %.100q", wanted),
			app.NewRemedy("lists them", "catalog", "search"))
	case len(matches) > 1:
		err = app.Conflict("several catalogues have the template %s: use %s", wanted, strings.Join(matches, " or "))
	}
	return t, source, err
}

// Show returns what a template becomes in a project. By default, that is named after the template, if who can have such a project.
func (s *Set) Show(who app.Principal, r app.TemplateRequest) (app.TemplateDetails, error) {
	t, _, err := s.find(r.Template)
	if err != nil {
		return app.TemplateDetails{}, err
	}

	suggested := template.Label(t.Name)
	if own := slices.IndexFunc(who.Projects, app.IsProjectName); own >= 0 && !who.HasProject(suggested) {
		suggested = who.Projects[own]
	}
	r.Project = cmp.Or(r.Project, suggested)

	details, _, err := s.convert(r, nil)
	return details, err
}

// variables are values for a project, with the secrets that were generated for them.
type variables struct {
	values    map[string]string
	generated []app.GeneratedSecret
}

// convert returns the files and the variables for a request. If the template is at fault, that is in the details.
func (s *Set) convert(r app.TemplateRequest, known map[string]string) (details app.TemplateDetails, _ variables, _ error) {
	t, source, err := s.find(r.Template)
	if err != nil {
		return details, variables{}, err
	}
	if err := (app.Project{Name: r.Project}).Validate(); err != nil {
		return details, variables{}, err
	}
	if err := checkHost(r.Host); err != nil {
		return details, variables{}, err
	}

	target := template.Target{Project: r.Project, Host: r.Host, Known: known, Routers: s.cfg.Routers()}
	p, err := source.Convert(target)
	details = app.TemplateDetails{
		Template:     t,
		Project:      r.Project,
		Instructions: source.Instructions,
		Files:        p.Files,
		Images:       p.Images,
		Variables:    slices.Sorted(maps.Keys(p.Variables)),
		URLs:         p.URLs,
		Notes:        p.Notes,
	}
	if err != nil {
		details.Problem = printable.Line(err.Error())
	}
	return details, variables{p.Variables, p.Generated}, nil
}

func checkHost(host string) error {
	isInvalid := func(label string) bool { return !app.IsProjectName(label) }
	if host != "" && (len(host) > 253 || slices.ContainsFunc(strings.Split(host, "."), isInvalid)) {
		return app.Invalid("invalid host %.100q: use a name in lower case, such as blog.example.com", host)
	}
	return nil
}
