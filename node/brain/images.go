package brain

import (
	"path/filepath"

	"lattice/app"
	"lattice/registry"
)

// openImageStorage opens the images on this brain's disk, and lets the other brains copy them.
func (b *brain) openImageStorage() (err error) {
	b.imageStorage, err = registry.OpenStorage(registry.StorageConfig{
		Dir:    filepath.Join(b.dir, ImagesDir),
		Disk:   b.disk,
		Log:    b.log.With("part", "registry"),
		Name:   b.node,
		Brains: func() ([]app.Brain, <-chan struct{}) { return b.quorum.Brains() },
		Client: b.peers.Client,
	})
	if err == nil {
		b.peers.Mux.Handle(registry.PeerPath, b.imageStorage.Handler())
	}
	return err
}
