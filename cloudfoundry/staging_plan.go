package cloudfoundry

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	"lattice/app/buildpacks"
	"lattice/apply/yaml"
	"lattice/internal/lazy"
)

// A buildKind is a way to turn a package into an image.
type buildKind int

const (
	withBuildpacks buildKind = iota
	withDockerfile
	asItIs // the files are copied to a run image
)

// A stagingPlan says how the source of a package is built.
type stagingPlan struct {
	kind     buildKind
	site     staticSite
	commands map[string]string // in the Procfile, by process type
	warnings warnings

	// The rest is only for withBuildpacks.
	ids   []string          // the buildpacks that the builder must have; detected if empty
	order []string          // for app.Build.Buildpacks; the IDs, and special forms
	env   map[string]string // of the build
	files map[string]string // that are added to the source, or replace a file, by path
}

// planStaging translates the settings for Cloud Foundry's buildpacks that are found in a source, the buildpack names
// and the build's variables. The plan includes the warnings even after an error.
func planStaging(source *archive, names []string, env map[string]string) (p stagingPlan, err error) {
	packs, err := resolveBuildpacks(names, new(warnings)) // they were shown when the names were set
	if err != nil {
		return p, err
	}

	p.env = map[string]string{}
	p.files = map[string]string{}
	maps.Copy(p.env, env)
	if p.commands, err = readProcfile(source); err != nil {
		return p, err
	}
	if len(packs) == 0 && hasFile(source, "Dockerfile") {
		p.kind = withDockerfile
	}

	var named []string
	for _, pack := range packs {
		named = append(named, pack.name)
	}

	if p.site, err = readStaticSite(source, named, env); err != nil {
		return p, err
	}
	if p.kind == withBuildpacks {
		err = p.chooseBuildpacks(source, packs)
	}
	if p.kind != withBuildpacks || err != nil { // its files are for a program of the user's
		p.site.root = ""
		return p, err
	}

	if len(named) > 0 && !slices.Contains(named, "") && !slices.Contains(p.ids, buildpackIDs()[staticBuildpack]) {
		p.site.root = "" // the app needs the dot files, which no web server would serve
	}
	if p.site.root == "." && hasProfile(source) {
		p.warnings.add(".profile and .profile.d don't run, because they would be served with the site. " +
			"Move the site into a directory, and name that as root in the Staticfile.")
	}
	if hasFile(source, "buildpack.yml") {
		p.warnings.add("buildpack.yml is ignored. Choose versions with Paketo's variables, such as BP_NGINX_VERSION.")
	}

	for name, value := range javaSettings(env, &p.warnings) {
		if name != javaOptions { // which is for the app, not for Maven or Gradle
			p.env[name] = value
		}
	}

	if env["OPTIMIZE_MEMORY"] == "true" {
		p.setDefault("BP_NODE_OPTIMIZE_MEMORY", "true")
	}
	p.serveSite()
	p.configurePython(source)
	p.configureGo(source)
	return p, p.configurePHP(source)
}

// setDefault sets a variable of the build, unless the value is empty or the user has set it.
func (p *stagingPlan) setDefault(name, value string) {
	if _, own := p.env[name]; !own && value != "" {
		p.env[name] = value
	}
}

// uses reports whether the named buildpack was chosen or, if no buildpack was, whether the source has any of the files.
func (p *stagingPlan) uses(name string, source *archive, files ...string) bool {
	return slices.Contains(p.ids, buildpackIDs()[name]) || (len(p.ids) == 0 && hasAny(source, files))
}

func hasAny(source *archive, files []string) bool {
	return slices.ContainsFunc(files, func(name string) bool { return hasFile(source, name) })
}

// projectFiles returns, by Cloud Foundry's buildpack name, the files that each make a Paketo buildpack install the
// language.
func projectFiles() map[string][]string {
	return map[string][]string{
		"nodejs_buildpack": {"package.json"}, "ruby_buildpack": {"Gemfile"}, "go_buildpack": {"go.mod"}, "php_buildpack": {"composer.json"},
		"python_buildpack": {"requirements.txt", "Pipfile", "pyproject.toml", "environment.yml"},
		"java_buildpack":   {"pom.xml", "build.gradle", "build.gradle.kts", "META-INF/MANIFEST.MF"},
	}
}

