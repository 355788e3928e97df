package template

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v4"

	"lattice/app"
	"lattice/internal/printable"
)

// ComposeFile is the name of the Compose file in Project.Files.
const ComposeFile = "compose.yaml"

// A Target says where a template is going to run.
type Target struct {
	Project string
	Routers app.Routers
	Host    string            // of the first route; empty: SERVICE-PROJECT.DOMAIN
	Known   map[string]string // variables of the project that keep their values
}

// A Project is an ordinary Compose project. Only Variables and Generated have secrets.
type Project struct {
	Files     map[string]string // contents by relative path
	Variables map[string]string // including those of Target.Known that the template defines
	Generated []app.GeneratedSecret
	Images    []string
	URLs      []string
	Notes     []string
}

// A converter holds the state of one conversion.
type converter struct {
	config
	target Target
	root   *yaml.Node // of the Compose file
	result Project

	hosts        []string          // those that have been given out; the first is the main one
	expectsHTTPS map[string]bool   // by host
	interpolated map[string]string // the files that contain variables, in Compose's syntax, by path
	mountedBytes int               // an estimate of what the mounts of single files add to root
}

// Convert returns the project that a template makes, or what is wrong with the template. Whether the cluster supports and
// allows that project is for a deploy to decide.
func (s Source) Convert(target Target) (_ Project, err error) {
	c := &converter{target: target, expectsHTTPS: map[string]bool{}, interpolated: map[string]string{}}
	c.result.Files = map[string]string{}
	if c.config, err = parseConfig(s.Config); err != nil {
		return Project{}, err
	}
	if c.root, err = parseDocument(s.Compose); err != nil {
		return Project{}, err
	}

	c.exportUsedVariables()
	for _, step := range []func() error{c.chooseHosts, c.readMounts, c.convertServices, c.generateVariables, c.addRoutes} {
		if err := step(); err != nil {
			return Project{}, err
		}
	}

	c.result.Files[ComposeFile], err = encodeDocument(c.root)
	return c.result, err
}

func (c *converter) convertServices() error {
	remove(c.root, "version")
	remove(c.root, "name")
	c.root.Content = slices.Insert(c.root.Content, 0, scalar("name"), scalar(c.target.Project))

	// These would be shared with other projects. Dokploy's connects services to its proxy, and our routers need no such network.
	for name, network := range entries(get(c.root, "networks")) {
		if name == "dokploy-network" || get(network, "name").Value == "dokploy-network" {
			remove(network, "external")
		}
		if get(network, "external").IsZero() {
			remove(network, "name")
		}
	}

	for name, service := range entries(get(c.root, "services")) {
		if service.Kind != yaml.MappingNode {
			return fmt.Errorf("the service %q has no settings", name)
		}
		if image := printable.Line(get(service, "image").Value); image != "" && !slices.Contains(c.result.Images, image) {
			c.result.Images = append(c.result.Images, image)
		}

		c.convertPorts(name, service)
		if err := c.convertMounts(service); err != nil {
			return err
		}
	}
	return c.convertFileSources()
}

func (c *converter) note(format string, args ...any) {
	c.result.Notes = append(c.result.Notes, printable.Line(fmt.Sprintf(format, args...)))
}
