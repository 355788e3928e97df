package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
	"lattice/internal/lazy"
	"lattice/internal/restic"
	"lattice/internal/safefs"
	"lattice/internal/sandbox"
)

const (
	targetPath    = "/restore" // in the sandbox
	maxNotesBytes = 64 << 20
	blockSize     = 4 << 10
)

var snapshotID = lazy.Regexp(`^[0-9a-f]{8,64}$`)

// Restore serves an sessions.KindRestore. Nothing in the snapshot is trusted.
func (w *Worker) Restore(ctx context.Context, session sessions.Conn, t app.VolumeTransfer, o sessions.BackupOrder) error {
	if !snapshotID().MatchString(o.Snapshot) {
		return app.Invalid("invalid ID of a backup: %.80q", o.Snapshot)
	}
	defer w.cfg.Agent.VolumesChanged()

	return w.run(ctx, session, o, func(ctx context.Context, j *job) error {
		err := w.cfg.Disk.Need(ctx, w.cfg.Dir, t.Bytes)
		if err == nil {
			watched, stop := j.watchDisk(ctx, t.Bytes)
			err = w.cfg.Volumes.Create(watched, t.ID, t.Key, o.AsImage, func(dir string) error {
				if err := j.fill(watched, dir); err != nil || t.Part != app.WithoutArchiveDir {
					return err
				}
				return cells.RemoveArchiveDir(dir)
			})
			stop()
		}
		if errors.Is(err, diskspace.ErrFull) {
			return fmt.Errorf("restore volume %s: %w; free up space there, or choose another cell", t.Key, err)
		}
		return err
	})
}

// Unpack restores a backup to an empty directory, without a cell or a brain. Others may rename the directories around it meanwhile.
// scratch is a trusted path for temporary files, which Unpack deletes. The error is diskspace.ErrFull if the backup doesn't fit.
func Unpack(ctx context.Context, repo restic.Repository, b app.VolumeBackup, scratch string, to *safefs.Dir) (err error) {
	j := &job{Worker: &Worker{}, order: sessions.BackupOrder{Snapshot: b.Snapshot}, repo: repo}
	if err := safefs.RemoveAll(scratch); err != nil {
		return err
	}
	if err := j.cfg.Disk.Need(ctx, to.Path("."), b.Bytes); err != nil {
		return err
	}
	if j.dir, err = safefs.Make(scratch, 0o700); err != nil {
		return err
	}
	defer j.dir.Close()

	n, err := j.prepareRestore(ctx)
	if err != nil {
		return errors.Join(err, safefs.RemoveAll(scratch))
	}
	return errors.Join(j.extract(ctx, n, to), safefs.RemoveAll(scratch))
}

// watchDisk returns a context that ends when the disk is full, because a backup may be larger than declared. Until stop
// is called, watchDisk also reports by how much the disk has filled up: restic 0.14 doesn't tell how far a restore is.
func (j *job) watchDisk(ctx context.Context, total int64) (watched context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	free := diskspace.Measure(j.cfg.Dir).Free
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for done := int64(0); backoff.Sleep(ctx, 250*time.Millisecond); {
			if err := j.cfg.Disk.Need(ctx, j.cfg.Dir, 1); err != nil {
				cancel(err)
			}
			if now := min(total, free-diskspace.Measure(j.cfg.Dir).Free); now > done {
				done = now
				_ = j.link.Report(sessions.BackupReport{Done: done, Total: total}) // restic fails, too
			}
		}
	}()
	return ctx, func() { cancel(nil); <-ended }
}

// fill restores the snapshot to the empty directory of a new volume.
func (j *job) fill(ctx context.Context, dir string) error {
	n, err := j.prepareRestore(ctx)
	if err != nil {
		return err
	}

	err = safefs.In(dir, func(volume *safefs.Dir) error { return j.extract(ctx, n, volume) })
	if s := j.order.ForFork; s != nil && err == nil {
		var file string
		if s.Directory.Grant.File {
			file = path.Base(s.Directory.Source)
		}
		return adaptToFork(ctx, dir, *s, file)
	}
	if err != nil || n.Files.Digest == "" {
		return err
	}
	return cells.WriteVolumeFiles(dir, n.Files)
}

// prepareRestore creates the job's directories, and returns the snapshot's notes.
func (j *job) prepareRestore(ctx context.Context) (notes, error) {
	// The snapshot could make restic write to its cache, so that isn't the project's.
	if err := errors.Join(j.dir.Mkdir("cache", 0o700), j.dir.Mkdir("notes", 0o700), j.dir.Mkdir("out", 0o700)); err != nil {
		return notes{}, err
	}
	return j.readNotes(ctx)
}

