package buildpacks

import (
	"cmp"
	"iter"
	"path"
	"slices"
	"strings"

	"lattice/app"
)

// AutoBuilder, in place of a builder image, asks for the one that ChooseBuilder returns. Clients replace it.
const AutoBuilder = "auto"

// A Language is what one of a builder's buildpacks builds.
type Language string

// Languages.
const (
	LanguageDotnet Language = ".NET"
	LanguageGo     Language = "Go"
	LanguageJava   Language = "Java"
	LanguageNode   Language = "Node.js"
	LanguagePHP    Language = "PHP"
	LanguagePython Language = "Python"
	LanguageRuby   Language = "Ruby"
	LanguageWeb    Language = "web servers"
)

// languageSigns tells one language from the others.
type languageSigns struct {
	Language
	packs string // the part after the slash in IDs of buildpacks, or its first word; the one for the whole language comes first
	files string // patterns for paths in the source
}

// languages returns the signs of all languages. Node.js is late, because apps in other languages have a package.json
// for their assets.
func languages() []languageSigns {
	return []languageSigns{
		{LanguageJava, "java jvm maven gradle spring bellsoft scala",
			"pom.xml build.gradle build.gradle.kts build.sbt project.clj META-INF/MANIFEST.MF WEB-INF/* *.jar *.war"},
		{LanguageRuby, "ruby mri bundler bundle", "Gemfile"},
		{LanguageDotnet, "dotnet-core dotnet", "*.csproj *.fsproj *.vbproj *.sln *.runtimeconfig.json */*.csproj */*.fsproj"},
		{LanguageGo, "go", "go.mod go.work *.go"},
		{LanguagePython, "python cpython pip pipenv poetry", "requirements.txt setup.py pyproject.toml Pipfile environment.yml *.py"},
		{LanguagePHP, "php composer", "composer.json .bp-config/* *.php htdocs/*.php public/*.php web/*.php"},
		{LanguageNode, "nodejs node npm yarn", "package.json"},
		{LanguageWeb, "web-servers nginx httpd", "Staticfile nginx.conf httpd.conf"},
	}
}

// DetectLanguages returns the languages of a source, the most likely one first. paths have slashes, and are relative to its
// directory; only those with at most one slash matter.
func DetectLanguages(paths iter.Seq[string]) []Language {
	all, found := languages(), map[Language]bool{}
	for name := range paths {
		if strings.Count(name, "/") > 1 {
			continue
		}
		for _, l := range all {
			for pattern := range strings.FieldsSeq(l.files) {
				matches, _ := path.Match(pattern, name) // the patterns are valid
				found[l.Language] = found[l.Language] || matches
			}
		}
	}
	var sorted []Language
	for _, l := range all {
		if found[l.Language] {
			sorted = append(sorted, l.Language)
		}
	}
	return sorted
}

// Vendors of buildpacks: the part before the slash in their IDs.
const (
	VendorPaketo = "paketo-buildpacks"
	vendorHeroku = "heroku"
)

// parseBuildpack returns the vendor of a buildpack, and its language if it has one. portable is true if other vendors have a
// buildpack of the same name for the same purpose.
func parseBuildpack(id string) (vendor string, language Language, portable bool) {
	plain, _, pinned := strings.Cut(id, "@")
	vendor, name, _ := strings.Cut(plain, "/")
	word, _, _ := strings.Cut(name, "-")
	for _, l := range languages() {
		if packs := strings.Fields(l.packs); slices.Contains(packs, name) || slices.Contains(packs, word) {
			return vendor, l.Language, !pinned && name == packs[0]
		}
	}
	return vendor, "", !pinned && name == "procfile"
}

// A Builder is a public image with buildpacks.
type Builder struct {
	Image     string
	Vendor    string
	Languages []Language
	Platforms []string
}

