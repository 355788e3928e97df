package cli

import (
	"cmp"
	"context"
	"slices"

	"lattice/app"
)

// Projects includes the apps' projects, as a real brain does.
func (b *fakeBrain) Projects() []app.Project {
	b.mu.Lock()
	defer b.mu.Unlock()

	all := map[string]bool{}
	for name := range b.apps {
		_, project := app.SplitName(name)
		all[project] = true
	}

	for name := range b.projects {
		all[name] = true
	}

	var list []app.Project
	for name := range all {
		p := b.projects[name]
		p.Name = name
		list = append(list, p)
	}

	slices.SortFunc(list, func(a, b app.Project) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

func (b *fakeBrain) Project(name string) app.Project {
	b.mu.Lock()
	defer b.mu.Unlock()
	return app.Project{Name: name, Allowed: b.projects[name].Allowed}
}

func (b *fakeBrain) ChangeProject(_ context.Context, name string, change func(app.Project) app.Project) (app.Project, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	p := b.projects[name]
	p.Name = name
	p = change(p)
	if err := p.Validate(); err != nil {
		return app.Project{}, err
	}

	b.projects[name] = p
	return p, nil
}

func (b *fakeBrain) DryRunChangeProject(string, func(app.Project) app.Project) ([]app.KeptData, error) {
	return nil, nil
}
