package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"lattice/internal/backoff"
	"lattice/internal/mirror"
	"lattice/internal/safefs"
)

// errNotReused means that restic has read the zeros of a placeholder, or may have.
var errNotReused = errors.New("restic didn't find its content in the previous backup, so nothing was saved: " +
	"back up again, which will read all files")

// saveMirror returns a draft of a plain source's copy, and its index.
//
// A placeholder has the size and mtime that the file has in the base, so restic takes the content from there. restic's
// judgement isn't trusted: it must have reused every placeholder, and have read every other file.
func (u upload) saveMirror(ctx context.Context, s *source) (draft, index, error) {
	u.listFiles = true
	parent := s.base.snapshot
	if !s.hasPlaceholders {
		parent = ""
	}

	d, err := u.draft(ctx, parent, "--ignore-inode")
	if err == nil && s.hasPlaceholders {
		d, err = u.correct(ctx, s, d)
	} else if isIncomplete(err) { // restic doesn't say why
		err = cmp.Or(s.eachUnread(ctx, d, func(safefs.Entry) error { return nil }), err)
	}
	if err != nil || len(d.files) == 0 { // with a restic whose output we don't understand, everything is copied
		return d, index{}, err
	}
	return d, index{d.id, s.stable}, nil
}

// correct makes restic read the copies that it has taken for unchanged, as after a write through mmap.
func (u upload) correct(ctx context.Context, s *source, first draft) (draft, error) {
	overlooked := map[pathHash]bool{}
	err := s.eachUnread(ctx, first, func(e safefs.Entry) error {
		overlooked[hashPath(e.Path)] = true
		return advanceCtime(ctx, e)
	})
	if err != nil || len(overlooked) == 0 {
		return first, err
	}

	second, err := u.draft(ctx, first.id) // this time, restic compares the ctimes of the copies
	if err != nil {
		return second, err
	}
	return second, s.eachUnread(ctx, second, func(e safefs.Entry) error {
		if overlooked[hashPath(e.Path)] {
			return fmt.Errorf("restic didn't read %.200q although it has changed, so nothing was saved: try again", e.Path)
		}
		return nil
	})
}

// eachUnread visits the copied files that restic hasn't read for a draft. It returns an errNotReused for a placeholder that
// wasn't reused.
func (s *source) eachUnread(ctx context.Context, d draft, visit func(safefs.Entry) error) error {
	return s.eachFile(ctx, func(e safefs.Entry) error {
		_, placeholder := s.mirror.Placeholder(e)
		switch how := d.files[hashPath(e.Path)]; {
		case placeholder && how != reused:
			return fmt.Errorf("%.200q hasn't changed, but %w", e.Path, errNotReused)
		case e.Size() == 0 && !isAmbiguous(e.Path):
		case !placeholder && how != read:
			return visit(e)
		}
		return nil
	})
}

// eachFile visits the regular files that the backup of a captured source has.
func (s *source) eachFile(ctx context.Context, visit func(safefs.Entry) error) error {
	return safefs.In(s.dir, func(d *safefs.Dir) error {
		return d.Walk(func(e safefs.Entry) error {
			if s.leavesOut(e.Path) {
				return skip(e)
			}
			if ctx.Err() != nil || !e.Mode().IsRegular() {
				return context.Cause(ctx)
			}
			return visit(e)
		})
	})
}

// advanceCtime alters a file's ctime, and nothing else. That may take until the file system's clock ticks.
func advanceCtime(ctx context.Context, e safefs.Entry) error {
	for {
		if err := e.Dir.Chmod(e.Name(), e.Mode()); err != nil {
			return err
		}
		if now, err := e.Dir.Lstat(e.Name()); err != nil || mirror.VersionOf("", now) != mirror.VersionOf("", e) {
			return err
		}
		if !backoff.Sleep(ctx, time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// saveSnapshot returns a draft of an image's snapshot, and its index.
//
// restic's comparison of ctimes is right, except for files that were written while the previous snapshot was being
// taken: btrfs can give a snapshot the ctime of a write without its data. Those files are read again.
func (u upload) saveSnapshot(ctx context.Context, s *source) (draft, index, error) {
	previous := u.loadIndex(s)
	inDoubt := map[mirror.Version]bool{}
	var again []string
	err := s.eachFile(ctx, func(e safefs.Entry) error {
		version := mirror.VersionOf(e.Path, e)
		if mirror.SettlesAt(e).After(s.takenAt) && len(inDoubt) < mirror.MaxFiles {
			inDoubt[version] = true
		}
		if previous.versions[version] && len(again) <= maxExcludes {
			again = append(again, exclude(e.Path))
		}
		return nil
	})
	if err != nil {
		return draft{}, index{}, err
	}

	d := draft{id: previous.snapshot}
	if len(again) > maxExcludes || len(previous.versions) == mirror.MaxFiles {
		d.id = ""
	} else if len(again) > 0 {
		if d, err = u.draft(ctx, d.id, again...); err != nil { // a parent that lacks them
			return draft{}, index{}, err
		}
	}

	d, err = u.draft(ctx, d.id)
	return d, index{d.id, inDoubt}, err
}

// saveStopped returns a draft of a plain volume that nothing uses, which needs no index. Only a parent that was made in the
// same way has the volume's inodes and ctimes, and no file was mapped at that time.
func (u upload) saveStopped(ctx context.Context, s *source) (draft, index, error) {
	top, err := s.live.File()
	if err != nil {
		return draft{}, index{}, err
	}
	defer top.Close()

	parent := s.Parent
	if !mirror.TracksWrites(top) {
		parent = ""
	}
	d, err := u.draft(ctx, parent)
	return d, index{}, err
}
