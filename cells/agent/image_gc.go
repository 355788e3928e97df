package agent

import (
	"context"
	"slices"
	"time"

	"lattice/app"
	"lattice/cells"
)

// imageGCInterval is the time between two searches for unused images.
const imageGCInterval = 10 * time.Minute

// runImageGC deletes unused images periodically and when the brain asks for it.
func (a *Agent) runImageGC(ctx context.Context) {
	if a.cfg.Images == nil {
		return
	}
	tick := time.NewTicker(imageGCInterval)
	defer tick.Stop()
	for {
		rule := cells.ImageGCPolicy{InUse: a.imagesInUse, UnusedFor: a.cfg.ImageAge, DiskFull: a.cfg.DiskFull}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case o := <-a.pruneRequests:
			rule.UnusedFor, rule.DiskFull = time.Duration(o.UnusedFor), nil
		}
		n, err := a.cfg.Images.DeleteUnusedImages(ctx, rule)
		if err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("can't delete unused images", "err", err)
		}
		if n > 0 {
			a.cfg.Log.Info("deleted unused images", "images", n)
			a.dropDeletedImages(ctx)
		}
	}
}

// imagesInUse returns the images of all instances on the cell, including the images that hold their files.
func (a *Agent) imagesInUse() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := make([]string, 0, len(a.instances))
	for _, in := range a.instances {
		in.mu.Lock()
		a := &in.rec.Assignment.App
		all = append(all, a.PinnedImage())
		for _, digest := range a.FileDigests() {
			all = append(all, app.FilesImage(digest))
		}
		in.mu.Unlock()
	}
	return all
}

// requestPrune starts an image garbage collection that the brain ordered, once
// per order.
func (a *Agent) requestPrune(o *app.ImagePrune) {
	if o == nil || !o.At.After(a.lastPrune) {
		return
	}
	a.lastPrune = o.At
	select {
	case a.pruneRequests <- *o:
	default: // another order is already waiting, and has nearly the same effect
	}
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
