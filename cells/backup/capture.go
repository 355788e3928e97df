package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/app/human"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
	"lattice/internal/mirror"
	"lattice/internal/safefs"
)

// A source is a volume or a mounted directory during its backup.
type source struct {
	sessions.BackupSource
	image bool        // the source can have snapshots
	live  *safefs.Dir // nil for an image
	bytes int64       // roughly what a restore takes
	base  index       // the snapshot that has the content of the placeholders

	mirror  *mirror.Mirror // nil: it isn't copied
	target  string         // the directory of a fork's volume, which gets the copy
	only    string         // the name of a mounted file in live
	skipped string         // one of the paths that the last pass has left out

	// Once it is captured:
	dir             string // doesn't change any more
	files           cells.VolumeFiles
	takenAt         time.Time               // just before an image's snapshot
	stable          map[mirror.Version]bool // for the next backup's base
	hasPlaceholders bool
}

func (s *source) String() string {
	if s.ID == "" {
		return "the directory " + s.Directory.Source
	}
	return "volume " + s.Key.String()
}

// leavesOut reports whether a path in the source is a volume's app.ArchiveDir, or is below it.
func (s *source) leavesOut(path string) bool { return isVolume(s) && !app.WithoutArchiveDir.Has(path) }

// excludes returns the arguments that make restic agree with leavesOut.
func (s *source) excludes() []string {
	if !isVolume(s) {
		return nil
	}
	return []string{exclude(app.ArchiveDir)}
}

// A capture brings the sources of a backup to one moment.
type capture struct {
	*job
	sources []*source
	inPlace bool     // plain volumes can't be copied, and the user lets their users stay stopped for the upload
	cleanup []func() // to be called at the end

	forFork    bool
	toCopy     int64     // bytes
	reportedAt time.Time // of a fork's progress
}

func (c *capture) close() {
	for _, f := range c.cleanup {
		f()
	}
}

// BackUp serves an sessions.KindBackUp. No instance is paused while restic runs.
func (w *Worker) BackUp(ctx context.Context, session sessions.Conn, o sessions.BackupOrder) error {
	return w.run(ctx, session, o, func(ctx context.Context, j *job) error {
		c := &capture{job: j}
		defer c.close()

		preloadErr := c.preloadAll(ctx)
		copied, err := w.cfg.Agent.UseVolumes(ctx, w.plainVolumes(o)) // after a conversion, the apps would write somewhere else
		if err != nil {
			return err
		}
		defer copied()

		if err := c.prepare(ctx); isTooLarge(err) {
			return errors.Join(preloadErr, err)
		} else if err != nil {
			return err
		}
		if err := c.awaitOthers(ctx); err != nil {
			return err
		}

		if o.Stop {
			err = w.cfg.Agent.WhileUnused(ctx, c.names(isVolume), func() error { return c.whileStopped(ctx) })
		} else {
			err = c.whilePaused(ctx, func(*source) bool { return true })
		}

		copied()
		if err != nil {
			return err
		}
		if err := errors.Join(c.link.Report(sessions.BackupReport{Captured: true}), c.warn()); err != nil || c.inPlace {
			return err
		}
		return c.save(ctx)
	})
}