// extract writes the snapshot's files to an empty directory, whose path it doesn't trust.
func (j *job) extract(ctx context.Context, n notes, volume *safefs.Dir) error {
	args := []string{"--verify", "--exclude=" + notesPath}
	if j.offers(ctx, "--sparse", "restore", "--help") {
		args = append(args, "--sparse")
		n.Sparse = nil
	}

	for _, f := range n.Sparse {
		for _, p := range f.Paths {
			args = append(args, exclude(string(p)))
		}
	}

	handle, err := volume.File()
	if err != nil {
		return err
	}
	defer handle.Close()

	untouched := time.Unix(1, 23456789)
	if err := volume.Chtimes(".", untouched, untouched); err != nil {
		return err
	}

	out := sandbox.Mount{From: j.dir.Path("out"), To: targetPath, Writable: true}
	data := sandbox.Mount{From: volume.Path("."), Dir: handle, To: targetPath + dataPath, Writable: true}
	if err := j.restore(ctx, args, out, data); err != nil {
		return err
	}
	if info, err := volume.Lstat("."); err != nil || (info.ModTime().Unix() == untouched.Unix() && isEmpty(volume)) {
		return cmp.Or(err, fmt.Errorf("this isn't the backup of a volume: it has no directory %s", dataPath))
	}

	for _, f := range n.Sparse {
		if err := j.restoreSparse(ctx, volume, f); err != nil {
			return fmt.Errorf("restore %q: %w", f.Paths[0], err)
		}
	}
	return nil
}

func isEmpty(d *safefs.Dir) bool {
	empty, _ := d.IsEmpty()
	return empty
}

func (j *job) restore(ctx context.Context, args []string, mounts ...sandbox.Mount) error {
	args = append([]string{"restore", "--no-lock", "--quiet", "--target=" + targetPath, j.order.Snapshot}, args...)
	return j.restic(ctx, view{cache: j.dir.Path("cache"), mounts: mounts}, restic.Command{Args: args})
}

func (j *job) readNotes(ctx context.Context) (notes, error) {
	out := sandbox.Mount{From: j.dir.Path("notes"), To: targetPath, Writable: true}
	if err := j.restore(ctx, []string{"--include=" + notesPath}, out); err != nil {
		return notes{}, err
	}

	data, err := j.dir.ReadFile("notes"+notesPath, maxNotesBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return notes{}, nil
	}
	if err != nil {
		return notes{}, err
	}
	return parseNotes(data)
}

func parseNotes(data []byte) (n notes, err error) {
	if err := json.Unmarshal(data, &n); err != nil {
		return notes{}, fmt.Errorf("read %s in the backup: %w", notesPath, err)
	}

	paths := 0
	invalid := func(p []byte) bool {
		return string(p) == "." || path.Clean("/"+string(p)) != "/"+string(p) || len(p) == 0 || bytes.IndexByte(p, 0) >= 0
	}
	for _, f := range n.Sparse {
		paths += len(f.Paths)
		if len(f.Paths) == 0 || paths > maxSparsePaths || slices.ContainsFunc(f.Paths, invalid) {
			return notes{}, fmt.Errorf("%s in the backup has an invalid list of files", notesPath)
		}
	}
	return n, nil
}

// literal returns the pattern of restic that matches only one path.
func literal(p []byte) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`).Replace(string(p))
}

func (j *job) restoreSparse(ctx context.Context, volume *safefs.Dir, s sparseFile) error {
	first := string(s.Paths[0])
	var f *os.File
	if err := keepTimes(volume, first, func() (err error) { f, err = volume.Create(first); return err }); err != nil {
		return err
	}
	defer f.Close()

	content := &sparseWriter{to: f}
	dump := restic.Command{Args: []string{"dump", "--no-lock", "--quiet", j.order.Snapshot, dataPath + "/" + first}, Stdout: content}
	if err := j.restic(ctx, view{cache: j.dir.Path("cache")}, dump); err != nil {
		return err
	}
	if content.size != s.Size {
		return fmt.Errorf("the backup has %d bytes of it, not %d", content.size, s.Size)
	}

	err := errors.Join(f.Truncate(s.Size), f.Chown(int(s.UID), int(s.GID)))
	for _, a := range s.Attributes {
		err = errors.Join(err, unix.Fsetxattr(int(f.Fd()), string(a[0]), a[1], 0))
	}

	modified := time.Unix(0, s.MTime)
	err = errors.Join(err, unix.Fchmod(int(f.Fd()), s.Mode), volume.Chtimes(first, modified, modified))
	for _, p := range s.Paths[1:] {
		err = errors.Join(err, keepTimes(volume, string(p), func() error { return volume.Link(first, string(p)) }))
	}
	return err
}

// keepTimes creates a file without changing the time of its directory.
func keepTimes(d *safefs.Dir, name string, create func() error) error {
	info, err := d.Stat(path.Dir(name))
	if err != nil {
		return err
	}
	if err := create(); err != nil {
		return err
	}
	return d.Chtimes(path.Dir(name), time.Time{}, info.ModTime())
}

// A sparseWriter writes to an empty file, and leaves holes for blocks of zeros. The caller sets the file's size.
type sparseWriter struct {
	to   io.WriterAt
	size int64
}

func (w *sparseWriter) Write(p []byte) (int, error) {
	var zeros [blockSize]byte
	start := 0 // of what has yet to be written
	flush := func(end int) (err error) {
		if end > start {
			_, err = w.to.WriteAt(p[start:end], w.size+int64(start))
		}
		return err
	}

	for i := 0; i < len(p); {
		end := min(len(p), i+blockSize-int((w.size+int64(i))%blockSize))
		if bytes.Equal(p[i:end], zeros[:end-i]) {
			if err := flush(i); err != nil {
				return 0, err
			}
			start = end
		}
		i = end
	}

	if err := flush(len(p)); err != nil {
		return 0, err
	}

	w.size += int64(len(p))
	return len(p), nil
}
