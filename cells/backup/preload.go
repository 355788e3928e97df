package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app/sessions"
	"lattice/internal/backoff"
	"lattice/internal/du"
	"lattice/internal/mirror"
	"lattice/internal/safefs"
	"lattice/internal/sandbox"
)

const (
	maxPreloads = 3
	largeFile   = 1 << 20 // bytes
)

// copyBudget returns how many bytes of a source are copied, rather than uploaded by another run of restic.
func copyBudget(total int64) int64 { return min(max(total/50, 16<<20), 256<<20) }

// canReuse reports whether restic can take a file's content from a parent snapshot, and tell us clearly that it has.
func canReuse(path string, info fs.FileInfo) bool {
	year := info.ModTime().Year()
	return info.Size() > 0 && year > 0 && year < 9999 && !isAmbiguous(path)
}

// isStored reports whether the content of a file is in the snapshot that the backup builds on.
func (s *source) isStored(path string, info fs.FileInfo) bool {
	return canReuse(path, info) && s.base.versions[mirror.VersionOf(path, info)]
}

// preloadAll sets c.sources. After an error the backup can go on, but has more to copy.
func (c *capture) preloadAll(ctx context.Context) (failed error) {
	for _, order := range c.order.Sources {
		s := &source{BackupSource: order}
		c.sources = append(c.sources, s)
		if err := c.preload(ctx, s); err != nil && ctx.Err() == nil && !errors.Is(err, mirror.ErrTooManyFiles) {
			c.cfg.Log.Warn("can't upload files ahead of a backup, so they are copied", "source", s.String(), "err", err)
			failed = fmt.Errorf("upload %s: %w", s, err)
		}
	}
	return failed
}