// chooseBuildpacks sets the kind and the buildpacks. In Cloud Foundry, all but the last buildpack only supply their
// language, whatever the source is. Paketo's buildpacks fail if the source has no project in their language, and so are
// made optional.
func (p *stagingPlan) chooseBuildpacks(source *archive, packs []buildpack) error {
	apt, err := p.translateApt(source, slices.Contains(packs, buildpack{name: aptBuildpack}))
	if err != nil {
		return err
	}
	if apt {
		p.order = []string{buildpacks.AptBuildpack}
	}
	packs = with(packs, buildpack{name: aptBuildpack}, false)
	binary := slices.Contains(packs, buildpack{name: binaryBuildpack})
	for i, pack := range packs {
		if pack.id == "" || slices.Contains(p.ids, pack.id) {
			continue
		}

		entry := pack.id
		if files := projectFiles()[pack.name]; i < len(packs)-1 && files != nil && !hasAny(source, files) {
			entry += buildpacks.OptionalBuildpack
			p.warnings.add("%s may install nothing, because the app has no %s. Add one if the app needs that language.", pack.name, files[0])
		}

		p.ids = append(p.ids, pack.id)
		p.order = append(p.order, entry)
	}

	switch {
	case binary && len(p.order) == 0:
		p.kind = asItIs
	case binary && hasFile(source, "Procfile"):
		p.order = append(p.order, "paketo-buildpacks/procfile"+buildpacks.OptionalBuildpack)
	case apt && len(packs) == 0:
		p.order = append(p.order, buildpacks.DetectedBuildpacks)
	}
	return nil
}

// aptLine matches a valid line of an Aptfile.
var aptLine = lazy.Regexp(`^[^[:cntrl:]]+$`)

// translateApt adds an Aptfile for the source's apt.yml, and reports whether there are packages to install.
func (p *stagingPlan) translateApt(source *archive, named bool) (bool, error) {
	if !hasFile(source, "apt.yml") {
		if named && !hasFile(source, "Aptfile") {
			p.warnings.add("The apt buildpack is left out, because the app has no apt.yml.")
			return false, nil
		}
		return named, nil
	}

	fields, err := readYAMLFile(source, "apt.yml")
	if err != nil {
		return false, err
	}

	var lines []string
	for _, f := range fields {
		prefix, known := map[string]string{"keys": ":repo:key ", "repos": ":repo:", "packages": ""}[f.Key.Value]
		if !known && f.Key.Value != "cleancache" { // a build never has apt's cache in its image
			p.warnings.add("apt.yml: %.60s is ignored, because an Aptfile has no counterpart for it.", f.Key.Value)
		}
		if !known {
			continue
		}
		if f.Value.Tag != "!!seq" && !yaml.IsNull(f.Value) {
			return false, unprocessable("apt.yml: %s must be a list.", f.Key.Value)
		}

		for _, item := range yaml.Items(f.Value) {
			values := map[string]string{}
			flatten(values, "", item)
			if values["priority"] != "" {
				p.warnings.add("apt.yml: the priority of a repository is ignored, because an Aptfile has no counterpart for it.")
			}

			value := cmp.Or(values["name"], values[""])
			if !aptLine().MatchString(value) {
				return false, unprocessable("apt.yml, line %d: an item of %s must be one line of text.", item.Line, f.Key.Value)
			}
			lines = append(lines, prefix+value+"\n")
		}
	}

	if hasFile(source, "Aptfile") {
		p.warnings.add("The app's Aptfile is used instead of its apt.yml.")
		return true, nil
	}
	if len(lines) > 0 {
		p.files["Aptfile"] = strings.Join(lines, "")
	}
	return len(lines) > 0, nil
}

// languageVersion matches a version such as 3.12, 3.12.x or 3.12.4, with its parts that are numbers as a group.
var languageVersion = lazy.Regexp(`^(\d+(?:\.\d+){0,2})(?:\.[x*+])*$`)

// versionConstraint converts a version to the syntax of Paketo's buildpacks, or returns "" for an invalid version.
func versionConstraint(version string) string {
	m := languageVersion().FindStringSubmatch(strings.TrimSpace(version))
	switch {
	case m == nil:
		return ""
	case strings.Count(m[1], ".") == 2:
		return m[1]
	}
	return m[1] + ".*"
}

func (p *stagingPlan) configurePython(source *archive) {
	if !hasFile(source, "runtime.txt") {
		return
	}

	data, _ := readSmallFile(source, "runtime.txt") // without data, there is a warning
	line, _, _ := strings.Cut(strings.TrimSpace(string(data)), "\n")
	version := versionConstraint(strings.TrimPrefix(strings.ToLower(line), "python-"))
	p.setDefault("BP_CPYTHON_VERSION", version)
	if version == "" {
		p.warnings.add("runtime.txt is ignored: it must name a version of Python, such as python-3.12.x.")
	}
}

func (p *stagingPlan) configureGo(source *archive) {
	version := versionConstraint(strings.TrimPrefix(p.env["GOVERSION"], "go"))
	p.setDefault("BP_GO_VERSION", version)
	if version == "" && p.env["GOVERSION"] != "" {
		p.warnings.add("GOVERSION is ignored: it must name a version of Go, such as go1.25.")
	}

	p.setDefault("BP_GO_BUILD_IMPORT_PATH", p.env["GOPACKAGENAME"])
	module := p.env["GOPACKAGENAME"]
	data, _ := readSmallFile(source, "go.mod") // the build reports any problem with the file
	if m := goModule().FindSubmatch(data); m != nil {
		module = string(m[1])
	}

	var targets []string
	for spec := range strings.FieldsSeq(p.env["GO_INSTALL_PACKAGE_SPEC"]) {
		if rest, inside := strings.CutPrefix(spec+"/", module+"/"); inside {
			spec = rest
		}
		targets = append(targets, "./"+path.Clean(spec))
	}

	p.setDefault("BP_GO_TARGETS", strings.Join(targets, ":"))
	if symbol, value := p.env["GO_LINKER_SYMBOL"], p.env["GO_LINKER_VALUE"]; symbol != "" && value != "" {
		p.setDefault("BP_GO_BUILD_LDFLAGS", "-X "+symbol+"="+value)
	}
	if p.uses("go_buildpack", source, "go.mod", "main.go") { // Paketo would delete templates and other files that the app reads
		p.setDefault("BP_KEEP_FILES", "*")
	}
}

