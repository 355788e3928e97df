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

// vcapApplication describes an app to itself. Cells add what they know to the fields that are set here.
const vcapApplication = "VCAP_APPLICATION"

// identity returns the fields of VCAP_APPLICATION that cells don't know.
func (c *call) identity(a cfApp) object {
	s := c.projectSpace(a.project())
	o, _ := c.orgs.get(s.Org)
	return object{
		"application_id": a.GUID, "application_name": a.Name, "name": a.Name, "cf_api": c.url(""), "process_id": a.GUID, "process_type": "web",
		"space_id": s.GUID, "space_name": s.Name, "organization_id": s.Org, "organization_name": cmp.Or(o.Name, firstOrg),
	}
}

// environment returns the variables for the containers of an app, and which of them come from the
// running group. With renew they differ from those before, so that all containers are replaced.
func (c *call) environment(a cfApp, renew bool) (env map[string]string, fromGroup []string, err error) {
	env = a.variables()
	group, err := c.groupVariables("running")
	if err != nil {
		return nil, nil, err
	}
	for name, value := range group {
		if _, own := env[name]; !own {
			env[name], fromGroup = value, append(fromGroup, name)
		}
	}
	var before struct{ Version string }
	if json.Unmarshal([]byte(a.next().Env[vcapApplication]), &before) != nil || renew {
		before.Version = app.NewGUID()
	}
	about := c.identity(a)
	about["version"], about["application_version"] = before.Version, before.Version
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
	if err == nil {
		err = json.Unmarshal(data, &all)
	}
	return all, err
}

func (c *call) showEnvGroup() (any, error) {
	name := c.r.PathValue("name")
	all, err := c.groupVariables(name)
	g, _ := c.envGroups.get(name)
	return object{"name": name, "var": all, "updated_at": stamp(cmp.Or(g.UpdatedAt, apiStart)), "links": c.selfLink()}, err
}

func (c *call) changeEnvGroup() (any, error) {
	var in struct{ Var map[string]json.RawMessage }
	name := c.r.PathValue("name")
	all, err := c.groupVariables(name)
	if err := cmp.Or(err, c.decode(&in)); err != nil {
		return nil, err
	}
	change, trial := appChange{Env: toText(in.Var)}, app.App{Name: name, Spec: app.Spec{Image: anyImage, Env: all}}
	change.applyTo(&trial, launchPlain)
	data, err := json.Marshal(trial.Env)
	if err := cmp.Or(err, checkVariables(change.Env), trial.WithDefaults().Validate()); err != nil {
		return nil, err
	}
	if err := c.envGroups.put(name, envGroup{c.cfg.Key.Encrypt(data, name), time.Now()}); err != nil {
		return nil, err
	}
	return c.showEnvGroup()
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
	running, err2 := c.groupVariables("running")
	staging, err3 := c.groupVariables("staging")
	routes, err4 := c.routesOf([]cfApp{a})
	if err := cmp.Or(err, err2, err3, err4); err != nil {
		return nil, err
	}
	about, uris := c.identity(a), []string{}
	for _, r := range routes {
		uris = append(uris, r.url())
	}
	maps.Copy(about, object{"application_uris": uris, "uris": uris, "users": nil, "limits": object{
		"mem": next.MemoryMB, "disk": next.DiskMB, "fds": app.DefaultOpenFiles,
	}})
	return object{
		"environment_variables": a.variables(), "staging_env_json": staging, "running_env_json": running,
		"system_env_json": object{"VCAP_SERVICES": json.RawMessage(services)}, "application_env_json": object{vcapApplication: about},
	}, nil
}

func (c *call) showVariables() (any, error) {
	a, err := c.pathApp()
	if err != nil {
		return nil, err
	}
	return c.variablesBody(a), nil
}

func (c *call) variablesBody(a cfApp) object {
	return object{"var": a.variables(), "links": object{
		"self": object{"href": c.url("/v3/apps/" + a.GUID + "/environment_variables")}, "app": object{"href": c.url("/v3/apps/" + a.GUID)},
	}}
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
