package registry

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"lattice/app"
)

// A Caller is the authenticated sender of a request: a user, a build or a cell.
type Caller struct {
	app.Principal // a build has the name of its task, and the rights of the user who started the build

	Cell  string     // the cell's ID, if the caller is a cell
	Build *app.Build // if the caller is a build
}

// A resource is the kind of thing that a request is about.
type resource int

const (
	apiRoot resource = iota // clients request it to test their login
	repoList
	tagList
	manifestResource
	blobResource
	uploadResource
)

// A request is the parsed form of a client's request. Both the access decision and the path for the library derive from
// this value alone, so the two can't disagree.
type request struct {
	method string
	what   resource
	repo   string // as it is stored
	target string // a tag, a digest, or the ID of an upload
}

var repoPath = regexp.MustCompile(`^/v2/(.+)/(tags|manifests|blobs|blobs/uploads)/([^/]*)$`)

// pathSegments has the part of the path that follows the repository.
var pathSegments = map[resource]string{
	tagList: "tags", manifestResource: "manifests", blobResource: "blobs", uploadResource: "blobs/uploads",
}

// parseRequest returns false if the path is not part of the distribution API.
func parseRequest(req *http.Request) (request, bool) {
	q := request{method: req.Method}
	switch req.URL.Path {
	case "/v2", "/v2/":
		return q, true
	case "/v2/_catalog":
		q.what = repoList
		return q, true
	}

	m := repoPath.FindStringSubmatch(req.URL.Path)
	if m == nil {
		return q, false
	}

	q.repo = m[1]
	q.target = m[3]
	for what, segment := range pathSegments {
		if segment == m[2] {
			q.what = what
		}
	}

	if ns := req.URL.Query().Get("ns"); ns != "" && ns != app.ClusterRegistryHost && q.isPull() { // containerd sends it to mirrors
		q.repo = ref{host: app.NormalizeRegistryHost(ns), repo: q.repo}.localRepo()
	}
	return q, isRepoName(q.repo) && q.target != "." && q.target != ".." && (q.target != "" || q.what == uploadResource)
}

func isRepoName(name string) bool {
	_, err := reference.WithName(name)
	return err == nil
}

// path is the opposite of parseRequest.
func (q request) path() string {
	switch q.what {
	case apiRoot:
		return "/v2/"
	case repoList:
		return "/v2/_catalog"
	}
	return "/v2/" + q.repo + "/" + pathSegments[q.what] + "/" + q.target
}

func (q request) isRead() bool { return q.method == http.MethodGet || q.method == http.MethodHead }

// isPull reports whether q reads a manifest or a blob.
func (q request) isPull() bool {
	return q.isRead() && (q.what == manifestResource || q.what == blobResource)
}

// isDelete reports whether q deletes something that is stored, as opposed to cancelling an upload.
func (q request) isDelete() bool { return q.method == http.MethodDelete && q.what != uploadResource }

func (q request) byDigest() bool { return digest.Digest(q.target).Validate() == nil }

// authorize returns an app.ErrUnauthorized unless the caller has access to the repository of q. Which images the caller
// gets from a repository of another registry also depends on grants.
func (c Caller) authorize(q request, owners app.ImageOwners) error {
	switch {
	case q.what == apiRoot:
		return nil
	case q.repo == sourcesRepo:
		return app.Unauthorized("the source code of apps is only available through the Cloud Foundry API")
	case c.Cell != "" && (!q.isRead() || q.what == repoList):
		return app.Unauthorized("cells can only pull images")
	case c.Cell != "":
		return nil
	case !c.CanView():
		return app.Unauthorized("this token has no access to the registry")
	case !c.CanEdit() && !q.isRead():
		return app.Unauthorized("%s has read-only access and can't push images", c.Name)
	case c.Build != nil:
		return c.authorizeBuild(q, owners)
	case app.IsFilesRepo(q.repo):
		return c.authorizeFiles(q)
	case c.HasAllProjects(), q.what != repoList && !isCache(q.repo) && c.HasRepo(q.repo):
		return nil
	}

	return c.errOtherProject(c.Name)
}

// authorizeBuild lets a build push its own image, and pull any image that the build's user could run.
func (c Caller) authorizeBuild(q request, owners app.ImageOwners) error {
	switch {
	case q.what == repoList:
		return app.Unauthorized("builds can't list images")
	case app.IsFilesRepo(q.repo):
		return app.Unauthorized("builds can't read or change the files of apps")
	case !q.isPull() && !c.builds(q.repo): // there, buildpacks also delete their previous cache
		return app.Unauthorized("this build can only push %s", c.Build.Image)
	case !isCache(q.repo) && !c.MayPull(q.repo, owners):
		return c.errOtherProject("this build")
	}

	return nil
}

// builds reports whether the caller is a build whose image is in a repository.
func (c Caller) builds(repo string) bool {
	if c.Build == nil {
		return false
	}
	own, err := LocalRepo(c.Build.Image)
	return err == nil && own == repo
}

func (c Caller) authorizeFiles(q request) error {
	switch {
	case !c.CanEdit():
		return app.Unauthorized("%s can't read the files of apps, which may contain passwords", c.Name)
	case q.isDelete():
		return app.Unauthorized("the files of apps can't be deleted one by one: 'ltc image prune' deletes those that no app needs")
	case !c.HasAllProjects() && (q.repo != filesRepo(c.Principal) || (q.what != uploadResource && !q.byDigest())):
		return app.Unauthorized("%s can only use the files of apps by their digest in %s", c.Name, app.FilesRepo)
	}
	return nil
}

func (c Caller) errOtherProject(name string) error {
	return app.Unauthorized("%s only has access to images named PROJECT/NAME, with project %s", name, strings.Join(c.Projects, " or "))
}

// puller returns on whose behalf the caller's requests go to other registries.
func (c Caller) puller() puller {
	p := puller{Principal: c.Principal, forCell: c.Cell != ""}
	if c.Build != nil {
		_, p.project = app.SplitName(c.Name)
	}
	return p
}
