package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/internal/diskspace"
)

// imageGCInterval is the time between two searches for unused images.
const imageGCInterval = 10 * time.Minute

// runImageGC deletes unused images periodically and when the brain asks for it.
func (a *Agent) runImageGC(ctx context.Context) {
	if a.cfg.Images == nil {
		return
	}

	a.cfg.Disk.Add(diskspace.Cleaner{
		Dir:  a.cfg.Dir,
		Cost: diskspace.Copy,
		Clean: func(ctx context.Context, enough func() bool) {
			a.deleteImages(ctx, cells.ImageGCPolicy{UnusedFor: a.cfg.ImageAge, DiskFull: func() bool { return !enough() }})
		},
	})
	a.cfg.Disk.Add(diskspace.Cleaner{Dir: a.cfg.Dir, Cost: diskspace.Cache, Clean: func(context.Context, func() bool) { a.emptyBuildCache() }})
	tick := time.NewTicker(imageGCInterval)
	defer tick.Stop()

	var cacheDue <-chan time.Time // nil unless the build cache is to be emptied
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			a.deleteImages(ctx, cells.ImageGCPolicy{UnusedFor: a.cfg.ImageAge})
		case o := <-a.pruneRequests:
			if o.BuildCache && a.emptyBuildCache() {
				cacheDue = time.After(time.Second)
			}
			a.deleteImages(ctx, cells.ImageGCPolicy{UnusedFor: time.Duration(o.UnusedFor)})
		case <-cacheDue:
			cacheDue = nil
			if a.emptyBuildCache() {
				cacheDue = time.After(time.Second)
			}
		}
	}
}

// deleteImages deletes the images that rule selects and no instance uses.
func (a *Agent) deleteImages(ctx context.Context, rule cells.ImageGCPolicy) {
	rule.InUse = a.imagesInUse
	n, err := a.cfg.Images.DeleteUnusedImages(ctx, rule)
	if err != nil && ctx.Err() == nil {
		a.cfg.Log.Warn("can't delete unused images", "err", err)
	}
	if n > 0 {
		a.cfg.Log.Info("deleted unused images", "images", n)
		a.dropDeletedImages(ctx)
	}
}

// emptyBuildCache deletes the build cache, unless a build is using it.
func (a *Agent) emptyBuildCache() (inUse bool) {
	err := a.cfg.Images.EmptyBuildCache()
	if inUse = errors.Is(err, app.ErrConflict); err != nil && !inUse {
		a.cfg.Log.Warn("can't empty the build cache", "err", err)
	}
	return inUse
}

// imagesInUse returns the images of all instances on the cell, including the images that hold their files,
// and the standby images.
func (a *Agent) imagesInUse() []string {
	a.mu.Lock()
	defer a.mu.Unlock()

	all := slices.Clone(a.standbyImages)
	for _, in := range a.instances {
		a := &in.state().Assignment.App
		all = append(all, a.PinnedImage())
		for _, digest := range a.FileDigests() {
			all = append(all, app.FilesImage(digest))
		}
	}
	return all
}

// requestPrune starts an image garbage collection that the brain ordered, once
// per order.
func (a *Agent) requestPrune(o *wire.ImagePrune) {
	if o == nil || o.At.Equal(a.lastPrune) { // the clocks of brains differ
		return
	}

	a.lastPrune = o.At
	next := *o
	select {
	case waiting := <-a.pruneRequests: // carry out both at once
		next.UnusedFor = min(next.UnusedFor, waiting.UnusedFor)
		next.BuildCache = next.BuildCache || waiting.BuildCache
	default:
	}
	a.pruneRequests <- next
}

// dropDeletedImages removes deleted images from the next report.
func (a *Agent) dropDeletedImages(ctx context.Context) {
	a.mu.Lock()
	had := slices.Clone(a.recentImages)
	a.mu.Unlock()
	gone := slices.DeleteFunc(had, func(ref string) bool { return a.cfg.Images.HasImage(ctx, ref) })
	a.mu.Lock()
	a.recentImages = slices.DeleteFunc(a.recentImages, func(ref string) bool { return slices.Contains(gone, ref) })
	a.mu.Unlock()
	a.changed()
}
