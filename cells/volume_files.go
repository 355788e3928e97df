package cells

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"lattice/internal/atomicfile"
)

// VolumeFiles records which files of the user were copied to a volume.
type VolumeFiles struct {
	Digest    string            // Volume.Files; empty if nothing was copied
	Files     map[string]string // the state of each file, by path, in a format that the runtime defines
	Conflicts []string          `json:"-"` // the files that were not copied again because of changes by the app

	Source  string            `json:",omitempty"` // app.FilesOrigin.Source
	Foreign map[string]bool   `json:",omitempty"` // the Files that are never deleted, such as those that were in the volume first
	Wanted  map[string]string `json:",omitempty"` // for each conflict, the state that resolves it; "" if that is no file
}

// maxConflicts limits the conflicts that are reported.
const maxConflicts = 100

// ReadVolumeFiles returns the record of the volume in dir. A missing or damaged record yields the zero value: every
// file that differs from the user's is then kept, and reported as a conflict.
func ReadVolumeFiles(dir string) (v VolumeFiles, err error) {
	switch err := atomicfile.ReadJSON(volumeRecord(dir), &v); {
	case errors.Is(err, atomicfile.ErrDamaged):
		return VolumeFiles{}, nil
	case err != nil:
		return v, fmt.Errorf("read what was copied to the volume: %w", err)
	}
	return v, nil
}

// WriteVolumeFiles saves the record of a volume.
func WriteVolumeFiles(dir string, v VolumeFiles) error {
	if err := writeVolumeFiles(dir, v); err != nil {
		return fmt.Errorf("record what was copied to the volume: %w", err)
	}
	return nil
}

func writeVolumeFiles(dir string, v VolumeFiles) error {
	if err := os.RemoveAll(conflictsFile(dir)); err != nil {
		return err
	}
	if len(v.Conflicts) > 0 {
		conflicts := strings.Join(v.Conflicts[:min(len(v.Conflicts), maxConflicts)], "\x00")
		if err := atomicfile.WriteFile(conflictsFile(dir), []byte(conflicts)); err != nil {
			return err
		}
	}
	return atomicfile.WriteJSON(volumeRecord(dir), v)
}

// VolumeConflicts returns VolumeFiles.Conflicts of a volume.
func VolumeConflicts(dir string) ([]string, error) {
	data, err := os.ReadFile(conflictsFile(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return strings.Split(string(data), "\x00"), nil
}

// RemoveVolumeFiles deletes the record of a volume.
func RemoveVolumeFiles(dir string) error {
	return errors.Join(os.RemoveAll(volumeRecord(dir)), os.RemoveAll(conflictsFile(dir)))
}

// volumeRecord is a file beside the volume's directory, whose name ends with .ID.
func volumeRecord(dir string) string { return besideVolume(dir, ".files-") }

// conflictsFile has the conflicts by themselves, because they are read often.
func conflictsFile(dir string) string { return besideVolume(dir, ".conflicts-") }

func besideVolume(dir, prefix string) string {
	name := filepath.Base(dir)
	return filepath.Join(filepath.Dir(dir), prefix+name[strings.LastIndexByte(name, '.')+1:])
}
