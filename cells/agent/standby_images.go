package agent

import (
	"context"
	"slices"
	"time"
)

// standbyRetryDelay is how long it takes until an image that couldn't be pulled is tried again.
const standbyRetryDelay = time.Minute

// setStandbyImages sets the images that the cell keeps for a failover or a move. The caller must hold a.mu.
func (a *Agent) setStandbyImages(images []string) {
	if !slices.Equal(a.standbyImages, images) {
		a.standbyImages = images
		a.standbyChanged.Notify()
	}
}

// pullStandbyImages pulls those images, one at a time, until ctx is done.
func (a *Agent) pullStandbyImages(ctx context.Context) {
	for {
		changed := a.standbyChanged.Changed()
		a.mu.Lock()
		missing := slices.DeleteFunc(slices.Clone(a.standbyImages), func(image string) bool { return slices.Contains(a.recentImages, image) })
		a.mu.Unlock()

		var retry <-chan time.Time
		for _, image := range missing {
			if _, err := a.cfg.Runtime.Pull(ctx, image, nil); err == nil {
				a.recordImage(image)
				a.changed()
			} else if ctx.Err() == nil {
				a.cfg.Log.Warn("can't pull the image of an app whose volume has a copy here", "image", image, "err", err)
				retry = time.After(standbyRetryDelay)
			}
		}

		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-retry:
		}
	}
}
