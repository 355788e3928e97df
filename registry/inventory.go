package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/distribution/distribution/v3"
	"github.com/distribution/distribution/v3/manifest/manifestlist"
	"github.com/distribution/distribution/v3/manifest/ocischema"
	"github.com/distribution/distribution/v3/registry/storage/driver"
	"github.com/opencontainers/go-digest"

	"lattice/app"
)

// List returns all stored images by name, the most recently used first. A multi-platform image is a single entry.
func (r *Registry) List(ctx context.Context) ([]app.StoredImage, error) {
	all, err := r.allImages(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}

	list := []app.StoredImage{}
	for _, s := range all {
		if !s.isPart {
			s.CreatedAt = r.createdAt(ctx, s)
			list = append(list, s.StoredImage)
		}
	}

	slices.SortFunc(list, func(a, b app.StoredImage) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), b.UsedAt.Compare(a.UsedAt), strings.Compare(a.Digest, b.Digest))
	})
	return list, nil
}

// createdAt returns when an image was made, or zero if its configuration doesn't say or hasn't been downloaded.
func (r *Registry) createdAt(ctx context.Context, s *imageInfo) time.Time {
	if s.Partial && !s.Cached { // other brains would be asked
		return time.Time{}
	}
	var config struct{ Created time.Time }
	if data, err := r.imageConfig(ctx, ref{repo: s.repo}, s.Digest, puller{}); err != nil || json.Unmarshal(data, &config) != nil {
		return time.Time{}
	}
	return config.Created
}

// An imageInfo describes one manifest.
type imageInfo struct {
	app.StoredImage
	repo     string
	size     int64 // of its own layers
	children []digest.Digest
	subject  digest.Digest // the manifest that this image is attached to, such as the subject of a signature

	parts  []*imageInfo // all parts of the image, at any depth: the manifests of an index, and their attachments
	isPart bool         // of another image
}

// allImages returns the cached images, and the images in the catalog. For the latter the disk isn't reliable: a new
// leader may lack some, and must not take their parts for unused.
func (r *Registry) allImages(ctx context.Context) ([]*imageInfo, error) {
	users := r.cfg.InUse()
	named := r.catalog.snapshot()
	all, err := r.cachedImages(ctx, users, r.blobSize)
	tags := named.tagsByImage()
	byRepo := map[string][]*imageInfo{}

	for _, key := range slices.Sorted(maps.Keys(named.Images)) {
		repo, dgst := splitImageKey(key)
		record := named.Images[key]
		s := &imageInfo{
			repo:     repo,
			children: record.Children,
			StoredImage: app.StoredImage{
				Name:      ref{repo: repo}.name(),
				Digest:    dgst.String(),
				Tags:      tags[key],
				UsedBy:    users[key],
				UsedAt:    r.lastUsedAt(key),
				BuildInfo: r.buildInfoOf(key),
				Partial:   r.driver.lacks(ctx, dgst),
			},
		}
		s.subject = cmp.Or(record.Subject, subjectByTag(s.Tags))
		for _, b := range record.Parts {
			s.size += b.Size
			s.Partial = s.Partial || r.driver.lacks(ctx, b.Digest)
		}

		all = append(all, s)
		byRepo[repo] = append(byRepo[repo], s)
	}

	for _, images := range byRepo {
		linkParts(images)
	}

	projects := r.taggedIn()
	for _, s := range all {
		s.TaggedIn = projects[s.repo+"@"+s.Digest]
	}
	return all, err
}

// A blobSizer returns the size of a blob that a repository has.
type blobSizer func(ctx context.Context, repo, dgst string) (size int64, ok bool)

// cachedImages reads the manifests of all images from other registries. users is as Config.InUse returns it.
func (s *Storage) cachedImages(ctx context.Context, users map[string][]string, sizeOf blobSizer) ([]*imageInfo, error) {
	var all []*imageInfo
	err := s.store.(distribution.RepositoryEnumerator).Enumerate(ctx, func(name string) error {
		if !isCache(name) {
			return nil
		}
		found, err := s.repoInventory(ctx, name, users, sizeOf)
		all = append(all, found...)
		return err
	})
	if isPathNotFound(err) { // nothing has been stored yet
		err = nil
	}
	return all, err
}

func isPathNotFound(err error) bool {
	var gone driver.PathNotFoundError
	return errors.As(err, &gone)
}

// repoInventory reads the manifests of one repository.
func (s *Storage) repoInventory(ctx context.Context, name string, users map[string][]string, sizeOf blobSizer) ([]*imageInfo, error) {
	repo, err := s.repository(ctx, name)
	if err != nil {
		return nil, err
	}

	ms, err := repo.Manifests(ctx)
	if err != nil {
		return nil, err
	}

	tags, err := s.tagsByDigest(ctx, repo)
	if err != nil {
		return nil, err
	}

	x := refOfLocalRepo(name)
	var all []*imageInfo
	err = ms.(distribution.ManifestEnumerator).Enumerate(ctx, func(d digest.Digest) error {
		m, err := ms.Get(ctx, d)
		switch {
		case err != nil && s.isDamaged(ctx, d): // nobody can use it, and the library would delete no other layers
			s.log.Warn("removing a damaged manifest", "image", name, "digest", d)
			return ms.Delete(ctx, d)
		case err != nil:
			return nil // a link to a deleted manifest
		}

		image := &imageInfo{
			repo: name,
			StoredImage: app.StoredImage{
				Name:   x.name(),
				Digest: d.String(),
				Tags:   tags[d],
				UsedBy: users[name+"@"+d.String()],
				Cached: true,
				UsedAt: s.lastUsedAt(name + "@" + d.String()),
			},
		}
		setSize(ctx, image, m, sizeOf)
		all = append(all, image)
		return nil
	})
	if isPathNotFound(err) {
		err = nil
	}
	linkParts(all)
	return all, err
}

