package backup

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"lattice/internal/mirror"
	"lattice/internal/safefs"
)

// maxWatches is how many directories of a source get one of the machine's inotify watches.
const maxWatches = 1000

// A directory is part of the path by which restic opens a file. If it is swapped for another one and back, restic may read
// the wrong file, and the right file's version doesn't show it.
type directory struct {
	path    string
	parent  *directory // nil below the top
	inode   uint64
	version mirror.Version // zero if it had just changed
	missing int64          // bytes below it that restic has to read
	stayed  bool           // set by detectMoves
}

func inodeOf(info fs.FileInfo) uint64 { return info.Sys().(*syscall.Stat_t).Ino }

func newDirectory(e safefs.Entry, parent *directory) *directory {
	d := &directory{path: e.Path, parent: parent, inode: inodeOf(e)}
	if time.Now().After(mirror.SettlesAt(e)) {
		d.version = mirror.VersionOf(e.Path, e)
	}
	return d
}

// hasStayed reports whether neither d nor a directory above it has moved.
func (d *directory) hasStayed() bool { return d == nil || (d.stayed && d.parent.hasStayed()) }

// detectMoves finds the directories that were certainly in their places for as long as during ran. An unchanged ctime
// proves that. But a new file alters the ctime too, so the directories with the most data are also watched.
func detectMoves(top *safefs.Dir, dirs map[string]*directory, during func()) {
	watched := map[int]*directory{}
	inotify, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err == nil {
		defer unix.Close(inotify)
		largest := slices.SortedFunc(maps.Values(dirs), func(a, b *directory) int { return cmp.Compare(b.missing, a.missing) })
		for _, d := range largest[:min(len(largest), maxWatches)] {
			if id, ok := d.watch(top, inotify); ok {
				watched[id] = d
			}
		}
	}

	during()

	for _, d := range dirs {
		info, err := top.Lstat(d.path)
		d.stayed = err == nil && mirror.VersionOf(d.path, info) == d.version
	}
	maps.DeleteFunc(watched, func(_ int, d *directory) bool { return !d.isInPlace(top) })
	dropMoved(inotify, watched)
	for _, d := range watched {
		d.stayed = true
	}
}

// is reports whether opening d has given the same directory that was seen before.
func (d *directory) is(opened *safefs.Dir) bool {
	info, err := opened.Lstat(".")
	return d == nil || (err == nil && inodeOf(info) == d.inode)
}

func (d *directory) isInPlace(top *safefs.Dir) bool {
	info, err := top.Lstat(d.path)
	return err == nil && inodeOf(info) == d.inode
}

func (d *directory) watch(top *safefs.Dir, inotify int) (id int, ok bool) {
	dir, err := top.OpenDir(d.path)
	if err != nil {
		return 0, false
	}
	defer dir.Close()

	f, err := dir.File()
	if err != nil {
		return 0, false
	}
	defer f.Close()

	if !d.is(dir) {
		return 0, false
	}
	id, err = unix.InotifyAddWatch(inotify, fmt.Sprint("/proc/self/fd/", f.Fd()), unix.IN_MOVE_SELF|unix.IN_ONESHOT)
	return id, err == nil && d.isInPlace(top)
}

// dropMoved deletes the watches that have had an event, and all of them if events were lost.
func dropMoved(inotify int, watched map[int]*directory) {
	for len(watched) > 0 {
		var event [unix.SizeofInotifyEvent]byte // these events have no names
		_, err := unix.Read(inotify, event[:])
		switch id := int32(binary.NativeEndian.Uint32(event[:])); {
		case errors.Is(err, unix.EAGAIN):
			return
		case err != nil || id < 0:
			clear(watched)
		default:
			delete(watched, int(id))
		}
	}
}
