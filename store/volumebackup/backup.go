// Package volumebackup keeps backups of volumes in a directory or in S3. Each is an archive, NAME.tar.zst, and
// its description, NAME.json, which is written last: an archive without one is incomplete. A Store is
// safe for concurrent use.
package volumebackup

import (
	"cmp"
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

const (
	archiveSuffix  = ".tar.zst"
	manifestSuffix = ".json"
	maxManifest    = 64 << 10 // bytes
)

// files is a place for files.
type files interface {
	// put writes a new file: all of it or nothing. The error is fs.ErrExist if there is one with that name.
	put(ctx context.Context, name string, r io.Reader) error
	// open and remove return fs.ErrNotExist if there is no such file.
	open(ctx context.Context, name string) (io.ReadCloser, error)
	remove(ctx context.Context, name string) error
	list(ctx context.Context) (names []string, err error)
}

// A Store keeps backups.
type Store struct {
	files files
	where string // for messages
	disk  *diskspace.Keeper
}

// Config says where backups are.
type Config struct {
	Location string // a directory, or s3://BUCKET/PREFIX

	// S3Endpoint is the URL of the S3 service. S3Credentials is a file in the format of
	// ~/.aws/credentials; empty: AWS's environment variables, that file, or the role of the machine.
	S3Endpoint, S3Credentials string

	Disk *diskspace.Keeper // makes room for backups in a directory; may be nil
}

// Open returns the backups at a location. It doesn't connect to it yet.
func Open(cfg Config) (*Store, error) {
	if rest, ok := strings.CutPrefix(cfg.Location, "s3://"); ok {
		f, err := openS3(cfg, rest)
		return &Store{f, cfg.Location, cfg.Disk}, err
	}
	f, err := openDirectory(cfg.Location)
	return &Store{f, cfg.Location, cfg.Disk}, err
}

// Save writes a backup and returns it with the size and checksum of its archive. The error is app.ErrDiskFull if
// the volume's project may store no more in the directory, see diskspace.Keeper.FairReader.
func (s *Store) Save(ctx context.Context, b app.VolumeBackup, archive io.Reader) (app.VolumeBackup, error) {
	if dir, ok := s.files.(directory); ok {
		archive = s.disk.FairReader(ctx, archive, string(dir), s.projectBytes(ctx, b.Volume))
	}
	r := &summedReader{r: archive, sum: sha256.New()}
	switch err := s.files.put(ctx, b.Name+archiveSuffix, r); {
	case errors.Is(err, diskspace.ErrFull):
		return b, noRoom(r.err)
	case err != nil:
		return b, fmt.Errorf("write the backup %s to %s: %w", b.Name, s.where, err)
	}
	b.ArchiveBytes, b.SHA256 = r.n, hex.EncodeToString(r.sum.Sum(nil))
	data, err := json.MarshalIndent(b, "", "  ")
	if err == nil {
		err = s.files.put(ctx, b.Name+manifestSuffix, strings.NewReader(string(data)+"\n"))
	}
	if err != nil {
		err = errors.Join(err, s.files.remove(context.WithoutCancel(ctx), b.Name+archiveSuffix))
		return b, fmt.Errorf("write the description of backup %s to %s: %w", b.Name, s.where, err)
	}
	return b, nil
}

// projectBytes returns the size of all backups in the project of a volume.
func (s *Store) projectBytes(ctx context.Context, volume app.VolumeKey) (sum int64) {
	project := app.ProjectOf(volume.Owner())
	all, _ := s.List(ctx) // if it fails, that is no reason to go without a backup
	for _, b := range all {
		if _, of := app.SplitName(b.Volume.Owner()); of == project {
			sum += b.ArchiveBytes
		}
	}
	return sum
}

// CheckRoom returns app.ErrDiskFull if Save would refuse even the smallest backup of a volume. How large an
// archive is only turns out while it's written.
func (s *Store) CheckRoom(ctx context.Context, volume app.VolumeKey) error {
	if dir, ok := s.files.(directory); ok {
		if _, err := io.ReadAll(s.disk.FairReader(ctx, strings.NewReader(""), string(dir), s.projectBytes(ctx, volume))); err != nil {
			return noRoom(err)
		}
	}
	return nil
}

// noRoom explains a diskspace.ErrFull.
func noRoom(err error) error {
	return app.DiskFull("the brain has %v; free up space there, "+
		"or remove backups that you no longer need ('ltc volumes backups' lists them)", err)
}

// Open returns a backup and its archive. If that isn't what was saved, reading its end fails. The error
// is app.ErrNotFound if there is no such backup.
func (s *Store) Open(ctx context.Context, name string) (app.VolumeBackup, io.ReadCloser, error) {
	b, err := s.manifest(ctx, name)
	if err != nil {
		return b, nil, err
	}
	f, err := s.files.open(ctx, name+archiveSuffix)
	if err != nil {
		return b, nil, fmt.Errorf("read the backup %s from %s: %w", name, s.where, err)
	}
	return b, struct {
		io.Reader
		io.Closer
	}{&summedReader{r: f, sum: sha256.New(), want: b.SHA256}, f}, nil
}

func (s *Store) manifest(ctx context.Context, name string) (b app.VolumeBackup, err error) {
	if strings.ContainsAny(name, "/\\") || name == "" {
		return b, fmt.Errorf("backup %.200q %w", name, app.ErrNotFound)
	}
	f, err := s.files.open(ctx, name+manifestSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return b, fmt.Errorf("backup %s %w in %s", name, app.ErrNotFound, s.where)
	}
	if err == nil {
		defer f.Close()
		err = json.NewDecoder(io.LimitReader(f, maxManifest)).Decode(&b)
	}
	if err != nil {
		return b, fmt.Errorf("read the description of backup %s from %s: %w", name, s.where, err)
	}
	b.Name = name
	return b, nil
}

// List returns all complete backups by volume, the newest first.
func (s *Store) List(ctx context.Context) ([]app.VolumeBackup, error) {
	names, err := s.files.list(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the backups in %s: %w", s.where, err)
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
	slices.SortFunc(all, func(a, b app.VolumeBackup) int {
		return cmp.Or(a.Volume.Compare(b.Volume), b.At.Compare(a.At), strings.Compare(a.Name, b.Name))
	})
	return all, nil
}

// Remove deletes a backup. The error is app.ErrNotFound if there is no such backup.
func (s *Store) Remove(ctx context.Context, name string) error {
	if _, err := s.manifest(ctx, name); errors.Is(err, app.ErrNotFound) {
		return err
	}
	err := s.files.remove(ctx, name+manifestSuffix) // first: from now on it doesn't exist
	if err == nil {
		err = s.files.remove(ctx, name+archiveSuffix)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete the backup %s from %s: %w", name, s.where, err)
	}
	return nil
}

// A summedReader counts and hashes what is read, and compares it with want if that isn't empty.
type summedReader struct {
	r    io.Reader
	sum  hash.Hash
	n    int64
	want string
	err  error // of the last Read of r
}

func (s *summedReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	s.n, s.err = s.n+int64(n), err
	s.sum.Write(p[:n])
	if err == io.EOF && s.want != "" && hex.EncodeToString(s.sum.Sum(nil)) != s.want {
		return n, errors.New("the backup is damaged: its checksum doesn't match its description")
	}
	return n, err
}
