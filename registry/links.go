package registry

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"lattice/internal/atomicfile"
)

// The library finds a repository's content through small files named "link", each of which holds the digest of a blob:
//
//	REPOSITORY/_layers/ALGORITHM/HEX/link
//	REPOSITORY/_manifests/revisions/ALGORITHM/HEX/link
//	REPOSITORY/_manifests/tags/TAG/current/link
//
// This file reads and writes links in bulk, so that a disk follows the catalog. Nothing is synced: links lost in a
// power cut are written again at the next start.

const (
	layersDir    = "_layers"
	revisionsDir = "_manifests/revisions"
	tagsDir      = "_manifests/tags"
)

// A link is the name of a manifest, or a tag.
type link struct {
	repo   string
	digest digest.Digest // empty for a tag
	tag    string
}

// key returns the name of its row in the catalog.
func (l link) key() string {
	if l.tag != "" {
		return l.repo + ":" + l.tag
	}
	return l.repo + "@" + l.digest.String()
}

// path returns the driver's path of its file.
func (l link) path() string {
	if l.tag != "" {
		return path.Join(distributionRoot, "repositories", l.repo, tagsDir, l.tag, "current/link")
	}
	return digestLink(l.repo, revisionsDir, l.digest)
}

// root returns the driver's path that is deleted with it.
func (l link) root() string {
	if l.tag != "" {
		return path.Dir(path.Dir(l.path()))
	}
	return l.path()
}

func digestLink(repo, dir string, dgst digest.Digest) string {
	return path.Join(distributionRoot, "repositories", repo, dir, dgst.Algorithm().String(), dgst.Encoded(), "link")
}

// catalogLink returns the link of the catalog whose path or root is name. The result is false for all other paths, such
// as the paths of cached images.
func catalogLink(name string) (link, bool) {
	below, isRepo := strings.CutPrefix(name, distributionRoot+"/repositories/")
	repo, rest, _ := strings.Cut(below, "/_manifests/") // no part of a repository's name begins with an underscore
	l := link{repo: repo}
	parts := strings.Split(rest, "/")
	switch {
	case !isRepo || isCache(repo) || len(parts) < 2:
		return l, false
	case parts[0] == "tags":
		l.tag = parts[1]
	default:
		l.digest, _ = digestOfDir(name)
	}
	return l, (l.tag != "" || l.digest.Validate() == nil) && (name == l.path() || name == l.root())
}

// readLink returns the digest in a link, or "" if that is missing or damaged.
func (d *disk) readLink(name string) digest.Digest {
	content, err := os.ReadFile(d.file(name))
	if err != nil || digest.Digest(content).Validate() != nil {
		return ""
	}
	return digest.Digest(content)
}

// hasFile reports whether there is a file for a blob, without checking its content.
func (d *disk) hasFile(dgst digest.Digest) bool {
	_, ok := d.sizeOf(dgst)
	return ok
}

func (d *disk) sizeOf(dgst digest.Digest) (size int64, ok bool) {
	if dgst.Validate() != nil {
		return 0, false
	}
	info, err := os.Stat(d.file(blobPath(dgst)))
	if err != nil {
		return 0, false
	}
	return info.Size(), true
}

var errNoManifest = errors.New("not a manifest")

// describe returns the record of a stored manifest.
func (d *disk) describe(repo string, dgst digest.Digest) (imageRecord, error) {
	data, err := os.ReadFile(d.file(blobPath(dgst)))
	if err != nil {
		return imageRecord{}, err
	}
	return d.describeManifest(repo, data)
}

// describeManifest returns the record of a manifest. The record leaves out the parts that the repository doesn't have,
// because a record gives the repository the listed parts on every brain: naming a digest must not be enough for that.
func (d *disk) describeManifest(repo string, data []byte) (image imageRecord, err error) {
	var m struct {
		manifest
		Subject ocispec.Descriptor `json:"subject"`
	}
	if !json.Valid(data) {
		return image, errNoManifest
	}

	_ = json.Unmarshal(data, &m) // it skips fields of the wrong type, which the library may not look at
	for _, child := range m.Manifests {
		if child.Digest.Validate() == nil {
			image.Children = append(image.Children, child.Digest)
		}
	}

	if m.Subject.Digest.Validate() == nil {
		image.Subject = m.Subject.Digest
	}
	seen := map[digest.Digest]bool{}
	for _, part := range append(m.Layers, m.Config) {
		if seen[part.Digest] || part.Digest.Validate() != nil || !d.hasLink(repo, layersDir, part.Digest) {
			continue
		}

		seen[part.Digest] = true
		b := blob{Digest: cmp.Or(d.readLink(digestLink(repo, layersDir, part.Digest)), part.Digest)}
		b.Size, _ = d.sizeOf(b.Digest)
		if b.Digest != part.Digest {
			b.Alias = part.Digest
		}
		image.Parts = append(image.Parts, b)
	}

	return image, nil
}

// scan returns the images and tags on the disk that aren't from other registries. The records are empty.
func (d *disk) scan() (imageSet, error) {
	found := newImageSet()
	root := filepath.Join(d.dir, reposDir)
	err := filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error {
		below := filepath.ToSlash(strings.TrimPrefix(file, root))
		name := distributionRoot + "/repositories" + below
		l, isLink := catalogLink(name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case isLink && l.tag == "":
			found.Images[l.key()] = imageRecord{}
		case isLink && entry.IsDir():
			if dgst := d.readLink(l.path()); dgst != "" {
				found.Tags[l.key()] = dgst
			}
			return fs.SkipDir
		case entry.IsDir() && (entry.Name() == layersDir || entry.Name() == "_uploads" || (below != "" && isCache(below[1:]+"/x"))):
			return fs.SkipDir
		}

		return nil
	})
	return found, err
}

// link writes the links of all images and tags in set.
func (d *disk) link(set imageSet) error {
	links := map[string]digest.Digest{}
	for key, image := range set.Images {
		repo, dgst := splitImageKey(key)
		links[link{repo: repo, digest: dgst}.path()] = dgst
		for _, b := range image.Parts {
			links[digestLink(repo, layersDir, cmp.Or(b.Alias, b.Digest))] = b.Digest
		}
	}

	for key, dgst := range set.Tags {
		repo, tag, _ := strings.Cut(key, ":")
		links[link{repo: repo, tag: tag}.path()] = dgst
	}

	for name, dgst := range links {
		if err := atomicfile.WriteFileNoSync(d.file(name), []byte(dgst)); err != nil {
			return err
		}
	}
	return nil
}

// unlink deletes the links of the images and tags that are in onDisk, but not in keep. Their blobs are left to sweep.
func (d *disk) unlink(onDisk, keep imageSet) error {
	var errs []error
	for key := range onDisk.Tags {
		repo, tag, _ := strings.Cut(key, ":")
		if keep.Tags[key] == "" {
			errs = append(errs, os.RemoveAll(d.file(link{repo: repo, tag: tag}.root())))
		}
	}

	for key := range onDisk.Images {
		if _, kept := keep.Images[key]; !kept {
			repo, dgst := splitImageKey(key)
			errs = append(errs, os.RemoveAll(d.file(link{repo: repo, digest: dgst}.root())))
		}
	}
	return errors.Join(errs...)
}
