package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/opencontainers/go-digest"

	"lattice/app"
	"lattice/internal/notify"
	"lattice/internal/table"
)

// Kinds of rows in the store.
const (
	kindImages      = "images"             // imageRecord by ImageKey
	kindImageTags   = "image-tags"         // digest by REPOSITORY:TAG
	kindImported    = "images-imported"    // has one row once the store knows all that was on the disk
	kindGrants      = "image-grants"       // grant by ImageKey
	kindProjectTags = "project-image-tags" // projectTag by tagKey
	kindBuilds      = "image-builds"       // app.BuildInfo by ImageKey
)

// A blob is a layer, a configuration or a manifest.
type blob struct {
	Digest digest.Digest `json:"digest"`
	Size   int64         `json:"size,omitempty"`  // bytes; 0 if unknown
	Alias  digest.Digest `json:"alias,omitempty"` // the blob's digest in a manifest that uses another algorithm
}

// An imageRecord says what a manifest needs, for a brain that doesn't have the manifest yet.
type imageRecord struct {
	Parts    []blob          `json:"parts,omitempty"`    // configuration and layers
	Children []digest.Digest `json:"children,omitempty"` // of an index
	Subject  digest.Digest   `json:"subject,omitempty"`  // see imageInfo
}

// An imageSet is images and their tags.
type imageSet struct {
	Images map[string]imageRecord   `json:"images"` // by ImageKey
	Tags   map[string]digest.Digest `json:"tags"`   // by REPOSITORY:TAG
}

func newImageSet() imageSet { return imageSet{map[string]imageRecord{}, map[string]digest.Digest{}} }

func splitImageKey(key string) (repo string, dgst digest.Digest) {
	repo, text, _ := strings.Cut(key, "@")
	return repo, digest.Digest(text)
}

// blobs returns the blobs of all images, each once, and the smallest first. So manifests come before layers.
func (set imageSet) blobs() []blob {
	all := map[digest.Digest]blob{}
	for key, image := range set.Images {
		_, dgst := splitImageKey(key)
		all[dgst] = blob{Digest: dgst}
		for _, b := range image.Parts {
			all[b.Digest] = blob{Digest: b.Digest, Size: b.Size}
		}
	}

	return slices.SortedFunc(maps.Values(all), func(a, b blob) int {
		return cmp.Or(cmp.Compare(a.Size, b.Size), cmp.Compare(a.Digest, b.Digest))
	})
}

// tagsByImage returns the sorted tags of each image, by its ImageKey.
func (set imageSet) tagsByImage() map[string][]string {
	of := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(set.Tags)) {
		repo, tag, _ := strings.Cut(name, ":")
		key := repo + "@" + set.Tags[name].String()
		of[key] = append(of[key], tag)
	}
	return of
}

// A catalog has the images that were pushed or built, and their tags. The catalog is in the store, so all brains agree.
// The links with which the library finds images on the disk follow the catalog: see disk.PutContent, and links.go.
type catalog struct {
	images  *table.Table[imageRecord]
	tags    *table.Table[digest.Digest]
	changed notify.Broadcast

	mu sync.Mutex // held while a name and its link are changed
}

func openCatalog(st table.Store) (*catalog, error) {
	images, imagesErr := table.Open[imageRecord](st, kindImages)
	tags, tagsErr := table.Open[digest.Digest](st, kindImageTags)
	return &catalog{images: images, tags: tags}, errors.Join(imagesErr, tagsErr)
}

// snapshot returns the whole catalog. The caller owns it.
func (c *catalog) snapshot() imageSet {
	return imageSet{c.images.All(), c.tags.All()}
}

// put records that the library is about to write a link.
func (c *catalog) put(d *disk, l link, to digest.Digest) error {
	defer c.changed.Notify()
	if l.tag != "" {
		if have, _ := c.tags.Get(l.key()); have == to {
			return nil
		}
		return c.tags.Put(l.key(), to)
	}

	image, err := d.describe(l.repo, to)
	if have, exists := c.images.Get(l.key()); err != nil || (exists && reflect.DeepEqual(have, image)) {
		return err
	}
	return c.images.Put(l.key(), image)
}

// delete records that a link is about to be deleted.
func (c *catalog) delete(l link) error {
	defer c.changed.Notify()
	if l.tag != "" {
		return c.tags.Delete(l.key())
	}
	return c.images.Delete(l.key())
}

// importDisk adds the names that are only on the disk. That is how a store without a catalog gets one, and how a single brain
// keeps images if the store was damaged, lost or replaced by an older store. With several brains, such names have been deleted while
// this brain was away, so only names whose rows are damaged are taken.
func (c *catalog) importDisk(d *disk, onDisk imageSet, all bool) error {
	images := map[string]*imageRecord{}
	tags := map[string]*digest.Digest{}
	for key := range onDisk.Images {
		if _, named := c.images.Get(key); named || (!all && !slices.Contains(c.images.Damaged(), key)) {
			continue
		}

		image, err := d.describe(splitImageKey(key))
		if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, errNoManifest) {
			return err
		}
		if err == nil {
			images[key] = &image
		}
	}

	for key, dgst := range onDisk.Tags {
		if _, named := c.tags.Get(key); !named && d.hasFile(dgst) && (all || slices.Contains(c.tags.Damaged(), key)) {
			tags[key] = &dgst
		}
	}

	if err := writeRows(c.tags, tags); err != nil { // first, because an image without its tag counts as unused
		return err
	}
	return writeRows(c.images, images)
}

