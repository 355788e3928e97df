package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distribution/distribution/v3"
	"github.com/distribution/distribution/v3/registry/storage"
	"github.com/distribution/distribution/v3/registry/storage/driver"
	"github.com/opencontainers/go-digest"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
)

// PruneOptions select the images to delete.
type PruneOptions struct {
	UnusedFor time.Duration // not used for at least this long
	// also tagged images that were pushed here, and images for which a project has a tag
	IncludePushed bool
	Name          string // only images of this name, as in app.StoredImage; empty: all
	Digest        string // only the image with this digest, and its parts; empty: all
	DryRun        bool

	diskIsFull  bool // also images for which a project has a tag, if they can be downloaded again
	sparePushes bool // keep images that were just pushed by digest, whose index or app may be still to come

	only func(*imageInfo) bool // nil: all
}

// Prune deletes the selected images that no app uses, and the layers that are part of no image.
func (r *Registry) Prune(ctx context.Context, rule PruneOptions) (app.PruneResult, error) {
	p := app.PruneResult{Images: []app.StoredImage{}}
	if err := r.lockForCollection(ctx); err != nil {
		return p, err
	}
	defer r.gcLock.Unlock()

	all, err := r.allImages(ctx)
	if err != nil {
		return p, fmt.Errorf("look for unused images: %w", err)
	}

	for _, s := range all {
		if p, ok := r.unclaimed.Load(digest.Digest(s.Digest)); ok && rule.sparePushes && p.(pushedPart).isRecent() {
			s.UsedAt = time.Now()
		}
	}

	unused := unusedImages(all, rule, time.Now())
	var failed error // the store of a full disk may refuse a deletion, but cached images can still make room
	var deleted []*imageInfo
	for _, s := range unused {
		if !rule.DryRun && failed != nil && !s.Cached { // s may be a part of the image that couldn't be deleted
			continue
		}

		if !rule.DryRun {
			if err := r.deleteImage(ctx, s); err != nil {
				failed = fmt.Errorf("delete %s@%s: %w", s.Name, s.Digest, err)
				if s.Cached {
					break
				}
				continue
			}
		}

		deleted = append(deleted, s)
		if !s.isPart {
			p.Images = append(p.Images, s.StoredImage)
		}
		p.Bytes += s.size
	}

	if rule.DryRun {
		return p, nil
	}
	if err := r.sweep(ctx, r.heldBlobs(), r.catalog.snapshot()); err != nil {
		return p, fmt.Errorf("delete unused layers: %w", err)
	}

	builds := map[string]*app.BuildInfo{}
	for key := range r.buildInfo.All() {
		if _, named := r.catalog.images.Get(key); !named {
			builds[key] = nil
		}
	}

	if err := errors.Join(failed, r.forgetTags(deleted, rule.Name != ""), writeRows(r.buildInfo, builds)); err != nil {
		return p, err
	}

	inUse := r.cfg.InUse()
	return p, r.grants.retain(func(key string) bool {
		repo, dgst, _ := strings.Cut(key, "@")
		return len(inUse[key]) > 0 || r.hasManifest(context.WithoutCancel(ctx), repo, dgst)
	})
}

// lockForCollection locks gcLock for writing, unless another brain may lead. That one may rely on blobs here that the
// catalog of this term doesn't have.
func (r *Registry) lockForCollection(ctx context.Context) error {
	r.gcLock.Lock()
	err := r.cfg.Store.Confirm(ctx)
	if err == nil && r.term.Load() != r {
		err = app.ErrNoLeader
	}
	if err != nil {
		r.gcLock.Unlock()
	}
	return err
}

// maxPushTime is how long the layers of a push are kept for its manifest.
const maxPushTime = time.Hour

// A pushedPart is a blob or a manifest that a push has uploaded, or relies on.
type pushedPart struct {
	repo     string
	project  string // the project that is charged, if any
	manifest bool
	at       time.Time
}

func (p pushedPart) isRecent() bool { return time.Since(p.at) < maxPushTime }

// sweep deletes abandoned uploads and the blobs that no manifest names, except blobs of pushes that may be in progress,
// spared blobs, and blobs of images that this brain may not have the manifests of. The caller holds gcLock.
func (s *Storage) sweep(ctx context.Context, spared []digest.Digest, images ...imageSet) error {
	s.deleteUploads(uploadIdleTime)
	// The library gives up if a directory is missing, as in a repository without layers, and any user can make one.
	if err := errors.Join(os.MkdirAll(filepath.Join(s.dir, reposDir), 0o777), os.MkdirAll(filepath.Join(s.dir, blobsDir), 0o777)); err != nil {
		return err
	}
	if err := s.store.(distribution.RepositoryEnumerator).Enumerate(ctx, func(repo string) error {
		return os.MkdirAll(filepath.Join(s.dir, reposDir, repo, layersDir), 0o777)
	}); err != nil {
		return err
	}

	disk := sparingDriver{s.driver, map[string]bool{}}
	for _, dgst := range slices.Concat(spared, s.recentlyPushed()) {
		_, hex, _ := strings.Cut(dgst.String(), ":")
		disk.spared[hex] = true
	}

	for _, set := range images {
		for _, b := range set.blobs() {
			disk.spared[b.Digest.Encoded()] = true
		}
	}
	return storage.MarkAndSweep(ctx, disk, s.store, storage.GCOpts{Quiet: true})
}

