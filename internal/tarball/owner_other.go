//go:build !unix

package tarball

import (
	"io/fs"

	"lattice/internal/safefs"
)

func inodeOf(fs.FileInfo) (inode, bool) { return inode{}, false }

func chown(*safefs.Dir, string, int, int) error { return nil }
