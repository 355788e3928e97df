package backup

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"

	"lattice/internal/mirror"
	"lattice/internal/safefs"
)

// An index is what a cell remembers about the last snapshot of a source. For a plain source, it lists the files whose
// content is known to be in the snapshot. For an image, it lists the few files for which that is in doubt.
//
// Indexes are a cache: without one, restic reads all files.
type index struct {
	snapshot string // restic's ID; empty if nothing is known
	versions map[mirror.Version]bool
}

const versionBytes = len(mirror.Version{})

// encode returns the versions behind a checksum that ties them to the snapshot and to one boot of the machine.
func (x index) encode(boot string) []byte {
	var body []byte
	for v := range x.versions {
		body = append(body, v[:]...)
	}
	return append(indexChecksum(body, x.snapshot, boot), body...)
}

func indexChecksum(body []byte, snapshot, boot string) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %x", snapshot, boot, sha256.Sum256(body)))
	return sum[:]
}

// decodeIndex returns the zero index for data that is damaged, or belongs to another snapshot or boot.
func decodeIndex(data []byte, snapshot, boot string) index {
	body := data[min(len(data), sha256.Size):]
	if boot == "" || len(body)%versionBytes != 0 || !bytes.HasPrefix(data, indexChecksum(body, snapshot, boot)) {
		return index{}
	}

	x := index{snapshot, map[mirror.Version]bool{}}
	for v := range slices.Chunk(body, versionBytes) {
		x.versions[mirror.Version(v)] = true
	}
	return x
}

// bootID is empty if the kernel doesn't tell.
func bootID() string {
	var id []byte
	_ = safefs.In("/proc/sys/kernel/random", func(d *safefs.Dir) (err error) {
		id, err = d.ReadStart("boot_id", 64)
		return err
	})
	return string(id)
}

func (j *job) indexName(s *source) string {
	return fmt.Sprintf("index-%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q %t", j.order.Project, s.ID, s.Directory.Source, s.image)))
}

// loadIndex returns the index of the source's previous backup, or the zero index.
func (j *job) loadIndex(s *source) (x index) {
	_ = safefs.In(filepath.Join(j.cfg.Dir, cacheDir), func(d *safefs.Dir) error {
		data, err := d.ReadFile(j.indexName(s), int64(sha256.Size+mirror.MaxFiles*versionBytes))
		x = decodeIndex(data, s.Parent, bootID())
		return err
	})
	return x
}

// storeIndex replaces the index of a source. It must be called within withCache.
func (j *job) storeIndex(s *source, x index) {
	err := safefs.In(filepath.Join(j.cfg.Dir, cacheDir), func(d *safefs.Dir) error {
		if err := d.RemoveAll(j.indexName(s)); err != nil || x.snapshot == "" {
			return err
		}
		return d.WriteFile(j.indexName(s), bytes.NewReader(x.encode(bootID())))
	})
	if err != nil {
		j.cfg.Log.Warn("can't record which files a backup has, so the next one will read them all", "source", s.String(), "err", err)
	}
}