// preload lets restic read the files at rest where they are, until little is left to copy. The instances run, and the
// volume may even be converted or deleted meanwhile. s.base is valid also after an error.
func (c *capture) preload(ctx context.Context, s *source) error {
	if c.open(s) != nil || s.image { // prepare reports the error
		return nil
	}
	defer s.live.Close()
	if s.only != "" {
		return nil
	}

	s.base = c.loadIndex(s)
	before := int64(math.MaxInt64)
	for round := range maxPreloads {
		found, err := s.scan(ctx)
		if err == nil && round == 0 && found.recent > copyBudget(found.total) {
			backoff.Sleep(ctx, min(time.Until(found.settlesAt), 3*time.Second))
			found, err = s.scan(ctx)
		}
		if err != nil {
			return err
		}

		budget := copyBudget(found.total)
		if found.missing <= budget || found.missing > before/2 || len(found.closed) > maxExcludes {
			return nil
		}
		before = found.missing

		overlooked, err := c.uploadAtRest(ctx, s, found, s.base.snapshot)
		if err == nil && overlooked > budget { // as after chown -R
			_, err = c.uploadAtRest(ctx, s, found, "")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// An inventory is the result of a walk through a source that is in use.
type inventory struct {
	files  []fileAtRest
	dirs   map[string]*directory // by path, without the top
	closed []string              // restic's arguments to leave out app.ArchiveDir, and what containers can't read
	busy   []string              // the same for some large files that are changing

	total     int64 // bytes on the disk
	missing   int64 // bytes of files at rest that aren't stored
	recent    int64 // bytes of files that have just changed
	settlesAt time.Time
}

// A fileAtRest can't change without getting another version.
type fileAtRest struct {
	path    pathHash
	version mirror.Version
	dir     *directory // nil at the top
	bytes   int64
}

func (s *source) hides(info fs.FileInfo) bool { return s.ID == "" && isClosedIn(info, s.Directory) }

func (s *source) scan(ctx context.Context) (*inventory, error) {
	top, err := s.live.File()
	if err != nil {
		return nil, err
	}
	defer top.Close()

	mount := mountID(top)
	found := &inventory{dirs: map[string]*directory{}, closed: s.excludes()}
	weight := 0 // bounds the memory as a mirror does
	return found, s.live.Walk(func(e safefs.Entry) error {
		weight++
		switch {
		case weight > mirror.MaxFiles:
			return mirror.ErrTooManyFiles
		case s.leavesOut(e.Path):
			return skip(e)
		case s.hides(e):
			found.closed = append(found.closed[:min(len(found.closed), maxExcludes)], exclude(e.Path))
			return skip(e)
		case e.IsDir():
			weight += len(e.Path) / 100
			found.dirs[e.Path] = newDirectory(e, found.dirs[path.Dir(e.Path)])
		case e.Mode().IsRegular() && canReuse(e.Path, e):
			found.add(e, s.isStored(e.Path, e), mount)
		}
		return context.Cause(ctx)
	})
}

// skip returns the result with which a walk leaves out an entry.
func skip(e safefs.Entry) error {
	if e.IsDir() {
		return fs.SkipDir
	}
	return nil
}

func (v *inventory) add(e safefs.Entry, stored bool, mount uint64) {
	f := fileAtRest{hashPath(e.Path), mirror.VersionOf(e.Path, e), v.dirs[path.Dir(e.Path)], du.Share(e)}
	v.total += f.bytes

	switch settlesAt := mirror.SettlesAt(e); {
	case stored:
		v.files = append(v.files, f)
	case time.Now().Before(settlesAt):
		v.recent += f.bytes
		if settlesAt.After(v.settlesAt) {
			v.settlesAt = settlesAt
		}
		if f.bytes >= largeFile && len(v.busy) < maxExcludes {
			v.busy = append(v.busy, exclude(e.Path))
		}
	case f.dir.is(e.Dir) && watch(e, mount):
		v.files = append(v.files, f)
		v.missing += f.bytes
		for d := f.dir; d != nil; d = d.parent {
			d.missing += f.bytes
		}
	}
}

// watch is mirror.Watch, but refuses the files of other mounts, which restic doesn't see.
func watch(e safefs.Entry, mount uint64) bool {
	f, err := e.Dir.Open(e.Name())
	if err != nil {
		return false
	}
	defer f.Close()
	return mount != 0 && mountID(f) == mount && mirror.Watch(f, e)
}

// mountID returns 0 if the kernel doesn't tell.
func mountID(f *os.File) uint64 {
	var st unix.Statx_t
	_ = unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &st)
	return st.Mnt_id
}

// uploadAtRest runs restic on a source that is in use, and makes the draft the source's base. A file that changes
// meanwhile does no harm, because it never has the recorded version again. The result is the bytes of the files that
// restic took for unchanged, although they may not be.
func (c *capture) uploadAtRest(ctx context.Context, s *source, found *inventory, parent string) (overlooked int64, err error) {
	top, err := s.live.File()
	if err != nil {
		return 0, err
	}
	defer top.Close()

	u := upload{
		job:       c.job,
		args:      append(found.closed, found.busy...),
		listFiles: true,
		inUse:     true,
		done: func(n int64) {
			_ = c.link.Report(sessions.BackupReport{Done: min(n, found.total), Total: found.total}) // restic fails, too
		},
	}

	var d draft
	detectMoves(s.live, found.dirs, func() {
		err = c.withCache(ctx, func(cache string) (err error) {
			u.box = view{cache: cache, mounts: []sandbox.Mount{{From: s.live.Path("."), Dir: top, To: dataPath}}}
			d, err = u.draft(ctx, parent, "--ignore-inode")
			return err
		})
	})
	if err != nil && (d.id == "" || !isIncomplete(err)) {
		return 0, err
	}

	next := index{d.id, map[mirror.Version]bool{}}
	for _, f := range found.files {
		switch how := d.files[f.path]; {
		case how == read && f.dir.hasStayed(), how == reused && s.base.versions[f.version]:
			next.versions[f.version] = true
		case how == reused:
			overlooked += f.bytes
		}
	}
	s.base = next
	return overlooked, nil
}

// isIncomplete reports whether restic has only left out files, such as those that were deleted while it ran.
func isIncomplete(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.ExitCode() == 3
}

// bytesToCopy returns roughly the room that the mirror of a source will take.
func (s *source) bytesToCopy(ctx context.Context) (sum int64, err error) {
	if s.only != "" {
		return 0, nil
	}
	err = s.live.Walk(func(e safefs.Entry) error {
		if s.hides(e) || s.leavesOut(e.Path) || !s.Fork.Wants(e.Path) {
			return skip(e)
		}
		if !s.isStored(e.Path, e) {
			sum += du.Share(e)
		}
		return context.Cause(ctx)
	})
	return sum, err
}