// rowsPerWrite keeps a write far below the limits of the store.
const rowsPerWrite = 500

// writeRows stores any number of rows, in several writes if necessary. A nil row is deleted.
func writeRows[T any](t *table.Table[T], rows map[string]*T) error {
	for names := range slices.Chunk(slices.Sorted(maps.Keys(rows)), rowsPerWrite) {
		if err := t.Change(func(changes map[string]*T) error {
			for _, name := range names {
				changes[name] = rows[name]
			}
			return nil
		}); err != nil {
			return err
		}
	}

	return nil
}

// adoptDisk makes the disk and the catalog agree at the start of a term. Missing blobs are left to repair. The caller
// holds gcLock.
func (r *Registry) adoptDisk() error {
	marker, err := r.cfg.Store.Rows(kindImported)
	if err != nil {
		return err
	}

	onDisk, err := r.driver.scan()
	if err != nil {
		return fmt.Errorf("list the images in %s: %w", r.dir, err)
	}

	alone := !slices.ContainsFunc(r.otherBrains(), hasVote)
	err = r.catalog.importDisk(r.driver, onDisk, alone || len(marker) == 0)
	if len(marker) == 0 {
		if err != nil {
			return fmt.Errorf("record the images in the store: %w", err)
		}
		if err := r.cfg.Store.Write(table.Batch{kindImported + "/all": []byte("true")}); err != nil {
			return fmt.Errorf("record the images in the store: %w", err)
		}
	}

	warn := func(err error) { // a full disk must not keep the brain down
		if err != nil {
			r.cfg.Log.Warn("can't update the names of images on the disk", "err", err)
		}
	}

	named := r.catalog.snapshot()
	if err != nil {
		warn(errors.Join(err, r.driver.link(named)))
		return nil
	}
	warn(errors.Join(r.driver.unlink(onDisk, named), r.driver.link(named)))
	return nil
}

func hasVote(b app.Brain) bool { return b.Role != app.BrainLearner }

// MissingImages returns the sorted names of the images in st that are incomplete in dir, the directory of a Storage
// that may be in use. The config files of apps are listed as a single image.
func MissingImages(dir string, st table.Store) ([]string, error) {
	c, err := openCatalog(st)
	if err != nil {
		return nil, err
	}
	return (&disk{dir: dir}).missingImages(c.snapshot()), nil
}

func (d *disk) missingImages(named imageSet) []string {
	tags := named.tagsByImage()
	var names []string
	for key, image := range named.Images {
		repo, dgst := splitImageKey(key)
		switch {
		case d.hasFile(dgst) && !slices.ContainsFunc(image.Parts, func(b blob) bool { return !d.hasFile(b.Digest) }):
		case repo == sourcesRepo:
			names = append(names, "source code from cf push")
		case app.IsFilesRepo(repo):
			names = append(names, "config files of apps")
		case len(tags[key]) == 0:
			names = append(names, app.ClusterImagePrefix+key)
		default:
			for _, tag := range tags[key] {
				names = append(names, app.ClusterImagePrefix+repo+":"+tag)
			}
		}
	}

	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// ForgetMissingImages deletes from st the names of the images whose manifest isn't in dir, the directory of a Storage
// that isn't in use. This is needed for a backup that was made without images.
func ForgetMissingImages(dir string, st table.Store) error {
	c, err := openCatalog(st)
	if err != nil {
		return err
	}

	named := c.snapshot()
	d := &disk{dir: dir}
	images := map[string]*imageRecord{}
	tags := map[string]*digest.Digest{}

	for key := range named.Images {
		if _, dgst := splitImageKey(key); !d.hasFile(dgst) {
			images[key] = nil
		}
	}

	for key, dgst := range named.Tags {
		if !d.hasFile(dgst) {
			tags[key] = nil
		}
	}
	return errors.Join(writeRows(c.images, images), writeRows(c.tags, tags))
}

type storeErrorKey struct{}

// withStoreError returns a context in which the disk puts an error of the store into err. The library doesn't pass it on.
func withStoreError(ctx context.Context, err *error) context.Context {
	return context.WithValue(ctx, storeErrorKey{}, err)
}

// changeName changes the catalog with commit, and then the disk with write.
func (d *disk) changeName(ctx context.Context, commit func(*catalog) error, write func() error) error {
	err := app.ErrNoLeader
	if c := d.catalog(); c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if err = commit(c); err == nil {
			return write()
		}
	}

	if to, ok := ctx.Value(storeErrorKey{}).(*error); ok {
		*to = err
	}
	return err
}