// recentlyPushed returns the blobs that wait for a manifest, and forgets blobs that have waited too long.
func (s *Storage) recentlyPushed() (all []digest.Digest) {
	for d, p := range s.unclaimed.Range {
		if p.(pushedPart).isRecent() {
			all = append(all, d.(digest.Digest))
		} else {
			s.unclaimed.Delete(d)
		}
	}
	return all
}

// A sparingDriver doesn't delete some blobs, nor the links to them.
type sparingDriver struct {
	driver.StorageDriver
	spared map[string]bool // by the hexadecimal digits of their digest
}

func (d sparingDriver) Delete(ctx context.Context, name string) error {
	if d.spared[path.Base(strings.TrimSuffix(name, "/link"))] {
		return nil
	}
	return d.StorageDriver.Delete(ctx, name)
}

// unusedImages returns the images to delete. Whatever stays is whole, and so is what is left if the
// deletion is interrupted: parts come last.
func unusedImages(all []*imageInfo, rule PruneOptions, now time.Time) []*imageInfo {
	chosen := map[*imageInfo]bool{}
	for _, s := range all {
		if rule.Digest == "" || s.Digest == rule.Digest {
			chosen[s] = true
			for _, p := range s.parts {
				chosen[p] = true
			}
		}
	}

	keep := map[*imageInfo]bool{}
	for _, s := range all {
		if !chosen[s] || !shouldDelete(s, rule, now) {
			keep[s] = true
			for _, p := range s.parts {
				keep[p] = true
			}
		}
	}

	unused := slices.DeleteFunc(slices.Clone(all), func(s *imageInfo) bool { return keep[s] })
	slices.SortStableFunc(unused, func(a, b *imageInfo) int { return cmp.Compare(len(b.parts), len(a.parts)) })
	return unused
}

// shouldDelete reports whether an image by itself matches the options and is unused.
func shouldDelete(s *imageInfo, rule PruneOptions, now time.Time) bool {
	if rule.only != nil && !rule.only(s) {
		return false
	}

	tagged := (!s.Cached && len(s.Tags) > 0) || (len(s.TaggedIn) > 0 && (!s.Cached || !rule.diskIsFull))
	return (rule.Name == "" || s.Name == rule.Name) && len(s.UsedBy) == 0 &&
		now.Sub(s.UsedAt) >= rule.UnusedFor && (!tagged || (rule.IncludePushed && s.repo != sourcesRepo))
}

// deleteImage deletes the tags of an image, and then the image. Its blobs are left to sweep.
func (s *Storage) deleteImage(ctx context.Context, image *imageInfo) error {
	var links []link
	for _, tag := range image.Tags {
		links = append(links, link{repo: image.repo, tag: tag})
	}

	for _, l := range append(links, link{repo: image.repo, digest: digest.Digest(image.Digest)}) {
		if err := s.driver.Delete(ctx, l.root()); err != nil && !isPathNotFound(err) {
			return err
		}
	}

	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	delete(s.lastUsed, image.repo+"@"+image.Digest)
	return nil
}

const (
	gcInterval = 6 * time.Hour

	// minAge is how long an image is kept after the last use, however full the disk is. This covers the time between
	// Resolve and the app's being stored.
	minAge = resolveTimeout + 5*time.Second
)

// Run deletes images that were unused for Config.MaxAge, every few hours, and copies missing images from other brains.
// Run closes r when ctx is done.
func (r *Registry) Run(ctx context.Context) error {
	var repairs sync.WaitGroup
	repairs.Go(func() { r.repair(ctx) })
	for backoff.Sleep(ctx, gcInterval) {
		r.collectGarbage(ctx, PruneOptions{UnusedFor: r.cfg.MaxAge})
	}
	repairs.Wait()
	return r.Close()
}

// addCleaners lets StorageConfig.Disk delete unused images before Config.MaxAge, the oldest first. Only the leader can
// tell which images are unused.
func (s *Storage) addCleaners() {
	add := func(cost diskspace.Cost, ages ...time.Duration) {
		s.disk.Add(diskspace.Cleaner{
			Dir:  s.dir,
			Cost: cost,
			Clean: func(ctx context.Context, enough func() bool) {
				for i, r := 0, s.term.Load(); r != nil && i < len(ages) && !enough(); i++ {
					r.collectGarbage(ctx, PruneOptions{UnusedFor: ages[i], diskIsFull: cost == diskspace.Recent})
				}
			},
		})
	}
	add(diskspace.Unused, 7*24*time.Hour, 24*time.Hour, 4*time.Hour, time.Hour, 10*time.Minute)
	add(diskspace.Recent, minAge)
}

// collectGarbage prunes images in the background and logs the result.
func (r *Registry) collectGarbage(ctx context.Context, rule PruneOptions) {
	rule.sparePushes = true
	p, err := r.Prune(ctx, rule)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		r.cfg.Log.Warn("can't delete unused images from the registry", "err", err)
	case len(p.Images) > 0:
		r.cfg.Log.Info("unused images deleted", "images", len(p.Images), "bytes", p.Bytes)
	}
}
