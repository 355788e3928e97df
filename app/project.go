package app

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"strconv"
	"strings"
)

// DefaultProject is the project of apps that name no project, and never appears in unique names.
const DefaultProject = "default"

// InternalDomain is the end of the full host names of apps in the private network, after APP.PROJECT.
const InternalDomain = "lattice.internal"

// AppsDomain is the domain of Cloud Foundry's internal routes, which are aliases here.
const AppsDomain = "apps.internal"

// IsClusterAlias reports whether an alias is NAME.apps.internal. Such a name belongs to a single project, but also
// resolves for apps in other projects that may connect to the aliased app.
func IsClusterAlias(alias string) bool {
	_, parent, _ := strings.Cut(alias, ".")
	return parent == AppsDomain
}

// SplitName splits the unique name of an app or task, such as db.shop, into the short name and the project.
func SplitName(full string) (name, project string) {
	name, project, ok := strings.Cut(full, ".")
	if !ok {
		project = DefaultProject
	}
	return name, project
}

// ProjectOf returns the project of an app, a task or anything else with a unique name, as SplitName does.
func ProjectOf(name string) string {
	_, project := SplitName(name)
	return project
}

// JoinName is the opposite of SplitName. An empty project is DefaultProject.
func JoinName(name, project string) string {
	if project == "" || project == DefaultProject {
		return name
	}
	return name + "." + project
}

// NetworkOwner returns the unique name of the app whose network a uses, or "".
func (a *App) NetworkOwner() string {
	if a.NetworkOf == "" {
		return ""
	}
	return JoinName(a.NetworkOf, ProjectOf(a.Name))
}

// Dependencies returns the unique names of the apps in the same project that must keep running until a has ended.
func (a *App) Dependencies() []string {
	names := a.Needs()
	if a.NetworkOf != "" {
		names = append(names, a.NetworkOwner())
	}
	return names
}

// isAppName reports whether s is the unique name of an app: NAME, or
// NAME.PROJECT for another project than the default.
func isAppName(s string) bool {
	name, project, ok := strings.Cut(s, ".")
	return isDNSLabel(name) && (!ok || (isDNSLabel(project) && project != DefaultProject))
}

// DefaultHost returns the host name, without a domain, of a's default route to a port: NAME or NAME-PROJECT, followed
// by -PORT unless port is 0, which means the primary port. The name is a single label, so that a wildcard certificate
// applies. An overlong name is truncated and ends with a hash.
func (a App) DefaultHost(port int) string {
	host := cmp.Or(a.HostLabel, strings.ReplaceAll(a.Name, ".", "-"))
	if port != 0 {
		host += "-" + strconv.Itoa(port)
	}
	if len(host) <= MaxNameBytes {
		return host
	}

	h := fnv.New32a()
	h.Write([]byte(host))
	return fmt.Sprintf("%s-%08x", strings.TrimRight(host[:MaxNameBytes-9], "-_"), h.Sum32())
}
