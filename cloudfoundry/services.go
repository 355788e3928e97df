package cloudfoundry

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/redact"
)

// A service instance is a service of Lattice. It is user-provided, unless it has a template; see managed_services.go.

// A serviceRecord holds the properties of a service that only Cloud Foundry's clients use.
type serviceRecord struct {
	Project   string
	Drain     []byte // encrypted URL to which bound apps send their logs, if any
	Keys      []serviceKey
	Metadata  metadata
	CreatedAt time.Time

	DrainOwner   app.Owner `json:",omitzero"`  // who has set Drain; zero if that wasn't recorded
	DrainOfAdmin bool      `json:",omitempty"` // that user was an admin
}

// A serviceKey is another name under which users can read the credentials of a service.
type serviceKey struct {
	GUID, Name string
	CreatedAt  time.Time
	Metadata   metadata

	Revoking string `json:",omitempty"` // a digest of the password that the key had when its deletion was refused
}

type cfService struct {
	app.Service // without credentials
	serviceRecord
	implicit bool // an app that becomes a service when bound
}

func (s cfService) project() string { return app.ProjectOf(s.Name) }

func (s cfService) kind() string {
	if s.isManaged() {
		return "managed"
	}
	return "user-provided"
}

// shortName is its name in the project.
func (s cfService) shortName() string {
	name, _ := app.SplitName(s.Name)
	return name
}

func (s cfService) isNamed(name, project string) bool {
	return s.project() == project && strings.EqualFold(s.InstanceName(), name)
}

func (c *call) allServices() ([]cfService, error) {
	services, err := c.lattice.Services(c.r.Context())
	var all []cfService
	for _, s := range services {
		rec, _ := c.services.get(s.GUID())
		rec.CreatedAt = cmp.Or(rec.CreatedAt, s.ChangedAt)
		all = append(all, cfService{Service: s, serviceRecord: rec})
	}
	return all, err
}

// bindable returns the services, and the apps whose name no service has.
func (c *call) bindable() ([]cfService, error) {
	services, err := c.allServices()
	apps, err2 := c.allApps()
	all := services
	for _, a := range apps {
		if a.status != nil &&
			!slices.ContainsFunc(services, func(s cfService) bool { return s.Name == a.App || s.isNamed(a.Name, a.project()) }) {
			s := cfService{Service: app.Service{Name: a.App}, serviceRecord: serviceRecord{CreatedAt: a.CreatedAt}, implicit: true}
			s.App = s.shortName()
			s.DisplayName = a.Name
			all = append(all, s)
		}
	}
	return all, cmp.Or(err, err2)
}

// service returns one of bindable.
func (c *call) service(guid string) (cfService, error) {
	all, err := c.bindable()
	if err != nil {
		return cfService{}, err
	}
	return first(all, "Service instance", func(s cfService) bool { return s.GUID() == guid })
}

// pathService returns a service that exists.
func (c *call) pathService() (cfService, error) {
	s, err := c.service(c.r.PathValue("service"))
	if s.implicit {
		err = notFound("Service instance")
	}
	return s, err
}

// A serviceOperation is the last change of a service or binding. Only the creation of a managed service takes time.
type serviceOperation struct {
	Type        string    `json:"type"`
	State       string    `json:"state"`
	Description string    `json:"description"`
	CreatedAt   timestamp `json:"created_at"`
	UpdatedAt   timestamp `json:"updated_at"`
}

func lastOperation(at time.Time) serviceOperation {
	return serviceOperation{"create", operationSucceeded, "Operation succeeded", timestamp(at), timestamp(at)}
}

type serviceResource struct {
	common
	Type          string           `json:"type"`
	Tags          []string         `json:"tags"`
	Drain         *string          `json:"syslog_drain_url"` // without secrets
	RouteService  *string          `json:"route_service_url"`
	LastOperation serviceOperation `json:"last_operation"`
}

func (c *call) serviceResource(s cfService) serviceResource {
	guid, space := s.GUID(), c.projectSpace(s.project()).GUID
	r := serviceResource{Type: s.kind(), Tags: orEmpty(s.Tags), LastOperation: c.creation(s)}
	r.common = c.newCommon("service_instances", guid, s.InstanceName(), s.CreatedAt, s.ChangedAt, s.Metadata, paths{
		"space": "spaces/" + space, "credentials": "service_instances/" + guid + "/credentials",
		"service_credential_bindings": "service_credential_bindings?service_instance_guids=" + guid,
		"service_route_bindings":      "service_route_bindings?service_instance_guids=" + guid,
	}, relationships{"space": to(space)})
	if s.isManaged() {
		r.Relationships["service_plan"] = to(c.planGUID(s.Template))
	}
	if url, err := c.cfg.Key.Decrypt(s.Drain, guid); s.Drain != nil && err == nil {
		r.Drain = new(redact.HideSecrets(app.LogReceiver{URL: string(url)}).URL)
	}
	return r
}

