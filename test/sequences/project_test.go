package sequences

import (
	"fmt"
	"slices"
	"strings"

	"pgregory.net/rapid"
)

// A place is where the data of a mount is.
type place int

const (
	inVolume  place = iota
	inProject       // mounted if the first deploy is local, and otherwise copied
	nearby          // outside the project's directory, and so not in its repository
	onHost
)

// A mount is a way to give a service data. Each of its uses has the path for the writer, followed by entries for
// "volumes". $SRV is the project's directory on each machine's own disk.
type mount struct {
	name        string
	place       place
	perInstance bool
	db          []string // the uses by the service db, whose versions take turns with them
	cache       string   // the use by a second service; empty: there is none
}

var mounts = []mount{
	{name: "named", db: []string{"/named/ named:/named"}},
	{name: "anonymous", perInstance: true, db: []string{"/anonymous/ /anonymous"}},
	{name: "shared", db: []string{"/shared/db/ shared:/shared"}, cache: "/shared/cache/ shared:/shared"},
	{name: "project-dir", place: inProject, db: []string{"/dir/ ./data:/dir"}},
	{name: "project-file", place: inProject, db: []string{"/file.db ./file.db:/file.db"}},
	{name: "project-nested", place: inProject, db: []string{
		"/leaf/ ./tree:/tree ./tree/leaf:/leaf",
		"/tree/leaf/ ./tree:/tree ./tree/leaf:/leaf",
	}},
	{name: "namesakes", place: nearby, db: []string{"/near/ ../a/data:/near"}, cache: "/near/ ../b/data:/near"},
	{name: "host-dir", place: onHost, db: []string{"/host/ $SRV/db:/host"}},
	{name: "host-file", place: onHost, db: []string{"/host.db $SRV/file.db:/host.db"}},
	{name: "host-nested", place: onHost, db: []string{"/inner/ $SRV/outer/inner:/inner", "/outer/inner/ $SRV/outer:/outer"}},

	// Three instances with a volume each, like the members of etcd. That takes an app file, so it comes alone.
	{name: "members", perInstance: true, db: []string{"/member/ data:/member"}},
}

// options are the traits of a project besides its mounts.
var options = []string{"checks", "snapshots", "copies"}

// mountNamed returns the zero mount for an unknown name.
func mountNamed(name string) mount {
	for _, m := range mounts {
		if m.name == name {
			return m
		}
	}
	return mount{}
}

// traits describe a project by the names of its mounts and options.
type traits []string

func (t traits) has(name string) bool { return slices.Contains(t, name) }

func (t traits) mounts() []mount {
	return slices.DeleteFunc(slices.Clone(mounts), func(m mount) bool { return !t.has(m.name) })
}

func (t traits) keepsData(p place) bool {
	return slices.ContainsFunc(t.mounts(), func(m mount) bool { return m.place == p })
}

// projects draws projects with the given mount. They have few others, because the rules for one mount hide the faults of another.
func projects(first mount, machines int) *rapid.Generator[traits] {
	return rapid.Custom(func(t *rapid.T) traits {
		drawn := traits{first.name}
		for _, m := range rapid.SliceOfN(rapid.SampledFrom(mounts), 0, 2).Draw(t, "mounts") {
			fits := !drawn.has(m.name) && first.name != "members" && m.name != "members"
			if fits && rapid.Bool().Draw(t, m.name) {
				drawn = append(drawn, m.name)
			}
		}

		for _, option := range options {
			fits := option != "copies" || (machines > 1 && drawn.has("snapshots"))
			if fits && rapid.Bool().Draw(t, option) {
				drawn = append(drawn, option)
			}
		}
		return drawn
	})
}

// A source is a version of a project's file.
type source struct {
	traits
	project   string
	service   string // the name of db, which gets a number when it's renamed
	variable  int
	tag       int
	instances int
	fromGit   []string // the names of the gitContents that the service has
	profile   string   // of the service db, which then has another one beside it; empty: none
	broken    string   // when the writer fails: early or late; or wrongPort; empty: never
}

// wrongPort is a source.broken for which the writer works, but not where the file says.
const wrongPort = "port"

func (s source) app() string   { return s.service + "." + s.project }
func (s source) image() string { return fmt.Sprintf("cluster/%s/writer:%d", s.project, s.tag) }

func (s source) fileName() string {
	if s.has("members") {
		return "lattice.yaml"
	}
	return "compose.yaml"
}

// uses returns the uses of mounts by each service, each as MOUNT=USE.
func (s source) uses() map[string][]string {
	uses := map[string][]string{}
	for _, m := range s.mounts() {
		uses[s.service] = append(uses[s.service], m.name+"="+m.db[s.variable%len(m.db)])
		if m.cache != "" {
			uses["cache"] = append(uses["cache"], m.name+"="+m.cache)
		}
	}
	return uses
}

// settings returns the variables and volumes of a service, as YAML.
func (s source) settings(service string) (env, volumes string) {
	var stores, entries []string
	for _, use := range s.uses()[service] {
		fields := strings.Fields(use)
		stores = append(stores, fields[0])
		entries = append(entries, fields[1:]...)
	}

	env = fmt.Sprintf("SERVICE: %s, FORK: none, STORES: %q", service, strings.Join(stores, " "))
	if service == s.service {
		env += fmt.Sprintf(", VARIABLE: v%d", s.variable)
		if !s.has("members") {
			env += `, WORD: "\${WORD:-none}"`
		}
		if s.broken != "" && s.broken != wrongPort {
			env += ", BROKEN: " + s.broken
		}
	}
	return "{" + env + "}", `["` + strings.Join(entries, `", "`) + `"]`
}

// file returns the text of the file, with $SRV still in it.
func (s source) file() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	env, volumes := s.settings(s.service)
	policy := ""
	if s.has("copies") {
		policy = "{copies: 1}"
	} else if s.has("snapshots") {
		policy = "{snapshots: true}"
	}

	if s.has("members") {
		line("name: %s\nimage: %s\ninstances: %d\nports: [8080]\nenv: %s", s.service, s.image(), s.instances, env)
		line("volumes: [{source: data, path: /member}]")
		if s.has("checks") {
			line("check: {type: http, path: /}")
		}
		if policy != "" {
			line("volume_settings: {data: %s}", policy)
		}
		return b.String()
	}

	port := 8080
	if s.broken == wrongPort {
		port = 3000
	}

	line("name: %s\nservices:", s.project)
	line(`  %s: {image: %q, scale: %d, ports: ["%d"], volumes: %s,`, s.service, s.image(), s.instances, port, volumes)
	if s.has("checks") {
		line("    healthcheck: {test: [CMD, /writer, check]},")
	}

	if len(s.fromGit) > 0 {
		line("    configs: [%s],", strings.Join(s.fromGit, ", "))
	}
	if s.profile != "" {
		line("    profiles: [%s],", s.profile)
	}

	line("    environment: %s}", env)
	if len(s.uses()) > 1 {
		env, volumes := s.settings("cache")
		line("  cache: {image: %q, volumes: %s, environment: %s}", s.image(), volumes, env)
	}
	if s.profile != "" {
		line("  idle: {image: %q, scale: 0}", s.image())
	}
	if len(s.fromGit) > 0 {
		line("configs:")
	}
	for _, c := range contentsOf(s) {
		line("  %s: {file: %s}", c.name, c.file)
	}
	if s.has("named") || s.has("shared") {
		line("volumes: {named: {}, shared: {}}")
	}
	if policy != "" {
		line("x-lattice: {volumes: %s}", policy)
	}
	return b.String()
}
