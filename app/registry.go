package app

import (
	"cmp"
	"context"
	"net/url"
	"strings"
	"time"
)

// ClusterImagePrefix is the prefix of image names in the cluster's own
// registry.
const ClusterImagePrefix = "cluster/"

// ClusterRegistryHost is the placeholder host of such images where a
// reference needs a host.
const ClusterRegistryHost = "cluster.invalid"

// QualifiedImage adds ClusterRegistryHost to images of the cluster's own
// registry, which would otherwise be taken for images on Docker Hub.
func QualifiedImage(image string) string {
	if rest, own := strings.CutPrefix(image, ClusterImagePrefix); own {
		return ClusterRegistryHost + "/" + rest
	}
	return image
}

// ClusterRepo returns the repository of an image in the cluster's own registry, maybe with a tag
// or digest. own is false for images of other registries.
func ClusterRepo(image string) (repo string, own bool) {
	return strings.CutPrefix(QualifiedImage(image), ClusterRegistryHost+"/")
}

// LayerPeersHeader, in a cell's request for a layer, tells the brain that the cell can also download from other cells.
// The brain answers with the addresses of cells that have the layer, as comma-separated HOST:PORT.
const LayerPeersHeader = "X-Lattice-Layers"

// LayersPath is the path under which a cell serves layers to other cells;
// the digest follows.
const LayersPath = "/layers/"

// A Registry holds the brain's settings for an external image registry.
type Registry struct {
	Host      string `json:"host"`                              // host or host:port, as in image names
	Username  string `json:"username,omitempty"`                // empty: anonymous
	Password  string `json:"password,omitempty" secret:"value"` // write-only: never returned by the API
	PlainHTTP bool   `json:"plain_http,omitempty"`              // use HTTP; loopback addresses fall back to HTTP anyway
	Insecure  bool   `json:"insecure,omitempty"`                // don't verify the registry's certificate
	CA        string `json:"ca,omitempty"`                      // certificates (PEM) to trust besides the system's
	// Mirror is the URL of a mirror to try first. Username and Password then apply to the mirror.
	Mirror string `json:"mirror,omitempty"`
}

// NormalizeRegistryHost returns host in the form used in image names.
func NormalizeRegistryHost(host string) string {
	host = strings.ToLower(strings.TrimSpace(host))
	if host == "index.docker.io" || host == "registry-1.docker.io" {
		return "docker.io"
	}
	return host
}

// Validate returns an ErrInvalid if r is malformed.
func (r Registry) Validate() error {
	host := strings.TrimSpace(r.Host)
	switch u, err := url.Parse("https://" + host); {
	case host == "" || err != nil || u.Host != host || u.Hostname() == "":
		return Invalid("invalid registry host %.100q: use HOST or HOST:PORT as in image names, such as registry.example.com or 10.0.0.5:5000",
			r.Host)
	case r.Username == "" && r.Password != "":
		return Invalid("there is a password for %s but no user name: set both", host)
	case r.PlainHTTP && (r.Insecure || r.CA != ""):
		return Invalid("%s is set to plain HTTP, which can't be combined with a CA or --insecure", host)
	}

	if r.Mirror == "" {
		return nil
	}
	if u, err := url.Parse(r.Mirror); err != nil || u.Host == "" ||
		(u.Scheme != "http" && u.Scheme != "https") || u.User != nil || strings.Trim(u.Path, "/") != "" {
		return Invalid("invalid mirror %.100q for %s: use http://HOST[:PORT] or https://HOST[:PORT]", r.Mirror, host)
	}
	return nil
}

// PullCredentials are the secret registry credentials for the image of an app, task or schedule.
type PullCredentials struct{ Username, Password string }

// String returns the user name only.
func (c PullCredentials) String() string { return c.Username }

type pullCredentialsKey struct{}

// WithPullCredentials returns a context that carries the credentials for the
// image of an app, task or schedule that is created or updated.
func WithPullCredentials(ctx context.Context, l PullCredentials) context.Context {
	return context.WithValue(ctx, pullCredentialsKey{}, l)
}

// PullCredentialsFromContext returns the credentials that ctx carries, or
// the zero value.
func PullCredentialsFromContext(ctx context.Context) PullCredentials {
	l, _ := ctx.Value(pullCredentialsKey{}).(PullCredentials)
	return l
}

// A StoredImage is an image in the brain's registry.
type StoredImage struct {
	Name      string     `json:"name"`                // as in App.Image, without the digest
	Digest    string     `json:"digest"`              // sha256:…
	Tags      []string   `json:"tags,omitempty"`      // the tags that point to the image
	Bytes     int64      `json:"bytes"`               // the compressed size of the layers, including layers shared with other images
	UsedAt    time.Time  `json:"used_at,omitzero"`    // when a cell or user last requested the image
	UsedBy    []string   `json:"used_by,omitempty"`   // the apps that run the image or can be rolled back to it
	TaggedIn  []string   `json:"tagged_in,omitempty"` // the projects that have a tag for the image; see ImageTag
	CreatedAt time.Time  `json:"created_at,omitzero"` // from the image's configuration; zero if unknown
	Cached    bool       `json:"cached,omitempty"`    // a copy of an image in another registry, which can be pulled again
	BuildInfo *BuildInfo `json:"built,omitempty"`     // nil: not built by this cluster
	Partial   bool       `json:"partial,omitempty"`   // some layers are missing because no cell has requested them
	Cells     []string   `json:"cells,omitempty"`     // the cells that have this image among their most recently used
}

// A PruneResult lists the images that pruning deleted.
type PruneResult struct {
	Images []StoredImage `json:"images"` // deleted, or would be in a dry run
	Bytes  int64         `json:"bytes"`  // freed on the brain's disk
	Cells  []string      `json:"cells"`  // cells that will delete their copies soon
}

// PushSizeHeader is an optional header of a request that starts an upload to the registry. The value is the size of the
// whole push in bytes, so that a push that doesn't fit is refused at once.
const PushSizeHeader = "X-Lattice-Push-Size"

// Limits for the tags of a project.
const (
	MaxProjectTags  = 500 // more are refused
	MaxTagsPerImage = 20  // with the same name; then the oldest that no app uses is forgotten
)

// An ImageTag maps a name to an image for the Compose services of a project. As in Docker's own store, the tag moves
// only when the image is pulled or built. The tags of the cluster's registry also move with a push.
type ImageTag struct {
	Name   string    `json:"name"`             // as in a Compose file, such as postgres:17 or shop-web
	Image  string    `json:"image"`            // the value for Spec.Image: Name, or cluster/NAME@DIGEST for a built image
	Digest string    `json:"digest,omitempty"` // sha256:…; empty for bundled images
	At     time.Time `json:"at,omitzero"`      // when the image was pulled or built; zero if unknown
	Built  bool      `json:"built,omitempty"`  // the image was built by this project
}

// IsFromCompose reports whether a Compose file describes a, even if it runs as a plain app.
func (a *App) IsFromCompose() bool { return a.Compose || a.AppliedFrom != "" }

// ComposeImage returns the name by which Docker Compose knows the image of a service.
func (a *App) ComposeImage() string {
	if strings.HasPrefix(a.Image, ClusterImagePrefix) {
		return cmp.Or(a.Origin.Image, a.Image)
	}
	return a.Image
}

// IsOfOtherProject reports whether the project only has t because its user has built an image with that name in another project.
func (t ImageTag) IsOfOtherProject() bool { return !t.Built && t.Image != t.Name }
