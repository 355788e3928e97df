package registry

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/distribution/distribution/v3"
	"github.com/distribution/distribution/v3/manifest/ocischema"
	"github.com/distribution/distribution/v3/registry/storage"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"lattice/app"
)

// filesRepo returns the repository that app.FilesRepo stands for in the requests of a user. Cells pull the files of all
// projects from app.FilesRepo itself. Users who are limited to projects get a separate repository for their set of
// projects instead, and so can't detect the uploads of others, even by guessing the content.
func filesRepo(of app.Principal) string {
	if of.Role == app.RoleCell || of.HasAllProjects() {
		return app.FilesRepo
	}
	return app.FilesRepo + "/" + digest.FromString(strings.Join(slices.Sorted(slices.Values(of.Projects)), " ")).Encoded()[:32]
}

// UseFiles makes uploaded files available to cells, and marks the files as used by an app, which prevents their
// deletion. The error is app.ErrInvalid unless the user of ctx has uploaded the files, or has an app that uses the
// files.
func (r *Registry) UseFiles(ctx context.Context, dgst string) error {
	rights := app.PrincipalFromContext(ctx)
	r.restoreFiles(ctx, filesRepo(rights), dgst)
	r.restoreFiles(ctx, app.FilesRepo, dgst)

	r.gcLock.RLock()
	defer r.gcLock.RUnlock()

	if err := r.shareFilesInUse(ctx, rights, dgst); err != nil {
		return err
	}

	from := filesRepo(rights)
	if !r.hasManifest(ctx, from, dgst) {
		return app.Invalid("the cluster doesn't have the files with the digest %.80q: upload them first, as 'ltc apply' and 'ltc create' do",
			dgst)
	}

	r.recordUse(from, dgst)
	return r.linkFiles(ctx, from, app.FilesRepo, dgst)
}

// restoreFiles is restore for a whole image of files, which linkFiles needs.
func (r *Registry) restoreFiles(ctx context.Context, repo, dgst string) {
	if image, named := r.catalog.images.Get(repo + "@" + dgst); named {
		r.restore(ctx, repo, append(slices.Clone(image.Parts), blob{Digest: digest.Digest(dgst)})...)
	}
}

// shareFilesInUse adds files to a user's repository if an app in any of the user's projects uses the files, regardless
// of the uploader. The caller holds gcLock for reading.
func (r *Registry) shareFilesInUse(ctx context.Context, with app.Principal, dgst string) error {
	to := filesRepo(with)
	if r.hasManifest(ctx, to, dgst) || !r.hasManifest(ctx, app.FilesRepo, dgst) ||
		!anyInProject(r.cfg.InUse()[app.FilesRepo+"@"+dgst], with.ProjectsAndForks()...) {
		return nil
	}
	return r.linkFiles(ctx, app.FilesRepo, to, dgst)
}

// linkFiles adds an image of files to another repository, without copying its content.
func (r *Registry) linkFiles(ctx context.Context, from, to, dgst string) error {
	r.recordUse(to, dgst)
	if r.hasManifest(ctx, to, dgst) {
		return nil
	}

	m, err := r.storedManifest(ctx, from, dgst)
	if err != nil {
		return err
	}
	if _, ok := m.(*ocischema.DeserializedManifest); !ok { // an index could refer to the files of others
		return app.Invalid("%s is not the digest of files: upload them as 'ltc apply' and 'ltc create' do", dgst)
	}

	repo, err := r.repository(ctx, to)
	if err != nil {
		return err
	}

	for _, d := range m.References() {
		if err := mountBlob(ctx, repo, from, d.Digest); err != nil {
			return err
		}
	}

	manifests, err := repo.Manifests(ctx)
	if err != nil {
		return err
	}
	_, err = manifests.Put(ctx, m)
	return err
}

// mountBlob adds a blob of another repository to repo.
func mountBlob(ctx context.Context, repo distribution.Repository, from string, d digest.Digest) error {
	named, err := reference.WithName(from)
	if err != nil {
		return err
	}

	source, err := reference.WithDigest(named, d)
	if err != nil {
		return err
	}

	upload, err := repo.Blobs(ctx).Create(ctx, storage.WithMountFrom(source))
	if _, mounted := errors.AsType[distribution.ErrBlobMounted](err); mounted {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(app.Invalid("part %s of the files is missing: upload them again", d), upload.Cancel(ctx))
}
