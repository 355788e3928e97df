package cloudfoundry

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// A binding gives an app the credentials of a service at the next start. A binding without an app is a service key.
type binding struct {
	guid, name string
	service    cfService
	app        cfApp
	createdAt  time.Time
	metadata   metadata
}

func (b binding) isKey() bool { return b.app.GUID == "" }

func (b binding) kind() string {
	if b.isKey() {
		return "key"
	}
	return "app"
}

func (c *call) allBindings() ([]binding, error) {
	services, err := c.allServices()
	if err != nil || len(services) == 0 {
		return nil, err
	}

	var all []binding
	byName := map[string]cfService{}
	for _, s := range services {
		byName[s.Name] = s
		for _, k := range s.Keys {
			all = append(all, binding{guid: k.GUID, name: k.Name, service: s, createdAt: k.CreatedAt, metadata: k.Metadata})
		}
	}

	apps, err := c.allApps()
	for _, a := range apps {
		for _, b := range a.next().Services {
			if s, ok := byName[app.JoinName(b.Service, a.project())]; ok {
				all = append(all, binding{s.BindingGUID(a.App), b.Name, s, a, s.CreatedAt, a.BindingMetadata[b.Service]})
			}
		}
	}
	return all, err
}

type bindingResource struct {
	common
	Name          *string          `json:"name"`
	Type          string           `json:"type"`
	LastOperation serviceOperation `json:"last_operation"`
}

func (c *call) bindingResource(b binding) bindingResource {
	related := relationships{"service_instance": to(b.service.GUID())}
	more := paths{"details": "service_credential_bindings/" + b.guid + "/details", "service_instance": "service_instances/" + b.service.GUID()}
	if !b.isKey() {
		related["app"] = to(b.app.GUID)
		more["app"] = "apps/" + b.app.GUID
	}

	return bindingResource{
		c.newCommon("service_credential_bindings", b.guid, b.name, b.createdAt, time.Time{}, b.metadata, more, related),
		nullable(b.name), b.kind(), lastOperation(b.createdAt),
	}
}

func (c *call) listBindings() (any, error) {
	bindings, err := c.allBindings()
	if err != nil {
		return nil, err
	}

	var all []bindingResource
	for _, b := range bindings {
		if c.matches("type", b.kind()) && c.matches("app_guids", b.app.GUID) && c.matches("app_names", b.app.Name) &&
			c.matches("service_instance_guids", b.service.GUID()) && c.matches("service_instance_names", b.service.InstanceName()) {
			all = append(all, c.bindingResource(b))
		}
	}
	return pageOf(c, all)
}

func (c *call) pathBinding() (binding, error) {
	all, err := c.allBindings()
	if err != nil {
		return binding{}, err
	}
	return first(all, "Service credential binding", func(b binding) bool { return b.guid == c.r.PathValue("binding") })
}

func (c *call) showBinding() (any, error) {
	b, err := c.pathBinding()
	if err != nil {
		return nil, err
	}
	return c.withIncluded(c.bindingResource(b))
}

type bindingDetails struct {
	Credentials map[string]json.RawMessage `json:"credentials"`
}

func (c *call) showBindingDetails() (any, error) {
	b, err := c.pathBinding()
	if err != nil {
		return nil, err
	}
	s, err := c.lattice.Service(c.r.Context(), b.service.Name)
	return bindingDetails{s.AllCredentials()}, err
}

func (c *call) createBinding() (any, error) {
	var in struct {
		Type, Name    string
		Parameters    map[string]json.RawMessage
		Metadata      metadata
		Relationships struct {
			App     ref
			Service ref `json:"service_instance"`
		}
	}

	if err := c.decode(&in); err != nil {
		return nil, err
	}

	s, err := c.service(in.Relationships.Service.Data.GUID)
	switch {
	case err != nil:
		return nil, err
	case len(in.Parameters) > 0:
		return nil, unprocessable("Binding parameters are not supported for %s service instances", s.kind())
	case in.Type == "key":
		return c.createKey(s, in.Name, in.Metadata)
	}

	a, err := c.app(in.Relationships.App.Data.GUID)
	switch {
	case err != nil:
		return nil, err
	case a.project() != s.project():
		return nil, unprocessable("The service instance and the app are in different spaces")
	case slices.ContainsFunc(a.next().Services, func(b app.ServiceBinding) bool { return b.Service == s.shortName() }):
		return nil, unprocessable("The app is already bound to the service instance")
	}

	if err := c.bind(&a, s, in.Name); err != nil {
		return nil, err
	}

	b := binding{s.BindingGUID(a.App), in.Name, s, a, s.CreatedAt, in.Metadata}
	return c.bindingResource(b), c.saveBindingMetadata(b)
}

func (c *call) changeBinding() (any, error) {
	var in struct{ Metadata metadata }
	b, err := c.pathBinding()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	b.metadata = b.metadata.merge(in.Metadata)
	return c.bindingResource(b), c.saveBindingMetadata(b)
}

func (c *call) saveBindingMetadata(b binding) error {
	s := b.service
	if i := slices.IndexFunc(s.Keys, func(k serviceKey) bool { return k.GUID == b.guid }); i >= 0 {
		s.Keys = slices.Clone(s.Keys)
		s.Keys[i].Metadata = b.metadata
		return c.putService(s)
	}

	return c.record(&b.app, func(rec *appRecord) {
		all := map[string]metadata{}
		maps.Copy(all, rec.BindingMetadata)
		all[s.shortName()] = b.metadata
		rec.BindingMetadata = all
	})
}

func (c *call) createKey(s cfService, name string, m metadata) (any, error) {
	switch err := checkName(name); {
	case err != nil:
		return nil, err
	case s.implicit:
		return nil, notFound("Service instance")
	case slices.ContainsFunc(s.Keys, func(k serviceKey) bool { return strings.EqualFold(k.Name, name) }):
		return nil, unprocessable(
			"The binding name is invalid. Key binding names must be unique. The service instance already has a key binding with name '%s'.", name)
	}

	k := serviceKey{GUID: app.NewGUID(), Name: name, CreatedAt: time.Now(), Metadata: m}
	s.Keys = append(slices.Clone(s.Keys), k)
	return c.bindingResource(binding{guid: k.GUID, name: name, service: s, createdAt: k.CreatedAt, metadata: m}), c.putService(s)
}

func (c *call) bind(a *cfApp, s cfService, name string) error {
	if s.implicit {
		if _, err := c.saveService(s, serviceRequest{}); err != nil {
			return err
		}
	}
	return c.setBinding(a, s, &name)
}

// setBinding binds an app under a name, which may be empty. Nil unbinds it.
func (c *call) setBinding(a *cfApp, s cfService, name *string) error {
	err := c.edit(a, func(rec *appRecord) {
		rec.Change.Bindings = mergeEnv(rec.Change.Bindings, map[string]*string{s.shortName(): name})
		if name == nil {
			rec.BindingMetadata = maps.Clone(rec.BindingMetadata)
			delete(rec.BindingMetadata, s.shortName())
		}
	})
	if err != nil || s.Drain == nil {
		return err
	}
	return c.syncDrain(s)
}

func (c *call) deleteBinding() (any, error) {
	b, err := c.pathBinding()
	if err != nil {
		return nil, err
	}
	if !b.isKey() {
		return nil, c.setBinding(&b.app, b.service, nil)
	}
	return nil, c.deleteKey(b.service, b.guid)
}
