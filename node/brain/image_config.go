package brain

import (
	"context"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// imageVolumesInterval is how often the volumes of images are looked up that were unknown before.
const imageVolumesInterval = time.Minute

// withImageConfig adds what a's image declares. If it can't be read now, findImageConfigs tries again.
func (b *brain) withImageConfig(ctx context.Context, a app.App) app.App {
	if a.Digest == "" {
		return a
	}
	c, err := b.registry.ImageConfig(ctx, a.Image, a.Digest, ownerApp+a.Name, app.PullCredentialsFromContext(ctx))
	if err != nil {
		b.log.Warn("the volumes and HEALTHCHECK of an image are unknown, will retry", "app", a.Name, "err", err)
		b.unreadImages.Store(a.Digest, true)
	}
	a.ImageVolumes, a.ImageCheck = c.Volumes, c.Check
	return a
}

// findImageConfigs adds what images declare to apps that don't know it, because an earlier version has
// created them, or because the registry was down. The former get no health checks: they run without one,
// and might fail it. That waits for an update, which keeps the old instances then.
func (b *brain) findImageConfigs(ctx context.Context) error {
	for {
		for _, a := range b.sched.WithoutImageVolumes() {
			c, err := b.registry.ImageConfig(ctx, a.Image, a.Digest, "", app.PullCredentials{})
			if err == nil {
				if _, isNew := b.unreadImages.Load(a.Digest); !isNew {
					c.Check = nil
				}
				err = b.sched.SetImageConfig(a.Digest, c.Volumes, c.Check)
			}
			if ctx.Err() != nil {
				return nil
			}
			if err != nil {
				b.log.Debug("the volumes of an image are unknown, will retry", "app", a.Name, "err", err)
			}
		}
		if !backoff.Sleep(ctx, imageVolumesInterval) {
			return nil
		}
	}
}
