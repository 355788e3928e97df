package registry

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/go-digest"

	"lattice/app"
	"lattice/internal/table"
)

// Paths of the distribution library's storage, relative to the directory of a Storage.
const (
	storageRoot      = "storage"             // root of its storage driver
	distributionRoot = "/docker/registry/v2" // within the driver's root
	reposDir         = storageRoot + distributionRoot + "/repositories"
	blobsDir         = storageRoot + distributionRoot + "/blobs"
)

// blobFile returns the path of a blob, relative to the directory of a Storage.
func blobFile(d digest.Digest) string {
	return filepath.Join(blobsDir, d.Algorithm().String(), d.Encoded()[:2], d.Encoded(), "data")
}

// BackupFiles returns the files that a backup needs: the blobs of apps' config files and, if images
// is set, of images that were pushed or built here. Images of other registries can be
// downloaded again. The paths are relative to dir, the directory of a Storage, which may be in use.
func BackupFiles(dir string, images bool) ([]string, error) {
	root := filepath.Join(dir, reposDir)
	start := root
	if !images {
		start = filepath.Join(root, app.FilesRepo)
	}

	files := map[string]bool{}
	err := filepath.WalkDir(start, func(path string, d fs.DirEntry, err error) error {
		name, relErr := filepath.Rel(root, path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case errors.Join(err, relErr) != nil:
			return errors.Join(err, relErr)
		case name == ".":
			return nil
		case d.IsDir() && (d.Name() == "_uploads" || refOfLocalRepo(filepath.ToSlash(name)+"/x").host != ""):
			return fs.SkipDir
		case d.IsDir():
			return nil
		}

		files[filepath.Join(reposDir, name)] = true
		if d.Name() == "link" {
			addBlob(files, path)
		}
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}

	all := make([]string, 0, len(files))
	for f := range files {
		all = append(all, f)
	}
	return all, err
}

// NamedFiles is like BackupFiles for a member of a group of brains, whose disk may be behind the store. The results are
// the blobs of the images named in st, and the incomplete images, as in MissingImages. A registry recreates the other
// files.
func NamedFiles(dir string, st table.Store, images bool) (files, missing []string, err error) {
	c, err := openCatalog(st)
	if err != nil {
		return nil, nil, err
	}

	named := c.snapshot()
	maps.DeleteFunc(named.Images, func(key string, _ imageRecord) bool {
		repo, _ := splitImageKey(key)
		return !images && !app.IsFilesRepo(repo)
	})

	for _, b := range named.blobs() {
		files = append(files, blobFile(b.Digest))
	}
	return files, (&disk{dir: dir}).missingImages(named), nil
}

// addBlob adds the blob that a link file points to.
func addBlob(files map[string]bool, link string) {
	text, err := os.ReadFile(link)
	d := digest.Digest(strings.TrimSpace(string(text)))
	if err != nil || d.Validate() != nil {
		return // deleted in the meantime
	}
	files[blobFile(d)] = true
}