// Builders returns those that ChooseBuilder chooses from, the preferred one first. This is what their definitions said in
// August 2026. Ubuntu 22.04 is first because Cloud Foundry's cflinuxfs4 is made from it, too.
func Builders() []Builder {
	amd64, both := []string{"linux/amd64"}, []string{"linux/amd64", "linux/arm64"}
	and := func(more ...Language) []Language {
		return append([]Language{LanguageJava, LanguageNode, LanguageDotnet}, more...)
	}
	return []Builder{
		{"paketobuildpacks/builder-jammy-base", VendorPaketo, and(LanguageGo, LanguagePython, LanguageRuby, LanguageWeb), amd64},
		{"paketobuildpacks/builder-jammy-full", VendorPaketo, and(LanguageGo, LanguagePython, LanguageRuby, LanguagePHP, LanguageWeb), amd64},
		{"paketobuildpacks/ubuntu-noble-builder", VendorPaketo, and(LanguageWeb), both},
		{"paketobuildpacks/ubuntu-resolute-builder", VendorPaketo, and(LanguageRuby), both},
		{"heroku/builder:24", vendorHeroku, and(LanguageGo, LanguagePython, LanguageRuby, LanguagePHP), both},
	}
}

// FindBuilder returns the one of Builders with an image name.
func FindBuilder(image string) (Builder, bool) {
	for _, b := range Builders() {
		if b.Image == image {
			return b, true
		}
	}
	return Builder{}, false
}

// RunsOn reports whether b exists for a platform. The empty one, of a cell that doesn't tell, is allowed.
func (b Builder) RunsOn(platform string) bool {
	return platform == "" || slices.Contains(b.Platforms, platform)
}

// Translate returns the IDs that buildpacks have in b, or false if it lacks one of them. Of a buildpack of b's vendor that is
// for no language, it assumes that b has it.
func (b Builder) Translate(buildpacks []string) (ids []string, ok bool) {
	translated := false
	for _, id := range buildpacks {
		vendor, language, portable := parseBuildpack(id)
		switch {
		case strings.HasPrefix(id, "*"), strings.HasSuffix(id, "?"): // the build finds out
		case language != "" && !slices.Contains(b.Languages, language):
			return nil, false
		case vendor == b.Vendor:
		case vendor == VendorPaketo && portable:
			id, translated = b.Vendor+"/"+strings.TrimSuffix(path.Base(id), "-core"), true
		default:
			return nil, false
		}
		ids = append(ids, id)
	}
	if procfile := b.Vendor + "/procfile"; translated && !slices.Contains(ids, procfile) { // Paketo's buildpacks include it
		ids = append(ids, procfile+"?")
	}
	return ids, true
}

// ChooseBuilder returns the builder for a source, and the IDs that the named buildpacks have in it. Without any, it goes by
// the detected languages. platforms are those on which it may be built, the preferred one first; none: any.
// The error is an ErrInvalid that says what is missing.
func ChooseBuilder(buildpacks []string, detected []Language, platforms []string) (Builder, []string, error) {
	if len(buildpacks) > 0 && !slices.Contains(buildpacks, "*") {
		detected = nil
	}
	if len(platforms) == 0 {
		platforms = []string{""}
	}
	// A builder for all detected languages is best, but the first one has to do.
	for _, wanted := range [][]Language{detected, detected[:min(1, len(detected))]} {
		for _, platform := range platforms {
			for _, b := range Builders() {
				ids, ok := b.Translate(buildpacks)
				if ok && b.RunsOn(platform) && !slices.ContainsFunc(wanted, func(l Language) bool { return !slices.Contains(b.Languages, l) }) {
					return b, ids, nil
				}
			}
		}
	}
	what := "buildpacks"
	if len(buildpacks) > 0 {
		what = strings.Join(buildpacks, " and ")
	} else if len(detected) > 0 {
		what = "a buildpack for " + string(detected[0])
	}
	where := cmp.Or(strings.Join(platforms, " or "), "any platform")
	return Builder{}, nil, app.Invalid("none of the usual builders has %.500s for %s", what, where)
}

// BuildPlatforms returns the platforms of the cells that can build an image and then run it as a, in order, whatever image a
// has now. It leaves out cells that don't tell.
func BuildPlatforms(a app.App, cells []app.Cell) []string {
	var all []string
	a.ImagePlatforms = nil
	for _, c := range cells {
		if c.State == app.CellAlive && !c.Draining && c.Platform != "" && a.UnmetConstraint(c) == "" {
			all = append(all, c.Platform)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