// isDamaged reports whether a blob can be read, and isn't what was stored.
func (s *Storage) isDamaged(ctx context.Context, d digest.Digest) bool {
	data, err := s.driver.GetContent(ctx, strings.TrimPrefix(blobFile(d), storageRoot))
	return err == nil && d.Validate() == nil && d.Algorithm().FromBytes(data) != d
}

// tagsByDigest returns the tags of each manifest.
func (s *Storage) tagsByDigest(ctx context.Context, repo distribution.Repository) (map[digest.Digest][]string, error) {
	of := map[digest.Digest][]string{}
	names, err := repo.Tags(ctx).All(ctx)
	if _, ok := errors.AsType[distribution.ErrRepositoryUnknown](err); ok {
		return of, nil
	}

	for _, n := range names {
		if d, err := repo.Tags(ctx).Get(ctx, n); err == nil {
			of[d.Digest] = append(of[d.Digest], n)
		}
	}
	return of, err
}

func (s *Storage) lastUsedAt(key string) time.Time {
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	return s.lastUsed[key]
}

// setSize sets the size of an image and whether layers are missing, or the children of an
// index.
func setSize(ctx context.Context, s *imageInfo, m distribution.Manifest, sizeOf blobSizer) {
	s.subject = subjectOf(s, m)
	if isIndex(m) {
		for _, d := range m.References() {
			s.children = append(s.children, d.Digest)
		}
		return
	}

	for _, d := range m.References() {
		s.size += d.Size
		if _, ok := sizeOf(ctx, s.repo, d.Digest.String()); !ok {
			s.Partial = true
		}
	}
}

func isIndex(m distribution.Manifest) bool {
	switch m.(type) {
	case *manifestlist.DeserializedManifestList, *ocischema.DeserializedImageIndex:
		return true
	}
	return false
}

// subjectOf returns the digest of the image to which a manifest is attached: as it says itself, or by
// a tag such as sha256-….sig.
func subjectOf(s *imageInfo, m distribution.Manifest) digest.Digest {
	var about struct {
		Subject struct{ Digest digest.Digest }
	}
	if _, payload, err := m.Payload(); err == nil && json.Unmarshal(payload, &about) == nil && about.Subject.Digest != "" {
		return about.Subject.Digest
	}
	return subjectByTag(s.Tags)
}

func subjectByTag(tags []string) digest.Digest {
	for _, tag := range tags {
		if hash, ok := strings.CutPrefix(tag, "sha256-"); ok {
			hash, _, _ = strings.Cut(hash, ".")
			return digest.NewDigestFromEncoded(digest.SHA256, hash)
		}
	}
	return ""
}

// linkParts finds the parts of each image of a repository. An image is as large as all its parts together, and the
// parts are in use whenever the image is.
func linkParts(all []*imageInfo) {
	byDigest := map[string]*imageInfo{}
	direct := map[*imageInfo][]*imageInfo{}
	for _, s := range all {
		byDigest[s.Digest] = s
	}

	for _, s := range all {
		for _, d := range s.children {
			if p := byDigest[d.String()]; p != nil {
				direct[s] = append(direct[s], p)
			}
		}
		if to := byDigest[s.subject.String()]; to != nil {
			direct[to] = append(direct[to], s)
		}
	}

	users := map[*imageInfo][]string{}
	usedAt := map[*imageInfo]time.Time{}
	for _, s := range all {
		users[s] = s.UsedBy
		s.parts = withParts(s, direct)[1:]
		s.Bytes = s.size
		for _, p := range s.parts {
			s.Bytes += p.size
			s.BuildInfo = cmp.Or(s.BuildInfo, p.BuildInfo) // builds push the parts of an index
			s.Partial = s.Partial || (p.Partial && len(p.children) == 0)
			if p.UsedAt.After(usedAt[s]) {
				usedAt[s] = p.UsedAt
			}
		}
	}

	for _, s := range all {
		if usedAt[s].After(s.UsedAt) {
			s.UsedAt = usedAt[s]
		}
	}

	for _, s := range all {
		for _, p := range s.parts {
			p.isPart = true
			for _, user := range users[s] {
				if !slices.Contains(p.UsedBy, user) {
					p.UsedBy = append(slices.Clip(p.UsedBy), user)
				}
			}
		}
	}
}

// withParts returns an image and everything that it consists of, each once.
func withParts(s *imageInfo, direct map[*imageInfo][]*imageInfo) []*imageInfo {
	found := []*imageInfo{s}
	seen := map[*imageInfo]bool{s: true}
	for i := 0; i < len(found); i++ {
		for _, p := range direct[found[i]] {
			if !seen[p] {
				seen[p] = true
				found = append(found, p)
			}
		}
	}
	return found
}
