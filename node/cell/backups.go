package cell

import (
	"os"
	"path/filepath"

	"lattice/cells/backup"
	"lattice/cells/containerd"
)

func (c *Cell) backupWorker() *backup.Worker {
	cfg := backup.Config{
		Cell:         c.cfg.ID,
		Dir:          filepath.Join(c.dir("volumes"), ".backups"),
		Volumes:      c.volumes,
		Agent:        c.agent,
		Disk:         c.disk,
		Log:          c.log.With("part", "backups"),
		NFS:          c.volumes,
		OpenHostPath: func(path string) (*os.File, error) { return containerd.OpenHostPath(path, c.hostResources()) },
	}
	if c.grants != nil {
		cfg.OpenGranted = c.grants.Open
	}
	return backup.New(cfg)
}
