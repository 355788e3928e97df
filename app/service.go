package app

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app/vcap"
)

// Limits for services.
const (
	MaxServiceBytes    = 64 << 10 // of a ServiceSpec as JSON
	MaxServiceBindings = 100      // length of Spec.Services
)

// A Service holds the details that apps need to use a database or the like. Bound apps find the service in the variable
// VCAP_SERVICES, as in Cloud Foundry.
type Service struct {
	Name string `json:"name"` // unique: NAME or NAME.PROJECT
	ServiceSpec
	ChangedAt time.Time `json:"changed_at"`
	UsedBy    []string  `json:"used_by"`           // apps, tasks and schedules
	Problem   string    `json:"problem,omitempty"` // why the ServiceSpec can't be read; normally empty

	Variables []string `json:"variables,omitempty"` // in which its apps find its URL, sorted; only in lists

	Server *Database `json:"server,omitempty"` // only for a managed database
}

// A ServiceSpec is the part of a Service that users set. The spec is stored and sent to cells as a secret, see
// ServiceSecret.
type ServiceSpec struct {
	Credentials map[string]json.RawMessage `json:"credentials,omitempty"` // secret: never in lists
	Tags        []string                   `json:"tags,omitempty"`        // tags by which libraries find the service, such as postgres
	// DisplayName is arbitrary text that replaces the service's name in VCAP_SERVICES and for cf.
	DisplayName string `json:"display_name,omitempty"`

	App  string `json:"app,omitempty"`  // the app in the same project that provides the service, if any, without .PROJECT
	Port int    `json:"port,omitempty"` // a port of App; if 0, the brain fills in the primary port

	Template    string `json:"template,omitempty"`     // the ServiceTemplate of a managed database; set by the brain
	URLVariable string `json:"url_variable,omitempty"` // see App.URLVariables; set by the brain for a managed database
}

// IsDatabase reports whether s is a database that Lattice runs, and not a service that runs elsewhere or an ordinary app.
func (s ServiceSpec) IsDatabase() bool { return s.Template != "" }

// A ServiceBinding gives an app the credentials of a service.
type ServiceBinding struct {
	Service string `json:"service"`        // name of a service of the app's project
	Name    string `json:"name,omitempty"` // the name under which the app finds the service; defaults to the service's name

	// Variable gets the URL of a managed database. The brain sets it when a user changes the app's bindings. Until then, it follows from
	// their order; see App.URLVariables.
	Variable string `json:"variable,omitempty"`
	Alias    string `json:"alias,omitempty"` // another variable with that URL, which an unbound database has left to this one
}

func (b ServiceBinding) String() string {
	if b.Name == "" {
		return b.Service
	}
	return b.Service + " as " + b.Name
}

// Validate returns an ErrInvalid unless the app with a unique name can have b.
func (b ServiceBinding) Validate(client string) error {
	var p problems
	if !isAppName(client) {
		p.add("invalid app name %s: use a-z, 0-9, - and _", quote(client))
	}
	p.services([]ServiceBinding{b})
	return p.err()
}

// servicePrefix can't be in the names that users give to secrets.
const servicePrefix = "service:"

// ServiceSecret returns the name of the secret that has the ServiceSpec of a service.
func ServiceSecret(service string) string { return servicePrefix + service }

// SecretService is the inverse of ServiceSecret. ok is false for other secrets.
func SecretService(secret string) (service string, ok bool) {
	return strings.CutPrefix(secret, servicePrefix)
}

// UsedSecrets returns the names, without the project, of the secrets in Secrets and Services.
func (s *Spec) UsedSecrets() []string {
	var all []string
	for _, f := range s.Secrets {
		all = append(all, f.Secret)
	}
	for _, b := range s.Services {
		all = append(all, ServiceSecret(b.Service))
	}
	return all
}

// Unbind removes the binding to a service, if any. The old slice is not modified.
func (s *Spec) Unbind(service string) {
	s.Services = slices.DeleteFunc(slices.Clone(s.Services), func(b ServiceBinding) bool { return b.Service == service })
}

// Bind adds a binding, replacing any binding to the same service. The old slice is not modified.
func (s *Spec) Bind(b ServiceBinding) {
	if !slices.ContainsFunc(s.Services, b.isSame) {
		s.Unbind(b.Service)
		s.Services = append(s.Services, b)
	}
}

// Validate returns an ErrInvalid, without credentials, unless s can be stored.
func (s Service) Validate() error {
	var p problems
	if !isAppName(s.Name) {
		p.add("invalid name %s: use a-z, 0-9, - and _, at most %d characters, and .PROJECT for a project other than %s",
			quote(s.Name), MaxNameBytes, DefaultProject)
	}
	if s.App != "" && !isDNSLabel(s.App) {
		p.add("invalid app %s: it must be in the project of the service", quote(s.App))
	}
	if s.App == "" && s.Port != 0 {
		p.add("a port needs an app: name one, or put the port into the credentials")
	}

	p.targetPort("the service", s.Port, nil)
	if strings.ContainsFunc(s.DisplayName+strings.Join(s.Tags, ""), isControl) {
		p.add("the name or a tag of the service has control characters: remove them")
	}
	if data, err := json.Marshal(s.ServiceSpec); err != nil || len(data) > MaxServiceBytes {
		p.add("the credentials must be JSON of at most %d KiB: use a secret for large files", MaxServiceBytes>>10)
	}
	return p.err()
}

