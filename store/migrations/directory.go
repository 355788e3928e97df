package migrations

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"lattice/app"
	"lattice/internal/atomicfile"
)

// FormatFile names the format of a Directory, which covers its layout and all files that never leave it.
const FormatFile = "format.json"

// A Directory is a part of the data directory that has a format of its own, because a restore replaces one part and leaves the other.
type Directory struct {
	// steps[i] converts format i+1 to i+2. A step runs again if the process is killed before the marker is written, so it must leave
	// alone what is already converted.
	steps []func(dir string) error
}

// The parts of the data directory. Every node has a cell's directory, whose format also covers the files beside the two.
var (
	BrainDirectory = Directory{}
	CellDirectory  = Directory{steps: []func(string) error{cellToFormat2}}
)

// format returns the format that this version writes.
func (d Directory) format() int { return len(d.steps) + 1 }

// Check returns an app.ErrNewerFormat if a newer version has used dir. It writes nothing, and needs no lock.
func (d Directory) Check(dir string) error {
	// If the marker is unreadable, so is the data, and reading that gives a better error.
	marker, _ := os.ReadFile(filepath.Join(dir, FormatFile))
	return app.CheckFormat(dir, app.FormatOf(marker), d.format())
}

// Migrate converts the files in dir to today's format, and creates dir if it's missing. The caller has locked the data directory.
// The error is app.ErrNewerFormat if a newer version has used dir.
func (d Directory) Migrate(dir string) error {
	path := filepath.Join(dir, FormatFile)
	marker, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the format of the data: %w", err)
	}

	found := app.FormatOf(marker)
	if err := app.CheckFormat(dir, found, d.format()); err != nil {
		return err
	}
	if marker == nil && d.format() == 1 {
		return mark(path, 1)
	}

	for format := found + 1; format <= d.format(); format++ {
		if err := d.steps[format-2](dir); err != nil {
			return fmt.Errorf("convert %s to format %d: %w; nothing is lost, and the next start continues", dir, format, err)
		}
		if err := mark(path, format); err != nil {
			return err
		}
	}
	return nil
}

// mark writes a marker. A full disk doesn't keep the machine down: the next start finds nothing left to convert, and tries again.
func mark(path string, format int) error {
	err := atomicfile.WriteJSON(path, app.FormatMarker{Format: format})
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return nil
	}
	return err
}
