package volumebackup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"slices"
	"strings"

	"lattice/app"
	"lattice/internal/diskspace"
)

// An archive is NAME.tar.zst and its description, NAME.json, which is written last. Backups without restic have this form.
const (
	archiveSuffix  = ".tar.zst"
	manifestSuffix = ".json"
)

// SaveArchive writes an archive, and returns b with the size and checksum set. The error is app.ErrDiskFull as for
// Append.
func (s *Store) SaveArchive(ctx context.Context, b app.VolumeBackup, archive io.Reader) (app.VolumeBackup, error) {
	if err := s.inUse.Acquire(ctx, 1); err != nil {
		return b, err
	}
	defer s.inUse.Release(1)

	if dir, ok := s.directory(); ok {
		var held int64
		all, _ := s.archives(ctx) // if it fails, that is no reason to go without a backup
		for _, other := range all {
			if app.ProjectOf(other.Owner()) == app.ProjectOf(b.Owner()) {
				held += other.ArchiveBytes
			}
		}
		archive = s.cfg.Disk.FairReader(ctx, archive, string(dir), held)
	}

	r := &summedReader{r: archive, sum: sha256.New(), left: -1}
	switch err := s.files().put(ctx, b.Name+archiveSuffix, r, -1); {
	case errors.Is(err, diskspace.ErrFull):
		return b, noRoom(err)
	case err != nil:
		return b, fmt.Errorf("write the backup %s to %s: %w", b.Name, s.where(), err)
	}

	b.ArchiveBytes = -1 - r.left
	b.SHA256 = hex.EncodeToString(r.sum.Sum(nil))
	b.Project = ""

	if err := s.putManifest(ctx, b); err != nil {
		err = errors.Join(err, s.files().remove(context.WithoutCancel(ctx), b.Name+archiveSuffix))
		return b, fmt.Errorf("write the description of backup %s to %s: %w", b.Name, s.where(), err)
	}
	return b, nil
}

func (s *Store) putManifest(ctx context.Context, b app.VolumeBackup) error {
	data, err := json.MarshalIndent(struct {
		app.FormatMarker
		app.VolumeBackup
	}{app.FormatMarker{Format: backupFormat}, b}, "", "  ")
	if err != nil {
		return err
	}
	return s.files().put(ctx, b.Name+manifestSuffix, strings.NewReader(string(data)+"\n"), int64(len(data)+1))
}

// OpenArchive returns an archive's description and content. If the content has changed since being saved, the last read
// fails. The error is app.ErrNotFound if there is no such backup.
func (s *Store) OpenArchive(ctx context.Context, name string) (app.VolumeBackup, io.ReadCloser, error) {
	b, err := s.manifest(ctx, name)
	if err != nil {
		return b, nil, err
	}

	f, _, err := s.files().open(ctx, name+archiveSuffix, 0, 0)
	if err != nil {
		return b, nil, fmt.Errorf("read the backup %s from %s: %w", name, s.where(), err)
	}

	return b, struct {
		io.Reader
		io.Closer
	}{&summedReader{r: f, sum: sha256.New(), want: b.SHA256, left: -1}, f}, nil
}

func (s *Store) manifest(ctx context.Context, name string) (b app.VolumeBackup, err error) {
	if strings.ContainsAny(name, "/\\") || name == "" {
		return b, fmt.Errorf("backup %.200q %w", name, app.ErrNotFound)
	}

	data, err := s.readSmall(ctx, name+manifestSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return b, fmt.Errorf("backup %s %w in %s", name, app.ErrNotFound, s.where())
	}
	if err != nil {
		return b, fmt.Errorf("read the description of backup %s from %s: %w", name, s.where(), err)
	}

	if err := app.CheckFormat("the backup "+name, app.FormatOf(data), backupFormat); err != nil {
		return b, err
	}
	if err := json.Unmarshal(data, &b); err != nil {
		return b, fmt.Errorf("read the description of backup %s from %s: %w", name, s.where(), err)
	}

	b.Name = name
	b.Snapshot = ""
	b.Project = ""
	return b, nil
}

// archives returns all complete archives.
func (s *Store) archives(ctx context.Context) ([]app.VolumeBackup, error) {
	entries, err := s.files().list(ctx, "", false)
	if err != nil {
		return nil, fmt.Errorf("list the backups in %s: %w", s.where(), err)
	}

	var names []string
	for _, e := range entries {
		names = append(names, e.name)
	}

	slices.Sort(names)
	all := []app.VolumeBackup{}
	for _, file := range names {
		name, ok := strings.CutSuffix(file, manifestSuffix)
		if _, complete := slices.BinarySearch(names, name+archiveSuffix); !ok || !complete {
			continue
		}

		b, err := s.manifest(ctx, name)
		if errors.Is(err, app.ErrNotFound) {
			continue // removed in the meantime
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil { // the others can be used
			b = app.VolumeBackup{Name: name, Problem: err.Error()}
		}
		all = append(all, b)
	}

	return all, nil
}

// removeArchive deletes an archive. The error is app.ErrNotFound if there is none with that name.
func (s *Store) removeArchive(ctx context.Context, name string) error {
	if _, err := s.manifest(ctx, name); errors.Is(err, app.ErrNotFound) || errors.Is(err, app.ErrNewerFormat) {
		return err
	}

	for _, suffix := range []string{manifestSuffix, archiveSuffix} { // without its manifest, the backup doesn't exist
		err := s.files().remove(ctx, name+suffix)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("delete the backup %s from %s: %w", name, s.where(), err)
		}
	}
	return nil
}

// A summedReader fails instead of returning the end of content that doesn't have the expected checksum.
type summedReader struct {
	r    io.Reader
	sum  hash.Hash
	want string // in hexadecimal; empty: any will do
	left int64  // bytes; negative: unknown
}

var errChecksum = errors.New("the backup is damaged: its checksum doesn't match its description")

func (s *summedReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	s.left -= int64(n)
	s.sum.Write(p[:n])
	if (err == io.EOF || s.left == 0) && s.want != "" && hex.EncodeToString(s.sum.Sum(nil)) != s.want {
		return 0, errChecksum
	}
	return n, err
}
