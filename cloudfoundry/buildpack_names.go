package cloudfoundry

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"lattice/internal/lazy"
)

// Buildpacks of Cloud Foundry that need more than an ID.
const (
	binaryBuildpack = "binary_buildpack" // runs the files as they are
	aptBuildpack    = "apt_buildpack"    // installs the packages in apt.yml
	staticBuildpack = "staticfile_buildpack"
)

// maxBuildpacks is how many an app can name.
const maxBuildpacks = 20

// A buildpack is the resolved form of a name in a manifest. At least one field is set.
type buildpack struct {
	name string // in Cloud Foundry, such as java_buildpack; empty if the buildpack was given by ID
	id   string // of the Cloud Native Buildpack; empty for binaryBuildpack and aptBuildpack
}

// warnings are sentences for the user about settings that don't apply as they are written.
type warnings []string

func (w *warnings) add(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(*w, text) {
		*w = append(*w, text)
	}
}

// maxWarnings keeps the header with the warnings small enough for clients and proxies.
const maxWarnings = 20

func (c *call) warnAll(all warnings) {
	for _, text := range all[:min(len(all), maxWarnings)] {
		c.warn("%.400s", text)
	}
	if len(all) > maxWarnings {
		c.warn("There are %d more warnings about buildpack settings.", len(all)-maxWarnings)
	}
}

// withoutLogins returns names without the user names and passwords in their URLs. Nothing is fetched, and viewers see the names.
func withoutLogins(names []string) []string {
	names = slices.Clone(names)
	for i, name := range names {
		names[i] = urlLogin().ReplaceAllString(name, "://")
	}
	return names
}

var urlLogin = lazy.Regexp(`://[^/]*@`)

// checkBuildpacks refuses names that no build could use, and passes on warnings about the remaining buildpacks and
// their configuration variables.
func (c *call) checkBuildpacks(names []string, env map[string]*string) error {
	var w warnings
	if _, err := resolveBuildpacks(names, &w); err != nil {
		return err
	}

	values := map[string]string{}
	for name, value := range env {
		if value != nil {
			values[name] = *value
		}
	}

	javaSettings(values, &w)
	c.warnAll(w)
	return nil
}

// checkLifecycle checks the stack and the buildpacks of a request, which may have no lifecycle.
func (c *call) checkLifecycle(l *lifecycle) error {
	if l == nil {
		return nil
	}
	if err := c.checkImage(stackImage(l.Data.Stack, "")); err != nil {
		return err
	}
	return c.checkBuildpacks(l.Data.Buildpacks, nil)
}

// resolveBuildpacks returns the buildpacks with the names, in order and each once. Without any, they are to be detected.
func resolveBuildpacks(names []string, w *warnings) ([]buildpack, error) {
	if len(names) > maxBuildpacks {
		return nil, unprocessable("An app can have at most %d buildpacks.", maxBuildpacks)
	}

	var all []buildpack
	for _, name := range names {
		if name = strings.TrimSpace(name); name == "" || name == "default" || name == "null" {
			continue
		}
		p, err := resolveBuildpack(name, w)
		if err != nil {
			return nil, err
		}
		all = with(all, p, true)
	}

	return all, nil
}

var (
	paketoImage = lazy.Regexp(`^docker://(?:(?:index\.)?docker\.io/|gcr\.io/)?paketo-?buildpacks/([\w-]+)([:@].+)?$`)
	// plainName matches the names that differ from Cloud Foundry's own only in how the buildpack is packaged.
	plainName  = lazy.Regexp(`^(dotnet.core|[a-z]+)[_-]buildpack([_-](offline|online|cached|latest|cflinuxfs\d))*$`)
	scpAddress = lazy.Regexp(`^git@([\w.-]+):`)
	cnbID      = lazy.Regexp(`^[A-Za-z0-9][\w./-]{0,200}(@[\w.+-]{1,50})?$`)
)

