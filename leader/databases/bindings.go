package databases

import (
	"maps"
	"slices"

	"lattice/app"
	"lattice/apply/compose"
)

// A binding to a managed database outlasts its app, as a volume does. Otherwise an app that can't start without its
// database could never be deployed, and 'compose down' would undo the binding.
type binding struct {
	Name  string `json:"name,omitempty"` // as in app.ServiceBinding
	Order int    `json:"order"`          // among the app's bindings, of which the first gets DATABASE_URL
}

// Remember implements server.Databases.
func (m *Manager) Remember(service, client string, bindingName *string) (wasBound bool, err error) {
	err = m.records.Change(func(changes map[string]*record) error {
		rec, exists := m.records.Get(service)
		_, wasBound = rec.Bindings[client]
		if !exists || (!wasBound && bindingName == nil) {
			return nil
		}
		if !wasBound && len(rec.Bindings) >= app.MaxServiceBindings {
			return app.Invalid("%s has %d bindings, which is the limit: remove one first", service, len(rec.Bindings))
		}

		rec.Bindings = maps.Collect(maps.All(rec.Bindings))
		switch {
		case bindingName == nil:
			delete(rec.Bindings, client)
		case !wasBound || rec.Bindings[client].Name != *bindingName: // which app.Spec.Bind moves to the end
			rec.Bindings[client] = binding{*bindingName, m.nextOrder(client)}
		}
		changes[service] = &rec
		return nil
	})
	return wasBound, err
}

func (m *Manager) nextOrder(client string) (order int) {
	for _, rec := range m.records.Each {
		order = max(order, rec.Bindings[client].Order+1)
	}
	return order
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
			added = append(added, app.ServiceBinding{Service: name, Name: b.Name})
			order[name] = b.Order
		}
	}

	added = slices.DeleteFunc(added, func(b app.ServiceBinding) bool { // a removed service keeps its bindings with its data
		_, missing := m.cfg.Scheduler.NewestSecret(a.SecretName(app.ServiceSecret(b.Service)))
		return missing != nil
	})
	slices.SortFunc(added, func(a, b app.ServiceBinding) int { return order[a.Service] - order[b.Service] })
	a.Services = slices.Concat(a.Services, added)
	return a
}
