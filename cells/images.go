package cells

import (
	"context"
	"time"
)

// Images manages the images on a cell.
type Images interface {
	// DeleteUnusedImages deletes images that the policy selects and that no container uses, the least recently used
	// first, and returns the number of deleted images.
	DeleteUnusedImages(ctx context.Context, r ImageGCPolicy) (int, error)

	// HasImage reports whether the image is on the cell. ref is the reference that was given to Pull.
	HasImage(ctx context.Context, ref string) bool

	// EmptyBuildCache deletes the cache of Dockerfile builds. The error is app.ErrConflict while a build uses the
	// cache.
	EmptyBuildCache() error
}

// ImageGCPolicy selects the images that image garbage collection deletes.
type ImageGCPolicy struct {
	InUse     func() []string // refs (as given to Pull) of images that instances use or are about to use; called before each deletion
	UnusedFor time.Duration   // minimum time since the last use
	DiskFull  func() bool     // reports whether to ignore UnusedFor for lack of space; may be nil
}
