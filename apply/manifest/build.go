package manifest

import (
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"lattice/app"
)

// A Build describes how to build the image of a Compose service.
type Build struct {
	app.Build
	Dir  string   // the context: a directory, or a URL that ParseGitURL accepts
	Tags []string // the names of the image in the project; the first is the service's

	Dirs  map[string]string // additional contexts like Dir, by name
	Needs map[string]*Build // additional contexts that are the images of other services, by name
}

// OutsideDockerfile returns the path of a local Dockerfile that is outside the context, or else "".
func (b *Build) OutsideDockerfile() string {
	file := filepath.FromSlash(b.DockerfilePath())
	if filepath.IsAbs(file) {
		return file
	}
	if _, isGit := ParseGitURL(b.Dir); isGit || filepath.IsLocal(file) {
		return ""
	}
	return filepath.Join(b.Dir, file)
}

// Pull says when the image of a Compose service is pulled.
type Pull struct {
	Named  bool          // the file names the image, which may therefore be in a registry
	Policy string        // pull_policy, with refresh for all time-based policies; empty if unset
	After  time.Duration // the interval for the refresh policy
}

// A GitURL is a build context in a Git repository.
type GitURL struct {
	Remote string // may contain a password
	Ref    string // a branch, tag or commit; empty: the default branch
	Dir    string // a slash-separated path in the repository; empty: the root
}

var scpLike = regexp.MustCompile(`^git@[\w.-]+:`)

// ParseGitURL parses REMOTE[#[REF][:DIR]]. As in Docker, an HTTP URL is a repository only if the path ends in .git.
func ParseGitURL(text string) (g GitURL, ok bool) {
	var fragment string
	g.Remote, fragment, _ = strings.Cut(text, "#")
	g.Ref, g.Dir, _ = strings.Cut(fragment, ":")
	if strings.HasPrefix(g.Remote, "github.com/") {
		g.Remote = "https://" + g.Remote
		return g, true
	}

	switch scheme, _, _ := strings.Cut(g.Remote, "://"); scheme {
	case g.Remote:
		return g, scpLike.MatchString(g.Remote)
	case "http", "https":
		return g, strings.HasSuffix(g.Remote, ".git")
	default:
		return g, scheme == "git" || scheme == "ssh"
	}
}

// String returns the repository without a user and a password.
func (g GitURL) String() string {
	if scpLike.MatchString(g.Remote) {
		return g.Remote
	}
	u, err := url.Parse(g.Remote)
	if err != nil {
		return "a Git repository"
	}
	u.User = nil
	return u.String()
}
