package source

import (
	"cmp"
	"encoding/json"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
	"lattice/app/buildpacks"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/internal/lazy"
)

// A Recipe says how a directory becomes an image. The zero value means that Lattice knows no way.
type Recipe string

// Recipes, in the order in which RecipeOf tries them.
const (
	FromDockerfile Recipe = "Dockerfile"
	FromBuildpacks Recipe = "buildpacks"
	StaticSite     Recipe = "static site"
)

// RecipeOf returns how a directory is built.
func RecipeOf(dir string) Recipe {
	switch {
	case !localpath.IsMissing(filepath.Join(dir, "Dockerfile")):
		return FromDockerfile
	case NeedsBuildpacks(dir):
		return FromBuildpacks
	case localpath.IsFile(filepath.Join(dir, "index.html")):
		return StaticSite
	}
	return ""
}

// A Buildable is a directory, with what a deploy knows about its build.
type Buildable struct {
	Dir        string
	Recipe     Recipe
	Dockerfile Dockerfile // zero unless the recipe is FromDockerfile
}

// ReadBuildable describes a directory. If its Dockerfile can't be read, the build says why.
func ReadBuildable(dir string) Buildable {
	b := Buildable{Dir: dir, Recipe: RecipeOf(dir)}
	if b.Recipe == FromDockerfile {
		file, _ := ReadFile(nil, filepath.Join(dir, "Dockerfile"))
		b.Dockerfile = parseDockerfile(string(file.Content))
	}
	return b
}

// AdviceOnSource says what a directory needs in order to be deployed.
const AdviceOnSource = "add a compose.yaml, a lattice.yaml, a Dockerfile or an index.html, " +
	"or a file that buildpacks recognize, such as package.json"

// Means names what builds the directory, for messages.
func (r Recipe) Means() string {
	return map[Recipe]string{FromDockerfile: "the Dockerfile", FromBuildpacks: "buildpacks", StaticSite: "a static file server"}[r]
}

// staticDockerfile needs no base image, because every container has the helper. The helper also refuses dotfiles by itself.
const staticDockerfile = `FROM scratch
COPY --chmod=755 --exclude=**/.* --exclude=!.well-known . /site
USER 65534:65534
EXPOSE 8080
CMD ["` + app.HelperProgram + `", "serve", "/site"]
`

// Apply returns b as it builds a directory of this kind. b must name neither a builder nor a Dockerfile other than the default.
func (r Recipe) Apply(b app.Build) app.Build {
	switch r {
	case FromBuildpacks:
		b.Dockerfile = ""
		b.Builder = buildpacks.AutoBuilder
	case StaticSite:
		b.Dockerfile = ""
		b.Inline = staticDockerfile
		b.Args = nil
	}
	return b
}

// A Dockerfile has the facts that a deploy needs about the file of that name. The lists are sorted.
type Dockerfile struct {
	Args    []string // the names that ARG declares
	Secrets []string // the IDs that RUN --mount=type=secret uses
	Ports   []int    // the TCP ports that its last stage exposes by number, without the base image's
	Program string   // the first word of that stage's ENTRYPOINT, or else of its CMD; empty if it has neither
}

var (
	continuation = lazy.Regexp(`\\[ \t]*\r?\n(?:[ \t]*(?:#.*)?\r?\n)*`)
	argWord      = lazy.Regexp(`(\w[\w.-]*)(?:=(?:"(?:\\.|[^"])*"|'[^']*'|\S)*)?`) // NAME or NAME=DEFAULT
)

func parseDockerfile(text string) (d Dockerfile) {
	var entrypoint, command string
	for line := range strings.Lines(continuation().ReplaceAllString(text, " ")) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}

		switch strings.ToUpper(words[0]) {
		case "FROM":
			d.Ports = nil
			entrypoint, command = "", ""
		case "ENTRYPOINT":
			entrypoint = programOf(words[1:])
		case "CMD":
			command = programOf(words[1:])
		case "ARG":
			for _, match := range argWord().FindAllStringSubmatch(strings.Join(words[1:], " "), -1) {
				d.Args = append(d.Args, match[1])
			}
		case "EXPOSE":
			d.Ports = append(d.Ports, tcpPorts(words[1:])...)
		case "RUN":
			d.Secrets = append(d.Secrets, mountedSecrets(words[1:])...)
		}
	}

	d.Program = cmp.Or(entrypoint, command)
	d.Args = apply.SortedSet(d.Args)
	d.Secrets = apply.SortedSet(d.Secrets)
	d.Ports = slices.Compact(slices.Sorted(slices.Values(d.Ports)))
	return d
}

// programOf returns the program in the arguments of CMD or ENTRYPOINT, which are a JSON list or a line for the shell.
func programOf(words []string) string {
	var list []string
	if json.Unmarshal([]byte(strings.Join(words, " ")), &list) == nil {
		words = list
	}
	if i := slices.IndexFunc(words, func(word string) bool { return word != "exec" }); i >= 0 {
		return words[i]
	}
	return ""
}

// tcpPorts returns the ports among the arguments of EXPOSE that are single TCP ports.
func tcpPorts(words []string) (ports []int) {
	for _, word := range words {
		if port, err := strconv.ParseUint(strings.TrimSuffix(word, "/tcp"), 10, 16); err == nil && port > 0 {
			ports = append(ports, int(port))
		}
	}
	return ports
}

// mountedSecrets returns the IDs of the secrets in the flags of RUN. A mount without an ID is named after its target.
func mountedSecrets(words []string) (ids []string) {
	for _, word := range words {
		if !strings.HasPrefix(word, "--") {
			break
		}

		options := map[string]string{}
		for option := range strings.SplitSeq(strings.TrimPrefix(word, "--mount="), ",") {
			key, value, _ := strings.Cut(option, "=")
			options[key] = value
		}
		target := options["target"] + options["dst"] + options["destination"]
		if id := cmp.Or(options["id"], target[strings.LastIndexByte(target, '/')+1:]); options["type"] == "secret" && id != "" {
			ids = append(ids, id)
		}
	}
	return ids
}
