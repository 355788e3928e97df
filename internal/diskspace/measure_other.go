//go:build !linux

package diskspace

import (
	"errors"
	"io/fs"
)

func measure(string) (Space, error) { return Space{}, errors.ErrUnsupported }

func isDeleted(fs.FileInfo) bool { return false }