func (p *problems) services(all []ServiceBinding) {
	if len(all) > MaxServiceBindings {
		p.add("too many services: %d (maximum %d)", len(all), MaxServiceBindings)
		return
	}

	for i, b := range all {
		switch {
		case !isDNSLabel(b.Service):
			p.add("invalid name %s: use a-z, 0-9, - and _; the database or service must be in the app's project", quote(b.Service))
		case b.Name != "" && !secretName().MatchString(b.Name):
			p.add("invalid binding name %s: use letters, digits, - and _, at most %d characters", quote(b.Name), MaxNameBytes)
		case !isURLVariable(b.Variable) || !isURLVariable(b.Alias):
			p.add("invalid variable in the binding %s: leave it out", quote(b.String()))
		case slices.ContainsFunc(all[:i], func(o ServiceBinding) bool { return o.Service == b.Service || (b.Name != "" && o.Name == b.Name) }):
			p.add("the service or the name in %s is listed twice: remove one", quote(b.String()))
		}
	}
}

// isURLVariable reports whether claim can return name.
func isURLVariable(name string) bool {
	isOdd := func(r rune) bool { return r != '_' && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '.' }
	return name == "" || (len(name) <= 16*MaxNameBytes && strings.HasSuffix(name, "_URL") && !strings.ContainsFunc(name, isOdd))
}

// GUID identifies s in VCAP_SERVICES.
func (s Service) GUID() string { return DeriveGUID("service", s.Name) }

// DrainName returns the unique name of the log drain that cf adds for the apps bound to s. The drain is removed with s.
func (s Service) DrainName() string { return JoinName("service-"+s.GUID()[:8], ProjectOf(s.Name)) }

// BindingGUID identifies the binding of s to an app with this unique name.
func (s Service) BindingGUID(app string) string { return DeriveGUID("binding", s.Name, app) }

// InstanceName returns the name of s in VCAP_SERVICES.
func (s Service) InstanceName() string {
	name, _ := SplitName(s.Name)
	return cmp.Or(s.DisplayName, name)
}

// Host returns the host name of s.App in the private network.
func (s Service) Host() string { return s.App + "." + ProjectOf(s.Name) + "." + InternalDomain }

// AllCredentials returns the credentials that bound apps get. If the service is an app, the result includes that app's
// host name and port, unless overridden in Credentials. The result is never nil.
func (s Service) AllCredentials() map[string]json.RawMessage {
	all := map[string]json.RawMessage{}
	if s.App != "" {
		host := []byte(strconv.Quote(s.Host()))
		all["host"] = host
		all["hostname"] = host
		all["port"] = []byte(strconv.Itoa(s.Port))
	}
	maps.Copy(all, s.Credentials)
	return all
}

// VCAPServices returns the value of VCAP_SERVICES for a. get looks a service up by name within the project; errors from
// get are passed on. The error is ErrInvalid if the value is too long for a variable.
func (a *App) VCAPServices(get ServiceLookup) (string, error) {
	all := map[string][]any{}
	project := ProjectOf(a.Name)
	taken := fixedVariables(a.Services)
	for _, b := range a.Services {
		spec, err := get(b.Service)
		if err != nil {
			return "", err
		}

		s := Service{Name: JoinName(b.Service, project), ServiceSpec: spec}
		var binding *string
		if b.Name != "" {
			binding = &b.Name
		}
		label := cmp.Or(s.Template, "user-provided")
		entry := map[string]any{
			"label": label, "name": cmp.Or(b.Name, s.InstanceName()), "tags": append([]string{}, s.Tags...), "credentials": s.AllCredentials(),
			"instance_guid": s.GUID(), "instance_name": s.InstanceName(), "binding_guid": s.BindingGUID(a.Name), "binding_name": binding,
			"syslog_drain_url": nil, "volume_mounts": []any{},
		}
		if variable := taken.claim(b, spec); variable != "" {
			entry["plan"] = ServicePlan
			entry["url_variable"] = variable
		}
		if b.Alias != "" {
			entry["url_alias"] = b.Alias
		}
		all[label] = append(all[label], entry)
	}

	data, err := json.Marshal(all)
	if len(data) > maxVCAPBytes {
		return "", Invalid("the services of %s are too large: %d bytes in total (maximum %d); use a secret for large files",
			a.Name, len(data), maxVCAPBytes)
	}
	return string(data), err
}

// URLVariables returns the variables in which a finds the URLs of its managed databases, by ServiceBinding.Service.
// get is as for VCAPServices.
func (a *App) URLVariables(get ServiceLookup) (map[string]string, error) {
	all := map[string]string{}
	taken := fixedVariables(a.Services)
	for _, b := range a.Services {
		spec, err := get(b.Service)
		if err != nil {
			return nil, err
		}
		all[b.Service] = taken.claim(b, spec)
	}
	return all, nil
}

// urlVariables is the set of variables that an app's earlier bindings have.
type urlVariables map[string]bool

func fixedVariables(bindings []ServiceBinding) urlVariables {
	taken := urlVariables{}
	for _, b := range bindings {
		taken[b.Variable] = true
		taken[b.Alias] = true
	}
	return taken
}

// claim returns the variable of the next binding, or "" if its service isn't managed. A new binding never takes a
// variable away from an earlier one, and gets NAME_URL instead.
func (taken urlVariables) claim(b ServiceBinding, s ServiceSpec) string {
	if b.Variable != "" {
		return b.Variable
	}
	if s.URLVariable == "" {
		var uri string
		if json.Unmarshal(s.Credentials["uri"], &uri) == nil && vcap.RailsURL(uri) != "" {
			taken[vcap.DatabaseVariable] = true
		}
		return ""
	}

	variable := s.URLVariable
	stem := strings.ToUpper(strings.ReplaceAll(cmp.Or(b.Name, b.Service), "-", "_"))
	for ; taken[variable]; stem = "OTHER_" + stem {
		variable = stem + "_URL"
	}
	taken[variable] = true
	return variable
}

// maxVCAPBytes is just below the limit of Linux for one variable.
const maxVCAPBytes = 127 << 10
