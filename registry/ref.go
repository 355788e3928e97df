package registry

import (
	"strings"

	"github.com/distribution/reference"

	"lattice/app"
)

// A ref names an image in a registry.
type ref struct {
	host   string // as reference.Domain returns it; empty for our own registry
	repo   string // path in that registry, such as library/nginx
	tag    string // empty if digest is set
	digest string // sha256:…; empty if tag is set
}

// parseRef parses an image name as users write it. Images of our own registry start
// with cluster/.
func parseRef(text string) (ref, error) {
	named, err := reference.ParseDockerRef(app.QualifiedImage(text))
	if err != nil {
		return ref{}, app.Invalid("invalid image name %.200q: %v", text, err)
	}

	r := ref{host: reference.Domain(named), repo: reference.Path(named)}
	if r.host == app.ClusterRegistryHost {
		r.host = ""
	}
	if _, ok := dirToHost(hostToDir(r.host)); (r.host != "" && !ok) || strings.HasPrefix(r.host, "[") {
		return ref{},
			app.Invalid("invalid registry %[2]q in the image name %.200[1]q: a registry needs a dot, a port, or must be localhost", text, r.host)
	}

	if t, ok := named.(reference.Tagged); ok {
		r.tag = t.Tag()
	}
	if d, ok := named.(reference.Digested); ok {
		r.digest = d.Digest().String()
	}
	return r, nil
}

// reference is the tag or digest, as in the path /v2/NAME/manifests/REFERENCE.
func (r ref) reference() string {
	if r.digest != "" {
		return r.digest
	}
	return r.tag
}

// name is the image name as users write it, without tag and digest.
func (r ref) name() string {
	switch r.host {
	case "":
		return app.ClusterImagePrefix + r.repo
	case "docker.io":
		// Logins and the list of allowed images go by this name, which must not look like a name in another registry.
		if short := strings.TrimPrefix(r.repo, "library/"); !isCache(short) && !strings.HasPrefix(short, app.ClusterImagePrefix) {
			return short
		}
	}
	return r.host + "/" + r.repo
}

func (r ref) String() string {
	if r.digest != "" {
		return r.name() + "@" + r.digest
	}
	return r.name() + ":" + r.tag
}

// localRepo is the repository where our registry stores the image. Images of other
// registries are in a directory named after their host.
func (r ref) localRepo() string {
	if r.host == "" {
		return r.repo
	}
	return hostToDir(r.host) + "/" + r.repo
}

// LocalRepo returns the repository of an image in the brain's registry: the NAME in
// /v2/NAME/manifests/….
func LocalRepo(image string) (string, error) {
	r, err := parseRef(image)
	return r.localRepo(), err
}

// isCache reports whether a LocalRepo has images of another registry, not images that were pushed to the cluster.
func isCache(repo string) bool { return refOfLocalRepo(repo).host != "" }

// refOfLocalRepo is the reverse of ref.localRepo.
func refOfLocalRepo(name string) ref {
	first, rest, ok := strings.Cut(name, "/")
	if host, is := dirToHost(first); ok && is {
		return ref{host: host, repo: rest}
	}
	return ref{repo: name}
}

// hostToDir turns a host into the first part of a repository name, which can't contain a
// colon. Hosts never contain an underscore.
func hostToDir(host string) string { return strings.Replace(strings.ToLower(host), ":", "_", 1) }

// dirToHost is the reverse of hostToDir; ok is false if dir is not a host.
func dirToHost(dir string) (host string, ok bool) {
	h, port, hasPort := strings.Cut(dir, "_")
	if hasPort && port != "" && strings.Trim(port, "0123456789") == "" {
		return h + ":" + port, true
	}
	return dir, dir == "localhost" || strings.Contains(dir, ".")
}
