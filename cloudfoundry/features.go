package cloudfoundry

import (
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

type flagResource struct {
	Name      string     `json:"name"`
	Enabled   bool       `json:"enabled"`
	UpdatedAt *timestamp `json:"updated_at"`
	Message   *string    `json:"custom_error_message"`
	Links     links      `json:"links"`
}

func (f flagResource) head() common { return common{Name: f.Name} }

func (c *call) allFlags() ([]flagResource, error) {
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

	var all []flagResource
	for name, enabled := range flags {
		all = append(all, flagResource{Name: name, Enabled: enabled, Links: links{"self": c.link("/v3/feature_flags/" + name)}})
	}
	return all, nil
}

func (c *call) listFlags() (any, error) {
	all, err := c.allFlags()
	if err != nil {
		return nil, err
	}
	return pageOf(c, all)
}

func (c *call) showFlag() (any, error) {
	all, err := c.allFlags()
	if err != nil {
		return nil, err
	}
	return first(all, "Feature flag", func(f flagResource) bool { return f.Name == c.r.PathValue("name") })
}

func (c *call) setFlag() (any, error) {
	var in struct {
		Enabled *bool `json:"enabled"`
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	name := c.r.PathValue("name")
	now, known := fixedFlags()[name]
	switch {
	case in.Enabled == nil:
	case name == flagDocker:
		if _, err := c.lattice.SetFeature(c.r.Context(), app.FeatureDockerImages, *in.Enabled); err != nil {
			return nil, err
		}
	case known && now != *in.Enabled:
		return nil, unprocessable("Lattice can't change the feature flag %s.", name)
	}
	return c.showFlag()
}

type featureResource struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Enabled     bool   `json:"enabled"`
}

func (f featureResource) head() common { return common{Name: f.Name} }

// features returns the features of the app or space in the path, and a function that changes the feature ssh.
// Others can't be changed.
func (c *call) features() (all []featureResource, setSSH func(bool) error, err error) {
	if guid := c.r.PathValue("space"); guid != "" {
		s, err := c.space(guid)
		return []featureResource{{"ssh", "cf ssh works for the apps of the space", !s.NoSSH}}, func(on bool) error {
			s.NoSSH = !on
			return c.spaces.put(s.GUID, s)
		}, err
	}

	a, err := c.pathApp()
	all = []featureResource{
		{"ssh", "cf ssh works for the app", !a.NoSSH}, {"revisions", "earlier versions are kept", true},
		{"service-binding-k8s", "services are directories", false}, {"file-based-vcap-services", "VCAP_SERVICES is a file", false},
	}
	return all, func(on bool) error { return c.edit(&a, func(rec *appRecord) { rec.NoSSH = !on }) }, err
}

func (c *call) listFeatures() (any, error) {
	all, _, err := c.features()
	if err != nil {
		return nil, err
	}
	return pageOf(c, all)
}

// feature shows a feature, after the change that the request has, if any.
func (c *call) feature() (any, error) {
	var in struct{ Enabled *bool }
	all, setSSH, err := c.features()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	f, err := first(all, "Feature", func(f featureResource) bool { return f.Name == c.r.PathValue("name") })
	switch {
	case err != nil || in.Enabled == nil || f.Enabled == *in.Enabled:
		return f, err
	case f.Name != "ssh":
		return nil, unprocessable("Changing the feature %s is not supported: apps always have revisions, and services in VCAP_SERVICES.", f.Name)
	}

	f.Enabled = *in.Enabled
	return f, setSSH(*in.Enabled)
}

// apiStart is the creation time reported for built-in resources.
var apiStart = time.Unix(0, 0)

func (c *call) noRelation() (any, error) { return to(""), nil }
