package cloudfoundry

import (
	"cmp"
	"time"

	"lattice/app"
)

// The feature flags of Cloud Foundry. Lattice can only change one, which has the name
// docker-images there.
func fixedFlags() map[string]bool {
	return map[string]bool{
		"app_bits_upload": true, "app_scaling": true, "diego_cnb": true,
		"env_var_visibility": true, "hide_marketplace_from_unauthenticated_users": false,
		"private_domain_creation": false, "resource_matching": false,
		"route_creation": true, "route_sharing": false, "service_instance_creation": true,
		"service_instance_sharing": false, "set_roles_by_username": true,
		"space_developer_env_var_visibility": true, "space_scoped_private_broker_creation": false,
		"task_creation": true, "unset_roles_by_username": true, "user_org_creation": false,
	}
}

const flagDocker = "diego_docker"

func (c *call) allFlags() ([]resource, error) {
	features, err := c.lattice.Features(c.r.Context())
	if err != nil {
		return nil, err
	}
	flags := fixedFlags()
	for _, f := range features {
		if f.Name == app.FeatureDockerImages {
			flags[flagDocker] = f.Enabled
		}
	}
	var all []resource
	for name, enabled := range flags {
		all = append(all, resource{
			name: name, body: object{"name": name, "enabled": enabled, "updated_at": nil, "custom_error_message": nil, "links": object{
				"self": object{"href": c.url("/v3/feature_flags/" + name)},
			}},
		})
	}
	return all, nil
}

func (c *call) listFlags() (any, error) {
	all, err := c.allFlags()
	if err != nil {
		return nil, err
	}
	return c.list(all)
}

func (c *call) showFlag() (any, error) {
	all, err := c.allFlags()
	if err != nil {
		return nil, err
	}
	for _, f := range all {
		if f.name == c.r.PathValue("name") {
			return f.body, nil
		}
	}
	return nil, notFound("Feature flag")
}

func (c *call) setFlag() (any, error) {
	var in struct {
		Enabled bool `json:"enabled"`
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	name := c.r.PathValue("name")
	now, known := fixedFlags()[name]
	switch {
	case name == flagDocker:
		if _, err := c.lattice.SetFeature(c.r.Context(), app.FeatureDockerImages, in.Enabled); err != nil {
			return nil, err
		}
	case known && now != in.Enabled:
		return nil, unprocessable("Lattice can't change the feature flag %s.", name)
	}
	return c.showFlag()
}

// features returns the features of the app or space in the path, and a function that changes the feature ssh.
// Others can't be changed.
func (c *call) features() (all []resource, setSSH func(bool) error, err error) {
	feature := func(name, about string, enabled bool) resource {
		return resource{name: name, body: object{"name": name, "description": about, "enabled": enabled}}
	}
	if guid := c.r.PathValue("space"); guid != "" {
		s, err := c.space(guid)
		return []resource{feature("ssh", "cf ssh works for the apps of the space", !s.NoSSH)}, func(on bool) error {
			s.NoSSH = !on
			return c.spaces.put(s.GUID, s)
		}, err
	}
	a, err := c.pathApp()
	all = []resource{
		feature("ssh", "cf ssh works for the app", !a.NoSSH), feature("revisions", "earlier versions are kept", true),
		feature("service-binding-k8s", "services are directories", false), feature("file-based-vcap-services", "VCAP_SERVICES is a file", false),
	}
	return all, func(on bool) error { return c.edit(&a, func(rec *appRecord) { rec.NoSSH = !on }) }, err
}

func (c *call) listFeatures() (any, error) {
	all, _, err := c.features()
	if err != nil {
		return nil, err
	}
	return c.list(all)
}

// feature shows a feature, after the change that the request has, if any.
func (c *call) feature() (any, error) {
	var in struct{ Enabled *bool }
	all, setSSH, err := c.features()
	if err := cmp.Or(err, c.decode(&in)); err != nil {
		return nil, err
	}
	f, err := first(all, "Feature", func(r resource) bool { return r.name == c.r.PathValue("name") })
	switch {
	case err != nil || in.Enabled == nil || f.body["enabled"] == *in.Enabled:
		return f.body, err
	case f.name != "ssh":
		return nil, unprocessable("Changing the feature %s is not supported: apps always have revisions, and services in VCAP_SERVICES.", f.name)
	}
	f.body["enabled"] = *in.Enabled
	return f.body, setSSH(*in.Enabled)
}

// apiStart is when what always exists was created.
var apiStart = time.Unix(0, 0)

func (c *call) noRelation() (any, error) { return to(""), nil }