func resolveBuildpack(name string, w *warnings) (buildpack, error) {
	if m := paketoImage().FindStringSubmatch(name); m != nil {
		if m[2] != "" && m[2] != ":latest" {
			w.add(pinnedVersion, name, "paketo-buildpacks/"+m[1])
		}
		return buildpack{id: "paketo-buildpacks/" + m[1]}, nil
	}
	if address := scpAddress().ReplaceAllString(name, "ssh://$1/"); strings.Contains(address, "://") {
		return resolveBuildpackURL(address, w)
	}

	name = strings.TrimPrefix(strings.TrimPrefix(name, "urn:cnb:builder:"), "urn:cnb:registry:")
	lower := strings.ToLower(name)
	p, known := languageBuildpack(lower)
	isID := strings.Contains(name, "/") || (!strings.Contains(name, "_") && !strings.Contains(lower, "buildpack") && !isVendorName(lower))
	switch {
	case isID && cnbID().MatchString(name):
		return buildpack{id: name}, nil
	case isID || !known:
		return buildpack{}, unprocessable("The buildpack %.100q has no counterpart here. "+otherBuildpacks, name)
	case !plainName().MatchString(lower):
		w.add("The buildpack %s counts as %s: its own version and additions don't apply.", name, p.name)
	}
	return p, nil
}

const (
	pinnedVersion   = "The version in the buildpack %s is ignored: the builder's version of %s is used."
	otherBuildpacks = "Use a name from `cf buildpacks` or the ID of a Cloud Native Buildpack in the builder, " +
		"or push a Dockerfile without naming buildpacks."
)

// isVendorName reports whether a name without the word "buildpack" is used by a provider of Cloud Foundry.
func isVendorName(name string) bool {
	return strings.HasPrefix(name, "liberty-for-java") || strings.HasPrefix(name, "sdk-for-nodejs") || strings.HasPrefix(name, "dotnet-core")
}

// resolveBuildpackURL accepts the repositories and releases of Cloud Foundry and Paketo. Others, including forks, would run code
// for which nothing can stand in.
func resolveBuildpackURL(address string, w *warnings) (buildpack, error) {
	u, err := url.Parse(address)
	if err != nil { // which would show a password
		return buildpack{}, unprocessable("The URL of a buildpack is not valid. " + otherBuildpacks)
	}

	u.User = nil
	u.RawQuery = ""
	host := strings.TrimPrefix(strings.ToLower(u.Hostname()), "www.")
	parts := strings.Split(strings.ToLower(path.Clean("/" + u.Path)[1:]), "/")
	owner := ""
	repo := parts[len(parts)-1]
	pinned := !slices.Contains([]string{"", "master", "main"}, u.Fragment)

	switch {
	case host == "github.com" && len(parts) > 1:
		owner = parts[0]
		repo = strings.TrimSuffix(parts[1], ".git")
		pinned = pinned || len(parts) > 2
	case host == "buildpacks.cloudfoundry.org":
		owner = "cloudfoundry"
		pinned = true
	}

	p, known := languageBuildpack(repo)
	switch {
	case owner == "paketo-buildpacks" && cnbID().MatchString(repo):
		p = buildpack{id: owner + "/" + repo}
	case !known:
		return buildpack{}, unprocessable("The buildpack %.200s is not supported: of those with a URL, only Cloud Foundry's own for "+
			"the languages in `cf buildpacks` are. "+otherBuildpacks, u)
	case !slices.Contains([]string{"cloudfoundry", "cloudfoundry-community", "cloudfoundry-incubator", "cloudfoundry-attic"}, owner):
		return buildpack{}, unprocessable("The buildpack %.200s is not supported: of those with a URL, only Cloud Foundry's own are. "+
			"Name %s instead if the app doesn't need what this one adds, or push a Dockerfile without naming buildpacks.", u, p.name)
	}

	if pinned {
		w.add(pinnedVersion, u, cmp.Or(p.id, p.name))
	}
	return p, nil
}

// languageBuildpack returns the buildpack for the first language among the words of a name in lower case.
func languageBuildpack(name string) (p buildpack, known bool) {
	aliases := map[string]string{
		"liberty": "java", "node": "nodejs", "golang": "go", "dotnet": "dotnet_core", "dotnetcore": "dotnet_core", "static": "staticfile",
	}
	for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return r < 'a' || r > 'z' }) {
		p.name = cmp.Or(aliases[word], word) + "_buildpack"
		p.id = buildpackIDs()[p.name]
		if p.id != "" || p.name == binaryBuildpack || p.name == aptBuildpack {
			return p, true
		}
	}
	return buildpack{}, false
}
