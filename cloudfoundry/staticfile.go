package cloudfoundry

import (
	"cmp"
	"crypto/rand"
	"crypto/sha1"
	"encoding/base64"
	"io"
	"path"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply/yaml"
)

// Cloud Foundry's staticfile buildpack reads Staticfile and Staticfile.auth, and Paketo's web server reads neither. So the
// router applies what they restrict, and what must not be served is left out of the build.

const passwordFile = "Staticfile.auth"

// A staticSite is what the source of an app says about how its files are served. The zero value is no such site.
type staticSite struct {
	access   app.AccessRules
	root     string // clean path of the directory that is served; empty: Paketo isn't told to serve one
	dotFiles bool   // they are served, too
}

// readStaticSite returns the site in a source. buildpacks are those that the user has named, and env has the variables of
// the build. Restrictions that can't be applied are errors.
func readStaticSite(source *archive, buildpacks []string, env map[string]string) (site staticSite, err error) {
	if site.access.BasicAuth, err = readPasswords(source); err != nil {
		return site, err
	}
	ownConfig := hasFile(source, "nginx.conf")
	if !slices.Contains(buildpacks, "staticfile_buildpack") &&
		(!hasFile(source, "Staticfile") || ownConfig && slices.Contains(buildpacks, "nginx_buildpack")) {
		return site, nil
	}
	options, err := readStaticfile(source)
	if err != nil {
		return site, err
	}
	site.root = path.Clean(cmp.Or(env["BP_WEB_SERVER_ROOT"], options["root"], "."))
	if options["location_include"] != "" || ownConfig || hasFile(source, path.Join(site.root, "nginx.conf")) {
		return site, unprocessable("A static site can't have location_include in its Staticfile, or an nginx.conf: their rules wouldn't apply. " +
			"Write them into an nginx.conf for the whole server, and push it with -b nginx_buildpack.")
	}
	on := func(name string) bool { return options[name] == "true" || options[name] == "enabled" }
	site.dotFiles, site.access.RedirectHTTPS = on("host_dot_files"), on("force_https") || env["FORCE_HTTPS"] != ""
	if on("http_strict_transport_security") {
		site.access.HSTS = "max-age=31536000"
		if on("http_strict_transport_security_include_subdomains") {
			site.access.HSTS += "; includeSubDomains"
		}
		if on("http_strict_transport_security_preload") {
			site.access.HSTS += "; preload"
		}
	}
	return site, nil
}

// readStaticfile returns the options in the Staticfile that have a single value.
func readStaticfile(source *archive) (map[string]string, error) {
	data, err := readSmallFile(source, "Staticfile")
	if err != nil {
		return nil, err
	}
	docs, err := yaml.Documents(data)
	if err != nil {
		return nil, unprocessable("The Staticfile is not valid YAML: %v", err)
	}
	options := map[string]string{}
	for _, doc := range docs {
		for _, f := range yaml.Fields(doc) {
			options[f.Key.Value] = f.Value.Value
		}
	}
	return options, nil
}

// readPasswords returns the users in Staticfile.auth as USER:HASH, or nil if there is no such file.
func readPasswords(source *archive) (users []string, err error) {
	if !hasFile(source, passwordFile) {
		return nil, nil
	}
	data, err := readSmallFile(source, passwordFile)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(data)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, hash, _ := strings.Cut(line, ":")
		hash, _, _ = strings.Cut(hash, ":") // nginx allows a comment
		if password, plain := strings.CutPrefix(hash, "{PLAIN}"); plain {
			salt := rand.Text()
			sum := sha1.Sum([]byte(password + salt))
			hash = "{SSHA}" + base64.StdEncoding.EncodeToString(append(sum[:], salt...))
		}
		users = append(users, name+":"+hash)
	}
	if len(users) == 0 {
		return nil, unprocessable("%s has no users: add one with `htpasswd -B %[1]s USER`, or delete the file.", passwordFile)
	}
	if err := (app.AccessRules{BasicAuth: users}).Validate(); err != nil {
		return nil, unprocessable("%s can't be used: %v", passwordFile, err)
	}
	return users, nil
}

// readSmallFile returns the content of a regular file, or nil if there is none with the name.
func readSmallFile(source *archive, name string) ([]byte, error) {
	f := source.find(name)
	if f == nil {
		return nil, nil
	}
	if !f.Mode().IsRegular() || f.UncompressedSize64 > maxInfoBytes {
		return nil, unprocessable("%s must be a file of at most %d KiB, and no link.", name, maxInfoBytes>>10)
	}
	content, err := f.Open()
	if err != nil {
		return nil, sourceError(err)
	}
	defer content.Close()
	data, err := io.ReadAll(content) // which fails beyond the size that was checked
	if err != nil {
		return nil, sourceError(err)
	}
	return data, nil
}

// hides reports whether a file of the source, with a clean path, must stay out of the build.
func (s staticSite) hides(name string) bool {
	served, inRoot := strings.CutPrefix(name, s.root+"/")
	if s.root == "." {
		served, inRoot = name, true
	}
	isDotFile := slices.ContainsFunc(strings.Split(served, "/"), func(part string) bool {
		return strings.HasPrefix(part, ".") && part != ".well-known"
	})
	return path.Base(name) == passwordFile || inRoot && (served == "manifest.yml" || isDotFile && !s.dotFiles)
}
