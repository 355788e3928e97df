package cloudfoundry

import (
	"cmp"
	"encoding/json"
	"maps"
	"strings"
	"time"

	"lattice/app"
)

// mergeEnv adds a change of variables to another one, without changing either.
func mergeEnv(before, change map[string]*string) map[string]*string {
	all := maps.Clone(before)
	if all == nil {
		all = map[string]*string{}
	}
	maps.Copy(all, change)
	return all
}

// variables returns the variables that users have set.
func (a cfApp) variables() map[string]string {
	env := maps.Clone(a.next().Env)
	if env == nil {
		env = map[string]string{}
	}

	delete(env, vcapApplication)
	for _, name := range a.GroupEnv {
		if a.Change.Env[name] == nil {
			delete(env, name)
		}
	}
	return env
}

func checkVariables(env map[string]*string) error {
	for name, value := range env {
		if value != nil && strings.HasPrefix(name, "VCAP_") {
			return unprocessable("Var cannot start with VCAP_")
		}
	}
	return nil
}

// vcapApplication describes an app to itself. Cells add their own fields to the fields that are set here.
const vcapApplication = "VCAP_APPLICATION"

// An identity has the fields of VCAP_APPLICATION that cells don't know.
type identity struct {
	ApplicationID      string   `json:"application_id"`
	ApplicationName    string   `json:"application_name"`
	ApplicationURIs    []string `json:"application_uris,omitzero"` // nil: the Lattice app's routes
	ApplicationVersion string   `json:"application_version,omitempty"`
	API                string   `json:"cf_api"`
	Name               string   `json:"name"`
	OrgID              string   `json:"organization_id"`
	OrgName            string   `json:"organization_name"`
	ProcessID          string   `json:"process_id,omitempty"` // tasks have no process
	ProcessType        string   `json:"process_type,omitempty"`
	SpaceID            string   `json:"space_id"`
	SpaceName          string   `json:"space_name"`
	URIs               []string `json:"uris,omitzero"`
	Version            string   `json:"version,omitempty"`
}

func (c *call) identity(a cfApp) identity {
	s := c.projectSpace(a.project())
	o, _ := c.orgs.get(s.Org)
	return identity{
		ApplicationID:   a.GUID,
		ApplicationName: a.Name,
		Name:            a.Name,
		API:             c.url(""),
		ProcessID:       a.GUID,
		ProcessType:     "web",
		SpaceID:         s.GUID,
		SpaceName:       s.Name,
		OrgID:           s.Org,
		OrgName:         cmp.Or(o.Name, firstOrg),
	}
}

// addRoutes sets the URIs to the routes of an app.
func (c *call) addRoutes(about *identity, a cfApp) error {
	routes, err := c.routesOf([]cfApp{a})
	about.URIs = []string{}
	for _, r := range routes {
		about.URIs = append(about.URIs, r.url())
	}
	about.ApplicationURIs = about.URIs
	return err
}

// taskEnvironment returns the variables for a task of an app.
func (c *call) taskEnvironment(a cfApp) (map[string]string, error) {
	env, _, err := c.environment(a, false)
	if err != nil {
		return nil, err
	}

	var about identity
	if err := json.Unmarshal([]byte(env[vcapApplication]), &about); err != nil {
		return nil, err
	}
	if err := c.addRoutes(&about, a); err != nil {
		return nil, err
	}

	about.ProcessID = ""
	about.ProcessType = ""
	data, err := json.Marshal(about)
	env[vcapApplication] = string(data)
	return env, err
}

// environment returns the variables for the containers of an app, and the names that come from the running group. With
// renew, the result always differs from the previous environment, so that all containers are replaced.
func (c *call) environment(a cfApp, renew bool) (env map[string]string, fromGroup []string, err error) {
	env = a.variables()
	group, err := c.groupVariables("running")
	if err != nil {
		return nil, nil, err
	}

	maps.Copy(group, a.launchSettings(env))
	for name, value := range group {
		if _, own := env[name]; !own {
			env[name] = value
			fromGroup = append(fromGroup, name)
		}
	}

	var before struct{ Version string }
	if json.Unmarshal([]byte(a.next().Env[vcapApplication]), &before) != nil || renew {
		before.Version = app.NewGUID()
	}

	about := c.identity(a)
	about.Version = before.Version
	about.ApplicationVersion = before.Version
	data, err := json.Marshal(about)
	env[vcapApplication] = string(data)
	return env, fromGroup, err
}

// An envGroup has variables for all apps that clients start, or for all of their builds.
type envGroup struct {
	Encrypted []byte // JSON of the variables
	UpdatedAt time.Time
}

