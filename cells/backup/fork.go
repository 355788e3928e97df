package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/internal/safefs"
)

const forkProgressInterval = 2 * time.Second

// Fork serves a sessions.KindFork. It needs no restic.
func (w *Worker) Fork(ctx context.Context, session sessions.Conn, o sessions.BackupOrder) error {
	return w.runJob(ctx, session, o, func(ctx context.Context, j *job) error {
		c := &capture{job: j, forFork: true, reportedAt: time.Now()}
		defer c.close()

		copied, err := w.cfg.Agent.UseVolumes(ctx, w.plainVolumes(o))
		if err != nil {
			return err
		}
		for _, order := range o.Sources {
			s := &source{BackupSource: order}
			_, s.image = w.cfg.Volumes.Image(s.ID)
			c.sources = append(c.sources, s)
		}

		err = c.intoVolumes(ctx, slices.DeleteFunc(slices.Clone(c.sources), isImage))
		copied()
		w.cfg.Agent.VolumesChanged()
		if err != nil {
			return err
		}
		return c.link.Await(ctx)
	})
}

// intoVolumes begins a volume for each of the remaining sources, captures all sources, and completes the volumes.
func (c *capture) intoVolumes(ctx context.Context, remaining []*source) error {
	if len(remaining) == 0 {
		return c.captureForFork(ctx)
	}

	s := remaining[0]
	return c.cfg.Volumes.Create(ctx, s.Fork.To.ID, s.Fork.To.Key, s.Fork.To.AsImage, func(dir string) error {
		s.target = dir
		switch err := c.intoVolumes(ctx, remaining[1:]); {
		case err != nil:
			return err
		case !isVolume(s):
			return adaptToFork(ctx, dir, s.BackupSource, s.only)
		}

		if err := cells.RemoveArchiveDir(dir); err != nil || s.files.Digest == "" { // the mirror copies a link of that name
			return err
		}
		return cells.WriteVolumeFiles(dir, s.files)
	})
}

func isStatic(s *source) bool  { return s.Fork.Static }
func isWritten(s *source) bool { return !s.Fork.Static }

func (c *capture) captureForFork(ctx context.Context) error {
	if err := c.prepare(ctx); err != nil {
		return err
	}
	if err := c.awaitOthers(ctx); err != nil {
		return err
	}
	if err := c.whilePaused(ctx, isWritten); err != nil {
		return err
	}
	if err := c.finish(ctx, isStatic); err != nil {
		return c.explain(err)
	}

	report := sessions.BackupReport{Captured: true}
	for _, s := range c.sources {
		if s.image {
			report.Images = append(report.Images, s.Fork.To.ID)
		} else if s.only != "" {
			report.Files = append(report.Files, s.Fork.To.ID)
		}
	}
	return errors.Join(c.warn(), c.link.Report(report))
}

// openForFork is open for the sources of a fork.
func (c *capture) openForFork(ctx context.Context, s *source) error {
	switch {
	case isVolume(s), s.Directory.IsGranted():
		err := c.open(s)
		if err == nil && s.image != (s.target == "") {
			err = errors.New("it was converted in the meantime: try again")
			if s.live != nil {
				s.live.Close()
			}
		}
		return err
	case s.Directory.IsHostPath():
		return c.openHostPath(s)
	}
	return c.openNFS(ctx, s)
}

func (c *capture) openHostPath(s *source) error {
	handle, err := c.cfg.OpenHostPath(s.Directory.Source)
	if err != nil {
		return err
	}
	defer handle.Close()
	return s.openMounted(handle, s.Directory.Source)
}

func (c *capture) openNFS(ctx context.Context, s *source) error {
	holder := "fork " + s.Fork.To.ID // never a placement ID
	dir, err := c.cfg.NFS.Mount(ctx, s.Directory, holder)
	if err != nil {
		return err
	}
	c.cleanup = append(c.cleanup, func() {
		if err := c.cfg.NFS.Release(holder); err != nil {
			c.cfg.Log.Warn("can't unmount a volume that a fork has copied", "err", err)
		}
	})

	return safefs.In(dir, func(export *safefs.Dir) error {
		top, err := export.File()
		if err != nil {
			return err
		}
		defer top.Close()

		handle, err := safefs.Handle(top, cmp.Or(s.Directory.Subpath, "."), safefs.Beneath)
		if err != nil {
			return err
		}
		defer handle.Close()
		return s.openMounted(handle, filepath.Join(dir, s.Directory.Subpath))
	})
}

// openMounted sets s.live from the handle that a container would get. path isn't trusted, and only helps to find a file's directory.
func (s *source) openMounted(handle *os.File, path string) error {
	info, err := handle.Stat()
	switch {
	case err != nil:
		return err
	case s.hides(info):
		return errors.New("its containers may not read it: change its owner or its mode")
	case info.IsDir():
		s.live, err = safefs.OpenHandle(handle)
		return err
	case !info.Mode().IsRegular():
		return errors.New("it's neither a directory nor a regular file: leave it out with 'ltc fork settings PROJECT --skip PATH'")
	}

	anyLink := func(string, fs.FileInfo) error { return nil }
	resolved, err := safefs.Follow(path, anyLink)
	if err != nil {
		return err
	}
	defer resolved.Close()

	dir, err := safefs.Follow(filepath.Dir(resolved.Name()), anyLink)
	if err != nil {
		return err
	}
	defer dir.Close()

	s.only = filepath.Base(resolved.Name())
	return s.openAround(dir, info)
}

// reportCopied tells the brain now and then how much of the sources has been read. Later passes read less, and don't count.
func (c *capture) reportCopied(s *source, bytes int64) {
	s.bytes = max(s.bytes, bytes)
	if time.Since(c.reportedAt) < forkProgressInterval {
		return
	}

	c.reportedAt = time.Now()
	report := sessions.BackupReport{Total: c.toCopy}
	for _, other := range c.sources {
		report.Done += other.bytes
	}
	_ = c.link.Report(report) // a broken link also ends the copy
}

// explainForFork adds the remedy to an error for too little time or room.
func (c *capture) explainForFork(err error) error {
	remedy := fmt.Sprintf("leave data out with 'ltc fork settings %s --skip NAME'", c.order.Project)
	if i := slices.IndexFunc(c.sources, isPlain); i >= 0 {
		remedy = fmt.Sprintf("make the copy unnecessary with 'ltc volume set %s --snapshots on'", c.sources[i].Key)
	}

	switch {
	case errors.Is(err, cells.ErrPauseTooLong):
		return fmt.Errorf("it would have paused %s for more than %v: try again when less is written, or %s",
			c.order.Project, app.DefaultMaxPause, remedy)
	case isTooLarge(err):
		return fmt.Errorf("%w; free up space on the cell, or %s", err, remedy)
	}
	return err
}