var (
	goModule     = lazy.Regexp(`(?m)^module\s+"?([^\s"]+)`)
	phpLatest    = lazy.Regexp(`^\{PHP_(\d)(\d+)_LATEST\}$`)
	phpExtension = lazy.Regexp(`^\w+$`)
)

const phpOptions = ".bp-config/options.json"

// configurePHP translates .bp-config, and gives Paketo the defaults of Cloud Foundry: Apache serves htdocs or else all files,
// also without HTTPS.
func (p *stagingPlan) configurePHP(source *archive) error {
	if !p.uses("php_buildpack", source, phpOptions, "composer.json", "index.php", "htdocs/index.php") {
		return nil
	}

	data, err := readSmallFile(source, phpOptions)
	if err != nil {
		return err
	}

	var options map[string]json.RawMessage
	if data != nil && json.Unmarshal(data, &options) != nil {
		return unprocessable("%s must contain a JSON object.", phpOptions)
	}

	for _, key := range slices.Sorted(maps.Keys(options)) {
		if !p.setPHPOption(key, options[key]) {
			p.warnings.add("%s: %.60s is ignored, because Paketo's PHP buildpack has no counterpart for it or its value.", phpOptions, key)
		}
	}

	for _, server := range []string{"httpd", "nginx"} {
		if source.hasDirectory(".bp-config/" + server) {
			return unprocessable("The files in .bp-config/%s would be ignored, including any access rules. "+
				"Move their settings to .%[1]s.conf.d, and remove that directory.", server)
		}
	}

	if source.hasDirectory(".bp-config/php") {
		p.warnings.add("The files in .bp-config/php are ignored. Move their settings to .php.ini.d and .php.fpm.d.")
	}
	if source.hasDirectory(".extensions") {
		p.warnings.add("The buildpack extensions in .extensions are ignored, because Paketo's PHP buildpack has no counterpart for them.")
	}
	if source.hasDirectory("htdocs") {
		p.setDefault("BP_PHP_WEB_DIR", "htdocs")
	}

	p.setDefault("BP_PHP_WEB_DIR", ".")
	p.setDefault("BP_PHP_SERVER", "httpd")
	p.setDefault("BP_PHP_ENABLE_HTTPS_REDIRECT", "false")
	return nil
}

// setPHPOption reports whether an option has a counterpart.
func (p *stagingPlan) setPHPOption(key string, raw json.RawMessage) bool {
	var list []string
	if json.Unmarshal(raw, &list) != nil {
		list = []string{""}
		if json.Unmarshal(raw, &list[0]) != nil {
			return false
		}
	}

	value := strings.Join(list, " ")
	switch key {
	case "PHP_VERSION", "COMPOSER_VERSION":
		version := versionConstraint(phpLatest().ReplaceAllString(value, "$1.$2"))
		p.setDefault("BP_"+key, version)
		return version != "" || value == "latest"
	case "WEB_SERVER":
		p.setDefault("BP_PHP_SERVER", strings.Replace(value, "none", "php-server", 1)) // which a command replaces
		return true
	case "PHP_EXTENSIONS", "ZEND_EXTENSIONS":
		directive := map[string]string{"PHP_EXTENSIONS": "extension=", "ZEND_EXTENSIONS": "zend_extension="}[key]
		if slices.ContainsFunc(list, func(name string) bool { return !phpExtension().MatchString(name) }) {
			return false
		}
		for _, name := range list {
			p.files[".php.ini.d/bp-config.ini"] += directive + name + ".so\n"
		}
		return true
	}

	variable, known := map[string]string{
		"WEBDIR": "BP_PHP_WEB_DIR", "LIBDIR": "BP_PHP_LIB_DIR", "ADMIN_EMAIL": "BP_PHP_SERVER_ADMIN",
		"COMPOSER_INSTALL_OPTIONS": "BP_COMPOSER_INSTALL_OPTIONS", "COMPOSER_INSTALL_GLOBAL": "BP_COMPOSER_INSTALL_GLOBAL",
		"COMPOSER_VENDOR_DIR": "COMPOSER_VENDOR_DIR",
	}[key]
	if known = known && !strings.Contains(value, "{"); known { // placeholders are the buildpack's own
		p.setDefault(variable, value)
	}
	return known
}
