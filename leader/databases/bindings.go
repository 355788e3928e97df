package databases

import (
	"maps"
	"slices"

	"lattice/app"
	"lattice/apply/compose"
)

// A binding to a managed database outlasts its app, as a volume does. Otherwise an app that can't start without its
// database could never be deployed, and 'compose down' would undo the binding. While the app exists, only the app's own counts.
type binding struct {
	Name     string `json:"name,omitempty"` // these three are as in app.ServiceBinding
	Variable string `json:"variable,omitempty"`
	Alias    string `json:"alias,omitempty"`

	Order int `json:"order"` // among the app's bindings; without a Variable, the first gets DATABASE_URL
}

// Remember implements server.Databases.
func (m *Manager) Remember(a app.App, added string) error {
	return m.records.Change(func(changes map[string]*record) error {
		for service, rec := range m.records.All() {
			old, wasBound := rec.Bindings[a.Name]
			i := slices.Index(a.BoundServices(), service)
			if !wasBound && service != added {
				continue
			}
			if !wasBound && len(rec.Bindings) >= app.MaxServiceBindings {
				return app.Invalid("%s has %d bindings, which is the limit: remove one first", service, len(rec.Bindings))
			}

			rec.Bindings = maps.Collect(maps.All(rec.Bindings))
			delete(rec.Bindings, a.Name)
			if i >= 0 {
				b := a.Services[i]
				rec.Bindings[a.Name] = binding{Name: b.Name, Variable: b.Variable, Alias: b.Alias, Order: i}
			}
			if next, isBound := rec.Bindings[a.Name]; next != old || isBound != wasBound {
				changes[service] = &rec
			}
		}
		return nil
	})
}

// WithBindings implements server.Databases. A one-off container gets the bindings of its Compose service.
func (m *Manager) WithBindings(a app.App) app.App {
	client := a.Name
	if a.Origin.OneOff {
		client = app.JoinName(compose.AppName(a.Origin.Service), app.ProjectOf(a.Name))
	}

	var added []app.ServiceBinding
	order := map[string]int{}
	for service, rec := range m.records.Each {
		if b, isBound := rec.Bindings[client]; isBound && !slices.Contains(a.BoundServices(), service) {
			name, _ := app.SplitName(service)
			added = append(added, app.ServiceBinding{Service: name, Name: b.Name, Variable: b.Variable, Alias: b.Alias})
			order[name] = b.Order
		}
	}

	slices.SortFunc(added, func(a, b app.ServiceBinding) int { return order[a.Service] - order[b.Service] })
	a.Services = slices.Concat(a.Services, added)
	return a
}

// CheckBindings returns an ErrConflict if a is bound to a database that was removed. Its data and its bindings are kept.
func (m *Manager) CheckBindings(a app.App) error {
	for _, service := range a.BoundServices() {
		rec, hasRecord := m.records.Get(service)
		if _, missing := m.cfg.Scheduler.NewestSecret(app.ServiceSecret(service)); hasRecord && missing != nil {
			return app.WithRemedies(app.Conflict("%s would start without its database %s, which was removed", a.Name, service),
				app.NewRemedy("brings it back, with any data that was kept", "database", "create", service, rec.Template),
				app.NewRemedy("lets the app do without it", "database", "unbind", a.Name, service))
		}
	}
	return nil
}
