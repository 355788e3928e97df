package api

import (
	"lattice/app"
)

// AllowedImages lists which images may run.
type AllowedImages struct {
	Patterns []string `json:"patterns"` // * matches anything but a slash, a final ** anything; empty: all images
}

// A PruneRequest selects images to delete. Images that apps need are always
// kept.
type PruneRequest struct {
	UnusedFor     app.Duration `json:"unused"`                // unused for at least this long
	IncludePushed bool         `json:"own,omitempty"`         // also delete pushed images that have a tag
	Image         string       `json:"only,omitempty"`        // delete only the image with this name, and only in the brain's registry
	Digest        string       `json:"digest,omitempty"`      // with Image: delete only the version with this digest
	BuildCache    bool         `json:"build_cache,omitempty"` // also empty the cells' caches of Dockerfile builds
	DryRun        bool         `json:"dry_run,omitempty"`     // only report which images would be deleted
}

// A TagName names an image tag of a project.
type TagName struct {
	Project string `json:"project"` // the project that owns the tag
	Name    string `json:"name"`    // as in a Compose file, such as postgres:17
}

// A PullRequest moves a project's tag to the registry's current image.
type PullRequest struct {
	TagName
	Layers   bool `json:"layers,omitempty"`    // also download the layers, so that the image can start while the registry is down
	OrCached bool `json:"or_cached,omitempty"` // if the registry is down, take the last version that the cluster has seen
}

// A TagRequest moves a project's tag to an image that was built.
type TagRequest struct {
	TagName
	Image string `json:"image"` // cluster/NAME@DIGEST
}
