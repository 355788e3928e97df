//go:build !linux

package directories

import (
	"errors"
	"io/fs"
	"time"
)

// inodeOf isn't needed where no cell can run.
func inodeOf(string) (uint64, error) { return 0, errors.ErrUnsupported }

func changeTime(info fs.FileInfo) time.Time { return info.ModTime() }
