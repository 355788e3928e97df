package cloudfoundry

import (
	"errors"
	"maps"

	"lattice/app"
)

// Records refer to services and users by name, and ltc can remove either without this package's knowledge. The
// functions here keep a new service or user of the same name from inheriting anything. These functions don't take
// Server.changing, because requests that hold that lock also trigger them. Records of apps and tasks have the time of
// creation instead.

// ForgetService deletes the keys, labels and drain of a service that doesn't exist, and any bindings to the service
// that wait for the next start of their apps. name is the service's unique name.
func (s *Server) ForgetService(name string) error {
	short, _ := app.SplitName(name)
	err := s.services.delete(app.Service{Name: name}.GUID())
	for guid := range s.apps.find(func(rec appRecord) bool {
		_, waits := rec.Change.Bindings[short]
		_, labelled := rec.BindingMetadata[short]
		return (waits || labelled) && app.ProjectOf(rec.App) == app.ProjectOf(name)
	}) {
		_, failed := s.apps.update(guid, func(rec *appRecord) error {
			if rec.GUID == "" {
				return notFound("App") // it was deleted meanwhile
			}
			rec.Change.Bindings = withoutKey(rec.Change.Bindings, short)
			rec.BindingMetadata = withoutKey(rec.BindingMetadata, short)
			return nil
		})
		err = errors.Join(err, ignoreNotFound(failed))
	}

	return err
}

// withoutKey returns a copy of m without a key, or nil if nothing is left.
func withoutKey[T any](m map[string]T, key string) map[string]T {
	m = maps.Clone(m)
	delete(m, key)
	if len(m) == 0 {
		return nil
	}
	return m
}

// ForgetUser deletes the roles and Receptor domains of a user who doesn't exist.
func (s *Server) ForgetUser(name string) error {
	return errors.Join(s.forgetRoles(name), s.fresh.deleteWhere(func(d freshDomain) bool { return d.User == name }))
}
