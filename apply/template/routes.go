package template

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"lattice/app"
	"lattice/internal/lazy"
	"lattice/internal/printable"
)

const (
	domainGenerator = "${domain}"
	extension       = "x-lattice"
)

var urlStart = lazy.Regexp(`https?://(\$\{[^${}]+\}|\$\w+|[\w.:-]+){1,8}`)

// chooseHosts gives each domain a host name that belongs to the project, and the variables that stand for it the same.
func (c *converter) chooseHosts() error {
	c.domains = slices.DeleteFunc(c.domains, func(d domain) bool { return d.ServiceName == "" })
	for i, d := range c.domains {
		name := c.originOf(placeholder().FindString(d.Host))
		if c.variables[name] == domainGenerator {
			c.variables[name] = c.newHost(d.ServiceName)
		} else if i == 0 {
			c.newHost(d.ServiceName)
		}
	}
	if len(c.domains) == 0 {
		c.newHost("app") // the variables may still need one
	}

	definitions := maps.Clone(c.variables)
	for i, d := range c.domains {
		definitions[fmt.Sprint("host ", i)] = d.Host
	}
	values, err := Generate(definitions, Options{Domain: c.hosts[0]})
	if err != nil {
		return err
	}

	taken := map[string]bool{}
	for i := range c.domains {
		d := &c.domains[i]
		d.Path = strings.TrimSuffix(d.Path, "/")
		d.Host = values[fmt.Sprint("host ", i)]
		if !slices.ContainsFunc(c.hosts, func(own string) bool { return strings.HasSuffix(d.Host, own) }) { // such as app.yourdomain.com
			d.Host = c.hosts[0]
		}
		if taken[d.Host+d.Path] {
			d.Host = c.newHost(d.ServiceName)
		}
		taken[d.Host+d.Path] = true
	}
	return nil
}

// newHost returns an unused host name in the style of a service's default route.
func (c *converter) newHost(service string) string {
	hostOf := func(name string) string {
		return app.App{Name: app.JoinName(name, c.target.Project)}.DefaultHost(0) + "." + c.target.Routers.Domain
	}
	host := hostOf(unusedName(Label(service), func(name string) bool { return slices.Contains(c.hosts, hostOf(name)) }))
	if len(c.hosts) == 0 {
		host = cmp.Or(c.target.Host, host)
	}
	if !strings.Contains(host, ".") {
		host += "." + c.target.Routers.Domain
	}

	c.hosts = append(c.hosts, host)
	return host
}

// Label returns a name with only the characters that hosts and projects can have.
func Label(name string) string {
	return strings.Trim(notInNames().ReplaceAllString(strings.ToLower(name), "-"), "-")
}

// unusedName returns base, followed by a number if it is taken.
func unusedName(base string, isTaken func(string) bool) string {
	name := base
	for i := 2; isTaken(name); i++ {
		name = fmt.Sprint(base, i)
	}
	return name
}

// convertPorts only keeps a port public if it has a fixed number and no route. Templates write "ports: [5432]" where they mean expose.
func (c *converter) convertPorts(name string, service *yaml.Node) {
	for _, item := range items(get(service, "ports")) {
		parts := splitColons(item.Value)
		port := cmp.Or(get(item, "target").Value, parts[len(parts)-1])
		isFixed := len(parts) > 1 || get(item, "published").Value != ""
		isRandom := c.variables[c.originOf(c.env[strings.Trim(parts[0], "${}")])] == "${randomPort}"
		hasRoute := get(item, "protocol").Value != "udp" && slices.ContainsFunc(c.domains, func(d domain) bool {
			return d.ServiceName == name && fmt.Sprint(d.Port) == strings.TrimSuffix(port, "/tcp")
		})
		if isFixed && !isRandom && !hasRoute {
			ensure(ensure(service, extension, yaml.MappingNode), "routes", yaml.SequenceNode) // it would get a default route
			continue
		}

		removeItem(service, "ports", item)
		if !slices.ContainsFunc(items(get(service, "expose")), func(n *yaml.Node) bool { return n.Value == port }) {
			addItem(service, "expose", scalar(port))
		}
		if !hasRoute && !strings.Contains(port, "$") {
			c.note("port %s of %s is only open within the project: to publish it, add it to ports in %s", port, name, ComposeFile)
		}
	}
}

// splitColons splits the short syntax of a port or a volume, but not within ${NAME:-default}.
func splitColons(text string) (parts []string) {
	masked := placeholder().ReplaceAllStringFunc(text, func(variable string) string { return strings.Repeat("x", len(variable)) })
	for part := range strings.SplitSeq(masked, ":") {
		parts = append(parts, text[:len(part)])
		text = strings.TrimPrefix(text[len(part):], ":")
	}
	return parts
}

func (c *converter) addRoutes() error {
	eachScalar(c.root, func(n *yaml.Node) { n.Value = c.completeURLs(n.Value) })
	for name, value := range c.result.Variables {
		completed := c.completeURLs(value)
		if _, isKnown := c.target.Known[name]; !isKnown {
			c.result.Variables[name] = completed
		}
	}

	for _, d := range c.domains {
		service := get(get(c.root, "services"), d.ServiceName)
		if service.IsZero() {
			return fmt.Errorf("it has a domain for the service %q, which its Compose file lacks", d.ServiceName)
		}
		if d.StripPath && d.Path != "" {
			return fmt.Errorf("it needs the path %q stripped from requests, which Lattice's routers don't do", d.Path)
		}

		route := d.Host + d.Path
		if d.Port != nil {
			route += fmt.Sprint(":", d.Port)
		}
		addItem(ensure(service, extension, yaml.MappingNode), "routes", scalar(route))

		routers := c.target.Routers
		https := routers.HasCertificate(d.Host) || (c.expectsHTTPS[d.Host] && routers.HTTPSPort != 0)
		c.result.URLs = append(c.result.URLs, printable.Line(routers.Origin(d.Host, https)+d.Path))
	}
	return nil
}

// completeURLs adds the routers' port to the project's own URLs in a text, since templates assume that it's 80 or 443. They get https
// if their host has a certificate.
func (c *converter) completeURLs(text string) string {
	return urlStart().ReplaceAllStringFunc(text, func(url string) string {
		scheme, written, _ := strings.Cut(url, "://")
		host := os.Expand(written, func(expression string) string {
			name, _, _ := strings.Cut(expression, ":")
			return fmt.Sprintf("%.256s", c.result.Variables[name])
		})

		bare := strings.TrimSuffix(host, c.routerPort(scheme))
		if !slices.ContainsFunc(c.domains, func(d domain) bool { return d.Host == bare }) {
			return url
		}
		if scheme == "https" {
			c.expectsHTTPS[bare] = true
		}
		if host != bare {
			return url
		}
		return c.target.Routers.Origin(written, scheme == "https" || c.target.Routers.HasCertificate(bare))
	})
}

// routerPort returns ":PORT", or "" if the routers have the scheme's usual port.
func (c *converter) routerPort(scheme string) string {
	return strings.TrimPrefix(c.target.Routers.Origin("", scheme == "https"), scheme+"://")
}
