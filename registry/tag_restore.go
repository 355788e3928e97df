package registry

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"lattice/app"
)

// A SavedTag is a tag of a project, or of the cluster's registry, as it was at some time. It can be encoded as JSON.
type SavedTag struct{ projectTag }

// IsInCluster reports whether t is a tag in the cluster's registry, which is the same for all projects.
func (t SavedTag) IsInCluster() bool { return t.Project == "" }

// SaveTag returns the tag that has a name in a project, or nil.
func (r *Registry) SaveTag(project, name string) *SavedTag {
	x, err := parseRef(name)
	if err != nil {
		return nil
	}

	t, exists := r.tags.Get(tagKey(project, x.String()))
	if x.host == "" && !r.isOutsideFork(project, x.repo) {
		var dgst digest.Digest
		dgst, exists = r.catalog.tags.Get(link{repo: x.repo, tag: x.tag}.key())
		t = projectTag{Name: name, Repo: x.repo, Digest: dgst.String()}
	}
	if !exists {
		return nil
	}
	return &SavedTag{t}
}

// SaveClusterTags returns the tags of a repository in the cluster's registry, in no order.
func (r *Registry) SaveClusterTags(repo string) (all []SavedTag) {
	prefix := repo + ":"
	for name, dgst := range r.catalog.tags.Each {
		if strings.HasPrefix(name, prefix) {
			all = append(all, SavedTag{projectTag{Name: app.ClusterImagePrefix + name, Repo: repo, Digest: dgst.String()}})
		}
	}
	return all
}

// CheckRestoreTag returns an error if t is in the cluster's registry, and who can't push to it or its image is gone.
func (r *Registry) CheckRestoreTag(ctx context.Context, who app.Principal, t SavedTag) error {
	x, err := parseRef(t.Name)
	switch {
	case err != nil || !t.IsInCluster():
		return err
	case !who.CanEdit() || !who.HasRepo(t.Repo):
		return app.Forbidden("%s can't push to it", who.Name)
	case !r.hasImage(ctx, t.Repo, t.Digest):
		return errImageGone
	case r.cfg.CheckTag != nil:
		return r.cfg.CheckTag(who, x.repo, x.tag)
	}
	return nil
}

var errImageGone = fmt.Errorf("its earlier image was %w", app.ErrNotFound)

// RestoreTag moves a tag back to its saved image. The caller checks the rights with CheckRestoreTag.
func (r *Registry) RestoreTag(ctx context.Context, t SavedTag) error {
	if !t.IsInCluster() {
		_, err := r.setTag(t.projectTag, moveTag)
		return err
	}

	x, err := parseRef(t.Name)
	if err != nil {
		return err
	}
	repo, err := r.repository(ctx, t.Repo)
	if err != nil {
		return err
	}

	r.gcLock.RLock()
	defer r.gcLock.RUnlock()
	if !r.hasManifest(ctx, t.Repo, t.Digest) {
		return errImageGone
	}

	replaced := r.localDigest(ctx, x)
	if err := repo.Tags(ctx).Tag(ctx, x.tag, ocispec.Descriptor{Digest: digest.Digest(t.Digest)}); err != nil {
		return err
	}
	return r.tags.update(func(all map[string]projectTag) error {
		// A project's record of having built the replaced image would keep that image from being collected.
		maps.DeleteFunc(all, func(_ string, built projectTag) bool { return built.Name == x.String() && built.Digest == replaced })
		return nil
	})
}