func (c *call) listServices() (any, error) {
	get := c.allServices
	// `cf bind-service` looks up the name, and must find apps too. `cf service`, with which scripts ask
	// whether a service exists, also wants to know its plan.
	if c.isCLI() && c.query.Has("names") && !c.query.Has("fields[service_plan]") {
		get = c.bindable
	}

	services, err := get()
	if err != nil {
		return nil, err
	}

	var all []serviceResource
	for _, s := range services {
		hasPlan := c.matches("service_plan_guids") && c.matches("service_plan_names")
		if s.isManaged() {
			hasPlan = c.matches("service_plan_guids", c.planGUID(s.Template)) && c.matches("service_plan_names", app.ServicePlan)
		}
		if c.inSpace(c.projectSpace(s.project()).GUID) && c.matches("type", s.kind()) && hasPlan {
			all = append(all, c.serviceResource(s))
		}
	}
	return pageOf(c, all)
}

func (c *call) showService() (any, error) {
	s, err := c.pathService()
	if err != nil {
		return nil, err
	}
	return c.withIncluded(c.serviceResource(s))
}

func (c *call) showCredentials() (any, error) {
	s, err := c.pathService()
	if err != nil {
		return nil, err
	}
	s.Service, err = c.lattice.Service(c.r.Context(), s.Name)
	return s.AllCredentials(), err
}

type servicePermissions struct {
	Read   bool `json:"read"`
	Manage bool `json:"manage"`
}

func (c *call) showServicePermissions() (any, error) {
	_, err := c.pathService()
	return servicePermissions{Read: true, Manage: c.hasRole(editor)}, err
}

// sharedSpaces is always empty: services can't be shared.
type sharedSpaces struct {
	refs
	Usage []empty `json:"usage_summary"`
}

func (c *call) showSharedSpaces() (any, error) {
	_, err := c.pathService()
	return sharedSpaces{refs{Data: []identifier{}, Links: c.selfLink()}, []empty{}}, err
}

// A serviceRequest creates or changes a service. Nil fields change nothing.
type serviceRequest struct {
	Type, Name    string
	Credentials   map[string]json.RawMessage
	Tags          []string
	Drain         *string `json:"syslog_drain_url"`
	RouteService  string  `json:"route_service_url"`
	Metadata      metadata
	Parameters    json.RawMessage // see serviceParameters
	Relationships struct {
		Space ref
		Plan  ref `json:"service_plan"`
	}
}

func (c *call) createService() (any, error) {
	var in serviceRequest
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	space, err := c.space(in.Relationships.Space.Data.GUID)
	if err != nil {
		return nil, err
	}
	all, err := c.allServices()
	if err != nil {
		return nil, err
	}
	if err := checkName(in.Name); err != nil {
		return nil, err
	}
	if in.Type == "managed" {
		return c.createManaged(in, space.Project, all)
	}
	if in.Type != "user-provided" {
		return nil, unprocessable("Type must be one of 'managed', 'user-provided'")
	}

	name := freeName(in.Name, func(name string) bool {
		return slices.ContainsFunc(all, func(s cfService) bool { return s.Name == app.JoinName(name, space.Project) })
	})
	return c.saveService(
		cfService{Service: app.Service{Name: app.JoinName(name, space.Project)}, serviceRecord: serviceRecord{CreatedAt: time.Now()}}, in)
}

func (c *call) changeService() (any, error) {
	var in serviceRequest
	s, err := c.pathService()
	if err != nil {
		return nil, err
	}
	s.Service, err = c.lattice.Service(c.r.Context(), s.Name)
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	if s.isManaged() {
		return c.changeManaged(s, in)
	}
	return c.saveService(s, in)
}

// serviceNameTaken has the words by which cf knows that a service exists already.
func serviceNameTaken(name string) error {
	return unprocessable("The service instance name is taken: %s.", name)
}

