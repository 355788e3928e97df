//go:build !linux

package tarball

import (
	"archive/tar"
	"errors"
	"os"

	"lattice/internal/safefs"
)

func readAttributes(*os.File) (map[string]string, error) { return nil, nil }

func writeAttributes(*safefs.Dir, string, *tar.Header) error { return nil }

func makePipe(*safefs.Dir, string, os.FileMode) error { return errors.ErrUnsupported }