func (w *Worker) plainVolumes(o sessions.BackupOrder) (ids []string) {
	for _, s := range o.Sources {
		if _, image := w.cfg.Volumes.Image(s.ID); s.ID != "" && !image {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

func isVolume(s *source) bool { return s.ID != "" }
func isImage(s *source) bool  { return s.image }
func isPlain(s *source) bool  { return s.ID != "" && !s.image }

// names returns how the agent knows some of the sources.
func (c *capture) names(of func(*source) bool) (names []string) {
	for _, s := range c.sources {
		if of(s) {
			names = append(names, cmp.Or(s.ID, s.Directory.Data("", 0).String()))
		}
	}
	return names
}

// prepare does all that can be done while the instances run.
func (c *capture) prepare(ctx context.Context) error {
	for _, s := range c.sources {
		var err error
		if c.forFork {
			err = c.openForFork(ctx, s)
		} else {
			err = c.open(s)
		}
		if err != nil {
			return fmt.Errorf("open %s: %w", s, err)
		}
		if !s.image {
			c.cleanup = append(c.cleanup, func() { s.live.Close() })
		}
	}

	err := c.copyAll(ctx)
	if isTooLarge(err) && c.order.Stop && c.order.MaxPause > 0 && slices.ContainsFunc(c.sources, isPlain) {
		c.inPlace = true
		for i, s := range c.sources {
			s.mirror = nil
			if err := c.dir.RemoveAll(strconv.Itoa(i)); err != nil {
				return err
			}
		}
		err = c.copyAll(ctx)
	}
	if err != nil {
		return c.explain(err)
	}
	if err := c.runHooks(ctx); err != nil {
		return c.explain(err)
	}

	for _, id := range c.names(isImage) {
		_, _ = c.cfg.Volumes.Unchanged(id) // leaves less for the snapshot to write, which reports any problem
	}
	return nil
}

// runHooks runs the pre_snapshot hooks, and copies what they have written, so that neither adds to the pause.
func (c *capture) runHooks(ctx context.Context) error {
	needed, warnings := c.cfg.Agent.RunSnapshotHooks(ctx, c.names(isWritten))
	if !needed {
		return nil
	}

	for _, text := range warnings {
		if err := c.link.Report(sessions.BackupReport{Warning: text}); err != nil {
			return err
		}
	}
	return c.catchUp(ctx)
}

// isTooLarge reports whether err means that a copy doesn't fit on the disk or into memory.
func isTooLarge(err error) bool {
	return errors.Is(err, diskspace.ErrFull) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, mirror.ErrTooManyFiles)
}

// copyAll copies the sources that need a copy, without pausing their users.
func (c *capture) copyAll(ctx context.Context) error {
	if err := c.checkRoom(ctx); err != nil {
		return err
	}

	for i, s := range c.sources {
		if c.needsCopy(s) {
			if err := c.beginCopy(ctx, s, strconv.Itoa(i)); err != nil {
				return fmt.Errorf("copy %s: %w", s, err)
			}
		}
	}

	if len(c.sources) == 1 {
		return nil
	}
	return c.catchUp(ctx) // the first sources have changed while the others were copied
}

func (c *capture) catchUp(ctx context.Context) error {
	for _, s := range c.sources {
		if s.mirror != nil {
			if err := s.mirror.CatchUp(ctx); err != nil {
				return fmt.Errorf("copy %s: %w", s, err)
			}
		}
	}
	return nil
}

// awaitOthers keeps the copies up to date until all cells are ready. Their uploads can take hours.
func (c *capture) awaitOthers(ctx context.Context) error {
	waiting, stop := context.WithCancel(ctx)
	var copying sync.WaitGroup
	defer copying.Wait()
	defer stop()

	copying.Go(func() {
		for c.order.Together && backoff.Sleep(waiting, 15*time.Second) {
			_ = c.catchUp(waiting) // an error that lasts is reported by the last pass
		}
	})
	return c.link.Await(ctx)
}

func (c *capture) needsCopy(s *source) bool { return !s.image && !(c.inPlace && isPlain(s)) }

// open sets s.live, which the caller must close, unless the source is an image.
func (c *capture) open(s *source) (err error) {
	if s.ID == "" {
		err = c.openGranted(s)
	} else if _, s.image = c.cfg.Volumes.Image(s.ID); s.image {
		return nil
	} else if s.dir, err = c.cfg.Volumes.Dir(s.ID); err == nil {
		s.live, err = safefs.Open(s.dir)
	}
	return err
}

// checkRoom returns a diskspace.ErrFull before anything is copied, unless reflinks may make the copies free.
func (c *capture) checkRoom(ctx context.Context) error {
	var need int64
	for _, s := range c.sources {
		if c.needsCopy(s) {
			bytes, err := s.bytesToCopy(ctx)
			if err != nil {
				return fmt.Errorf("read %s: %w", s, err)
			}
			need += bytes
		}
	}
	c.toCopy = need
	if need == 0 || c.hasReflinks() {
		return nil
	}
	if err := c.cfg.Disk.Need(ctx, c.cfg.Dir, need); err != nil {
		return fmt.Errorf("make a %s of %s: %w", map[bool]string{true: "copy", false: "temporary copy"}[c.forFork], human.Size(need), err)
	}
	return nil
}

func (c *capture) hasReflinks() bool {
	_ = c.dir.Remove("probe")
	f, err := c.dir.Create("probe")
	if err != nil {
		return false
	}
	defer f.Close()

	empty, err := c.dir.Open("probe")
	if err != nil {
		return false
	}
	defer empty.Close()
	return unix.IoctlFileClone(int(f.Fd()), int(empty.Fd())) == nil
}

func (c *capture) beginCopy(ctx context.Context, s *source, name string) error {
	if err := c.dir.Mkdir(name, 0o755); err != nil {
		return err
	}

	to, err := safefs.Open(cmp.Or(s.target, c.dir.Path(name)))
	if err != nil {
		return err
	}

	c.cleanup = append(c.cleanup, func() { to.Close() })
	s.dir = to.Path(".")
	s.mirror = mirror.New(s.live, to)
	s.mirror.Only = s.only
	if c.forFork {
		s.mirror.Progress = func(bytes int64) { c.reportCopied(s, bytes) }
	} else {
		s.mirror.Stored = s.isStored
		s.stable = map[mirror.Version]bool{}
		s.mirror.Stable = func(v mirror.Version) { s.stable[v] = true }
	}
	s.mirror.Room = func(ctx context.Context, bytes int64) error { return c.cfg.Disk.Need(ctx, c.cfg.Dir, bytes) }

	if isVolume(s) {
		s.mirror.Skip = func(path string, _ fs.FileInfo) bool { return s.leavesOut(path) }
	} else {
		s.mirror.Skip = func(path string, info fs.FileInfo) bool {
			if s.only == "" && !s.Fork.Wants(path) {
				return true
			}

			closed := s.hides(info)
			if closed {
				s.skipped = path
			}
			return closed
		}
	}
	return s.mirror.CatchUp(ctx)
}

// whileStopped captures the sources when no container uses the volumes. Only the users of directories are still running.
func (c *capture) whileStopped(ctx context.Context) error {
	if err := c.whilePaused(ctx, func(s *source) bool { return !isVolume(s) }); err != nil {
		return err
	}
	err := c.explain(c.finish(ctx, isVolume))
	if err != nil || !c.inPlace {
		return err
	}

	ctx, cancel := context.WithTimeoutCause(ctx, c.maxPause(), cells.ErrPauseTooLong)
	defer cancel()

	if err = c.save(ctx); errors.Is(err, cells.ErrPauseTooLong) {
		return c.explain(err)
	}
	return err
}

// whilePaused captures some of the sources.
func (c *capture) whilePaused(ctx context.Context, which func(*source) bool) error {
	written := slices.DeleteFunc(slices.Clone(c.sources), isStatic)
	if len(written) == 1 && written[0].image && !c.order.Together { // a snapshot is one moment by itself
		return c.finish(ctx, which)
	}

	why := "a backup"
	if c.forFork {
		why = "a fork"
	}
	return c.explain(c.cfg.Agent.WhilePaused(ctx, c.names(which), why, c.maxPause(), func(ctx context.Context) error {
		if c.order.Together {
			if err := c.link.Await(ctx); err != nil {
				return err
			}
		}
		return c.finish(ctx, which)
	}))
}

func (c *capture) maxPause() time.Duration {
	return cmp.Or(time.Duration(c.order.MaxPause), app.DefaultMaxPause)
}

// finish captures some of the sources, which don't change meanwhile.
func (c *capture) finish(ctx context.Context, which func(*source) bool) error {
	snapshot := app.Snapshot{Kind: app.SnapshotTransient}
	if c.forFork {
		snapshot = app.Snapshot{Kind: app.SnapshotFork, Name: c.order.Snapshot}
	}

	began := time.Now()
	if ids := c.names(func(s *source) bool { return s.image && which(s) }); len(ids) > 0 {
		taken, release, err := c.cfg.Volumes.Snapshot(ids, snapshot)
		if err != nil {
			return fmt.Errorf("take a snapshot: %w", err)
		}
		snapshot = taken
		c.cleanup = append(c.cleanup, release)
	}

	for _, s := range c.sources {
		var err error
		switch {
		case !which(s):
		case s.image:
			s.takenAt = began
			err = c.pin(s, snapshot.Name)
		default:
			err = c.finishCopy(ctx, s)
		}
		if err != nil {
			return fmt.Errorf("copy %s: %w", s, err)
		}
	}

	return nil
}

func (c *capture) pin(s *source, snapshot string) error {
	dir, release, err := c.cfg.Volumes.Pin(s.ID, snapshot)
	if err != nil {
		return err
	}
	s.dir = dir
	c.cleanup = append(c.cleanup, release)
	s.files, err = cells.ReadVolumeFiles(dir)
	return err
}

func (c *capture) finishCopy(ctx context.Context, s *source) error {
	s.skipped = ""
	if s.mirror != nil {
		if err := s.mirror.Finish(ctx); err != nil || s.ID == "" {
			return err
		}
	}

	// What we have open is no longer the volume if that has been converted or deleted.
	dir, err := c.cfg.Volumes.Dir(s.ID)
	if err != nil {
		return err
	}
	if s.mirror == nil {
		s.dir = dir
	}
	if s.files, err = cells.ReadVolumeFiles(dir); err != nil {
		return err
	}

	return safefs.In(dir, func(now *safefs.Dir) error {
		a, err1 := now.Lstat(".")
		b, err2 := s.live.Lstat(".")
		if err := errors.Join(err1, err2); err != nil || os.SameFile(a, b) {
			return err
		}
		return errors.New("it was converted during the backup: try again")
	})
}

// resticRoom is the least free space, in bytes, with which restic can upload: it assembles a few packs of 16 MiB in temporary files.
const resticRoom = 48 << 20

// explain adds the remedy to an error for too little time or room.
func (c *capture) explain(err error) error {
	if c.forFork {
		return c.explainForFork(err)
	}

	var snapshots string
	if i := slices.IndexFunc(c.sources, isPlain); i >= 0 {
		snapshots = fmt.Sprintf(". With snapshots, it needs neither a pause nor a copy: 'ltc volume set %s --snapshots on'", c.sources[i].Key)
	}

	switch {
	case errors.Is(err, cells.ErrPauseTooLong):
		return fmt.Errorf("the backup was aborted, because it would have paused instances for more than %v: allow more time with --max-pause%s",
			c.maxPause(), snapshots)
	case !isTooLarge(err):
		return err
	}

	remedy := "free up space on the cell"
	if errors.Is(err, mirror.ErrTooManyFiles) { // then it can't be converted either
		remedy, snapshots = "delete some", ""
	}
	space := diskspace.Measure(c.cfg.Dir)
	if slices.ContainsFunc(c.sources, isPlain) && !c.inPlace && space.FreeForRoot >= resticRoom {
		remedy += ", or use --stop --max-pause 1h, which needs no copy, but keeps the instances stopped until all is uploaded" + snapshots
	}
	return fmt.Errorf("%w; %s", err, remedy)
}