// saveService stores s, which has its credentials, with the changes of a request.
func (c *call) saveService(s cfService, in serviceRequest) (any, error) {
	all, err := c.allServices()
	if err != nil {
		return nil, err
	}
	s.DisplayName = cmp.Or(in.Name, s.DisplayName)
	s.Metadata = s.Metadata.merge(in.Metadata)

	switch err := checkName(s.InstanceName()); {
	case err != nil:
		return nil, err
	case in.RouteService != "":
		return nil, unprocessable(noRouteServices)
	case slices.ContainsFunc(all, func(o cfService) bool { return o.Name != s.Name && o.isNamed(s.InstanceName(), s.project()) }):
		return nil, serviceNameTaken(s.InstanceName())
	}

	if in.Credentials != nil {
		s.Credentials = in.Credentials
	}
	if in.Tags != nil {
		s.Tags = in.Tags
	}

	if in.Drain != nil && *in.Drain == "" {
		s.Drain = nil
	} else if in.Drain != nil {
		if _, err := c.lattice.PutLogDrain(c.r.Context(), s.logDrain(*in.Drain, nil), true); err != nil {
			return nil, err
		}
		s.Drain = c.cfg.Key.Encrypt([]byte(*in.Drain), s.GUID())
		s.DrainOwner = c.caller().Owner()
		s.DrainOfAdmin = c.hasRole(admin)
	}

	change, err := c.lattice.SetService(c.r.Context(), s.Name, s.ServiceSpec)
	if len(change.Apps) > 0 {
		c.warn("The instances of %s are being replaced, a few at a time: there is no need to restage.", strings.Join(change.Apps, " and "))
	}
	if err != nil {
		return nil, err
	}
	if err := c.putService(s); err != nil {
		return nil, err
	}
	if in.Drain != nil {
		if err := c.syncDrain(s); err != nil {
			return nil, err
		}
	}
	return c.serviceResource(s), nil
}

func (s cfService) logDrain(url string, apps []string) app.LogDrain {
	return app.LogDrain{Name: s.DrainName(), Apps: apps, LogReceiver: app.LogReceiver{URL: url}}
}

// syncDrain lets the log drain of a service have the apps that are bound to it.
func (c *call) syncDrain(s cfService) error {
	bindings, err := c.allBindings()
	if err != nil {
		return err
	}

	var apps []string
	for _, b := range bindings {
		if b.service.Name == s.Name && !b.isKey() {
			for _, p := range b.app.all() {
				apps = append(apps, p.App)
			}
		}
	}
	if s.Drain == nil || apps == nil { // a drain without apps would be for all
		return ignoreNotFound(c.lattice.RemoveLogDrain(c.r.Context(), s.DrainName()))
	}

	who, err := c.drainRights(s)
	if err != nil {
		return err
	}
	if !who.CanEdit() {
		c.warn("The service %s gets no logs, because %s has set its URL and no longer has the rights for that. "+
			"Set it again with `cf update-user-provided-service %[1]q -l URL`.", s.InstanceName(), s.DrainOwner.Name)
		return nil
	}

	url, err := c.cfg.Key.Decrypt(s.Drain, s.GUID())
	if err != nil {
		return err
	}
	_, err = c.lattice.PutLogDrain(c.contextAs(who), s.logDrain(string(url), apps), false)
	return err
}

func (c *call) deleteService() (any, error) {
	s, err := c.service(c.r.PathValue("service"))
	if err != nil || s.implicit {
		return nil, err
	}
	if s.isManaged() {
		if err := c.checkUnbound(s); err != nil {
			return nil, err
		}
	}
	return nil, c.removeService(s)
}

// removeService deletes a service and its bindings. Apps that still use the service get new containers first, because
// the old containers couldn't restart without the service.
func (c *call) removeService(s cfService) error {
	apps, err := c.allApps()
	if err != nil {
		return err
	}

	name := s.shortName()
	var changing []string
	for _, a := range withProcesses(apps) {
		if _, waits := a.Change.Bindings[name]; waits && a.project() == s.project() {
			if err := c.edit(&a, func(rec *appRecord) {
				rec.Change.Bindings = mergeEnv(rec.Change.Bindings, map[string]*string{name: nil})
			}); err != nil {
				return err
			}
		}

		if a.status != nil && slices.Contains(s.UsedBy, a.App) {
			a.status.App.Unbind(name)
			if _, err := c.lattice.UpdateApp(c.r.Context(), a.status.App, app.RolloutOptions{}, false); err != nil {
				return err
			}
			c.warn("The instances of %s had the service, and are replaced.", a.Name)
			changing = append(changing, a.App)
		}
	}

	for _, name := range changing {
		if err := c.waitFor(name, func(st app.Status) (bool, error) { return st.App.Rollout == nil || st.App.Rollout.Ended(), nil }); err != nil {
			return err
		}
	}

	err = c.lattice.RemoveServiceAndData(c.r.Context(), s.Name) // with its drain; the brain calls ForgetService
	if err == nil && s.isManaged() {
		c.warn("The data of %s can be brought back for seven days: see `ltc volume kept --project %s`.", s.InstanceName(), s.project())
	}
	return err
}

// putService stores the record of a service.
func (c *call) putService(s cfService) error {
	s.serviceRecord.Project = s.project()
	return c.services.put(s.GUID(), s.serviceRecord)
}