func (s *Server) groupVariables(name string) (map[string]string, error) {
	if name != "running" && name != "staging" {
		return nil, notFound("Environment variable group")
	}

	all := map[string]string{}
	g, ok := s.envGroups.get(name)
	if !ok {
		return all, nil
	}

	data, err := s.cfg.Key.Decrypt(g.Encrypted, name)
	if err != nil {
		return all, err
	}
	err = json.Unmarshal(data, &all)
	return all, err
}

type envGroupResource struct {
	Name      string            `json:"name"`
	Var       map[string]string `json:"var"`
	UpdatedAt timestamp         `json:"updated_at"`
	Links     links             `json:"links"`
}

func (c *call) showEnvGroup() (any, error) {
	name := c.r.PathValue("name")
	all, err := c.groupVariables(name)
	g, _ := c.envGroups.get(name)
	return envGroupResource{name, all, timestamp(cmp.Or(g.UpdatedAt, apiStart)), c.selfLink()}, err
}

func (c *call) changeEnvGroup() (any, error) {
	var in struct{ Var map[string]json.RawMessage }
	name := c.r.PathValue("name")
	all, err := c.groupVariables(name)
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	change := appChange{Env: toText(in.Var)}
	trial := app.App{Name: name, Spec: app.Spec{Image: anyImage, Env: all}}
	change.applyTo(&trial, launchPlain)

	data, err := json.Marshal(trial.Env)
	if err != nil {
		return nil, err
	}
	if err := checkVariables(change.Env); err != nil {
		return nil, err
	}
	if err := trial.WithDefaults().Validate(); err != nil {
		return nil, err
	}
	if err := c.envGroups.put(name, envGroup{c.cfg.Key.Encrypt(data, name), time.Now()}); err != nil {
		return nil, err
	}
	return c.showEnvGroup()
}

// An envResource is all that `cf env` shows.
type envResource struct {
	Variables map[string]string `json:"environment_variables"`
	Staging   map[string]string `json:"staging_env_json"`
	Running   map[string]string `json:"running_env_json"`
	System    struct {
		Services json.RawMessage `json:"VCAP_SERVICES"`
	} `json:"system_env_json"`
	Application struct {
		About struct {
			identity
			Limits map[string]int `json:"limits"`
			Users  []string       `json:"users"` // always null
		} `json:"VCAP_APPLICATION"`
	} `json:"application_env_json"`
}

func (c *call) showEnv() (any, error) {
	a, err := c.pathApp()
	if err != nil {
		return nil, err
	}

	next := a.next()
	services, err := next.VCAPServices(func(name string) (app.ServiceSpec, error) {
		s, err := c.lattice.Service(c.r.Context(), app.JoinName(name, a.project()))
		return s.ServiceSpec, err
	})
	if err != nil {
		return nil, err
	}

	running, err := c.groupVariables("running")
	if err != nil {
		return nil, err
	}
	staging, err := c.groupVariables("staging")
	if err != nil {
		return nil, err
	}

	out := envResource{Variables: a.variables(), Staging: staging, Running: running}
	out.System.Services = json.RawMessage(services)
	about := &out.Application.About
	about.identity = c.identity(a)
	about.Limits = map[string]int{"mem": next.MemoryMB, "disk": next.DiskMB, "fds": app.DefaultOpenFiles}
	err = c.addRoutes(&about.identity, a)
	return out, err
}

func (c *call) showVariables() (any, error) {
	a, err := c.pathApp()
	if err != nil {
		return nil, err
	}
	return c.variablesBody(a), nil
}

type variablesBody struct {
	Var   map[string]string `json:"var"`
	Links links             `json:"links"`
}

func (c *call) variablesBody(a cfApp) variablesBody {
	path := "/v3/apps/" + a.GUID
	return variablesBody{a.variables(), links{"self": c.link(path + "/environment_variables"), "app": c.link(path)}}
}

func (c *call) changeVariables() (any, error) {
	var in struct {
		Var map[string]json.RawMessage `json:"var"`
	}
	a, err := c.pathApp()
	if err := cmp.Or(c.decode(&in), err); err != nil {
		return nil, err
	}
	if err := c.edit(&a, func(rec *appRecord) { rec.Change.Env = mergeEnv(rec.Change.Env, toText(in.Var)) }); err != nil {
		return nil, err
	}
	return c.variablesBody(a), nil
}

// toText returns variables as text. Numbers, booleans and objects keep their JSON.
func toText(in map[string]json.RawMessage) map[string]*string {
	out := map[string]*string{}
	for name, value := range in {
		text := string(value)
		if json.Unmarshal(value, &text) != nil {
			text = string(value)
		}
		out[name] = &text
		if string(value) == "null" {
			out[name] = nil
		}
	}

	return out
}
