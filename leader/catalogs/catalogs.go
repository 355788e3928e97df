// Package catalogs keeps the catalogues that admins have added, and deploys their templates. The templates are in the store, so a
// repository is only read when an admin asks for that. A deployed project has no link to its template.
//
// Begin with Set.
package catalogs

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply/template"
	"lattice/internal/table"
	"lattice/leader/deploys"
	"lattice/leader/repositories"
	"lattice/operations"
	"lattice/scheduler"
)

const (
	recordKind  = "catalogs"
	maxCatalogs = 8
)

// Config configures a Set. All fields are required.
type Config struct {
	Store        table.Store
	Scheduler    *scheduler.Scheduler
	Deploys      *deploys.Runner
	Operations   *operations.Runner
	Repositories *repositories.Set
	Routers      func() app.Routers
}

// A Set has the catalogues during a term. It implements server.Catalogs.
type Set struct {
	cfg     Config
	records *table.Table[record] // by name
}

type record struct {
	app.Catalog
	Source  app.CatalogSource          `json:"source,omitzero"`
	Sources map[string]template.Source `json:"sources"` // by the template's name
}

// Open loads the catalogues.
func Open(cfg Config) (*Set, error) {
	records, err := table.Open[record](cfg.Store, recordKind)
	if err != nil {
		return nil, err
	}

	return &Set{cfg: cfg, records: records}, nil
}

// lock is held from checking that a project is unused until its deploy has begun.
func (s *Set) lock(ctx context.Context, project string) (unlock func(), err error) {
	return s.cfg.Operations.Lock(ctx, operations.Resource("the template of "+project))
}

// Catalogs returns the catalogues, sorted by name.
func (s *Set) Catalogs() []app.Catalog {
	all := []app.Catalog{}
	records := s.records.All()
	for _, name := range slices.Sorted(maps.Keys(records)) {
		all = append(all, records[name].Catalog)
	}
	return all
}

// Add fetches a repository for a user, and stores its templates.
func (s *Set) Add(ctx context.Context, user, name string, source app.CatalogSource, replace bool) (app.Catalog, error) {
	if err := s.checkName(name, replace); err != nil {
		return app.Catalog{}, err
	}
	if !strings.HasPrefix(source.URL, "https://") {
		return app.Catalog{}, app.Invalid("the URL of a catalogue must begin with https://: for others, clone it and add the directory")
	}

	repository := app.Repository{Project: app.DefaultProject, URL: source.URL, Branch: source.Branch, Token: source.Token, CA: source.CA}
	repository = repository.WithDefaults()
	source.URL, source.Token = repository.URL, repository.Token

	var sources map[string]template.Source
	commit, err := s.cfg.Repositories.Read(ctx, user, repository, func(archive io.Reader) (err error) {
		sources, err = template.ReadCatalog(archive)
		return err
	})
	if err != nil {
		return app.Catalog{}, err
	}
	return s.store(record{Catalog: app.Catalog{Name: name, URL: source.URL, Commit: commit}, Source: source, Sources: sources}, replace)
}

// Upload stores the templates in a tar stream.
func (s *Set) Upload(name string, archive io.Reader, replace bool) (app.Catalog, error) {
	sources, err := template.ReadCatalog(archive)
	if err != nil {
		return app.Catalog{}, err
	}
	return s.store(record{Catalog: app.Catalog{Name: name}, Sources: sources}, replace)
}

// Update fetches a catalogue again. After a failure, it keeps the templates that it has.
func (s *Set) Update(ctx context.Context, user, name string) (app.Catalog, error) {
	r, exists := s.records.Get(name)
	if exists && r.URL == "" {
		return app.Catalog{}, app.Conflict("the catalogue %s was uploaded: name its directory, as in 'ltc catalog update %[1]s DIR'", name)
	}
	return s.Add(ctx, user, name, r.Source, true)
}

// Remove removes a catalogue.
func (s *Set) Remove(name string) error {
	if err := s.checkName(name, true); err != nil && !slices.Contains(s.records.Damaged(), name) {
		return err
	}
	return s.records.Delete(name)
}

func (s *Set) store(r record, replace bool) (app.Catalog, error) {
	r.Templates = len(r.Sources)
	r.UpdatedAt = time.Now().UTC()
	return r.Catalog, s.records.Change(func(changes map[string]*record) error {
		changes[r.Name] = &r
		return s.checkName(r.Name, replace)
	})
}

func (s *Set) checkName(name string, mustExist bool) error {
	switch _, exists := s.records.Get(name); {
	case mustExist && !exists:
		return app.WithRemedies(api.Errorf(app.ErrNotFound, "there is no catalogue %.100q", name),
			app.NewRemedy("shows their names", "catalog", "list"))
	case mustExist:
		return nil
	case exists:
		return app.Conflict("the catalogue %s already exists: choose another name, or run 'ltc catalog update %[1]s SOURCE'", name)
	case !app.IsProjectName(name):
		return app.Invalid("%.100q can't be the name of a catalogue: use a-z, 0-9 and hyphens", name)
	case len(s.records.All()) >= maxCatalogs:
		return app.Conflict("a cluster can have %d catalogues: remove one with 'ltc catalog remove NAME'", maxCatalogs)
	}
	return nil
}
