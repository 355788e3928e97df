// Package diskspace keeps those who store files on a disk from filling it, and from taking all of it from each other.
package diskspace

import (
	"errors"
	"fmt"
	"io"
)

const (
	reserve    = 256 << 20 // bytes that always stay free, or 2 % of a smaller disk
	checkEvery = 1 << 20   // bytes
)

// ErrFull is returned when an owner may store no more.
var ErrFull = errors.New("the disk is nearly full")

// Check returns an ErrFull unless an owner whose files take held bytes may store more on the disk of dir. Once
// less than a tenth of the disk is free, the rest is for owners who hold less than that. A disk that can't be
// measured has room.
func Check(dir string, held int64) error {
	free, total, err := measure(dir)
	if err != nil {
		return nil
	}
	return decide(free, total, held)
}

// decide is Check for a disk. All sizes are in bytes.
func decide(free, total, held int64) error {
	switch {
	case free < min(reserve, total/50):
		return fmt.Errorf("%w (%d MiB free)", ErrFull, free>>20)
	case free < total/10 && held > free:
		return fmt.Errorf("%w (%d MiB free), and the rest is for those who use less than %d MiB", ErrFull, free>>20, held>>20)
	}
	return nil
}

// Reader returns r for a copy to a file in dir. It fails as soon as Check does, counting what has been read as held.
func Reader(r io.Reader, dir string, held int64) io.Reader {
	return &reader{r: r, dir: dir, held: held}
}

type reader struct {
	r               io.Reader
	dir             string
	held, nextCheck int64
}

func (r *reader) Read(p []byte) (int, error) {
	if r.held >= r.nextCheck {
		if err := Check(r.dir, r.held); err != nil {
			return 0, err
		}
		r.nextCheck = r.held + checkEvery
	}
	n, err := r.r.Read(p)
	r.held += int64(n)
	return n, err
}
