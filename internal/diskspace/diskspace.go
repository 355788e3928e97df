// Package diskspace keeps a program's own data from filling a disk. The last 5 % of each disk are a reserve for others.
// Share sizes a cache relative to the disk, and a Keeper deletes expendable data before refusing a write. Remove
// deletes a file without waiting for the disk.
package diskspace

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
)

// reservePercent is the part of a disk that is left to others.
const reservePercent = 5

// ErrFull is returned when data doesn't fit on a disk.
var ErrFull = errors.New("not enough disk space")

// Space describes a disk as df does: space reserved for root counts as neither free nor used.
type Space struct {
	Free, Total int64 // bytes; Total is 0 if the disk can't be measured or has no fixed size
	FreeForRoot int64 // Free plus the space reserved for root

	lacksInodes bool // only the reserve of the disk's inodes is left

	blocks uint64 // tells disks apart; device numbers would also tell the subvolumes of one btrfs apart
}

// Measure returns the space on the disk that dir is on, or will be on once created.
func Measure(dir string) Space {
	for {
		s, err := measure(dir)
		if !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return s
		}
		dir = filepath.Dir(dir)
	}
}

// Room returns how many bytes can be written without touching the reserve. The result is negative if part of the
// reserve is in use. A disk of unknown size has room for anything, and one that is short of inodes has none.
func (s Space) Room() int64 {
	switch {
	case s.Total == 0:
		return math.MaxInt64
	case s.lacksInodes:
		return min(0, s.Free-s.reserve())
	}
	return s.Free - s.reserve()
}

// Share returns a percentage of the disk in bytes, but no more than most.
func (s Space) Share(percent float64, most int64) int64 {
	if s.Total == 0 {
		return most
	}
	return min(int64(float64(s.Total)*percent/100), most)
}

func (s Space) reserve() int64 { return s.Total * reservePercent / 100 }

// fit returns an ErrFull unless there is room for n bytes.
func (s Space) fit(n int64) error {
	switch {
	case n <= s.Room():
		return nil
	case s.lacksInodes:
		return fmt.Errorf("%w: there are too many files, and the last %d %% of the inodes are left to apps", ErrFull, reservePercent)
	case n <= checkEvery: // the size of the whole transfer isn't known
		return fmt.Errorf("%w: %d MiB are free, and the last %d %% (%d MiB) are left to apps",
			ErrFull, s.Free>>20, reservePercent, s.reserve()>>20)
	}
	return fmt.Errorf("%w: %d MiB are needed, %d MiB are free, and the last %d %% (%d MiB) are left to apps",
		ErrFull, (n-1)>>20+1, s.Free>>20, reservePercent, s.reserve()>>20)
}

// fair returns an ErrFull if an owner who holds so many bytes must leave the rest to others: once less
// than a tenth of the disk is free, it's for owners who hold less than that.
func (s Space) fair(held int64) error {
	if s.Free < s.Total/10 && held > s.Free {
		return fmt.Errorf("%w: %d MiB are free, and they are left to those who use less than %d MiB", ErrFull, s.Free>>20, held>>20)
	}
	return nil
}
