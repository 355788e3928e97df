package containerd

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/safefs"
)

// followSource applies the changes in a stream of tarball.WriteContent to a volume, and returns its new record without
// a digest. Files are deleted last, so that a copy that fails deletes nothing.
func followSource(
	ctx context.Context, open func() (io.ReadCloser, error), volume *safefs.Dir, before cells.VolumeFiles, origin app.FilesOrigin,
) (cells.VolumeFiles, error) {
	after, err := mergeFiles(ctx, open, volume, before)
	if err == nil && origin.Follows(before.Digest, before.Source) {
		d := deletion{volume: volume, before: before, after: after, isRollback: origin.Rollback}
		after, err = d.run(ctx, open)
	}

	after.Source = origin.Source
	after.Conflicts = slices.Sorted(maps.Keys(after.Wanted))
	return after, err
}

// A deletion removes the files from a volume that Lattice has put there, and that the source no longer has.
type deletion struct {
	volume        *safefs.Dir
	before, after cells.VolumeFiles // after is from mergeFiles
	isRollback    bool
}

// run carries out d, and returns the volume's new record.
func (d *deletion) run(ctx context.Context, open func() (io.ReadCloser, error)) (cells.VolumeFiles, error) {
	isWhole, err := hasTopDirectory(open)
	if err != nil {
		return d.after, err
	}

	remove, keep := d.plan(ctx, isWhole)
	if err := ctx.Err(); err != nil { // files that weren't read would pass for changed ones
		return d.after, err
	}

	madeRoom := false
	for _, name := range slices.Backward(remove) { // files before their directories
		switch err := d.volume.Remove(name); {
		case errors.Is(err, syscall.ENOTEMPTY), errors.Is(err, syscall.EBUSY): // it has files of the app
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return d.after, err
		case d.changesType(name):
			delete(d.after.Files, name)
			madeRoom = true
		}
	}

	after := d.after
	if madeRoom {
		after, err = mergeFiles(ctx, open, d.volume, after)
	}
	for _, name := range keep {
		if _, inSource := after.Files[name]; !inSource {
			after.Files[name] = d.before.Files[name] // so that a rollback finds no conflict
			after.Foreign[name] = true
			after.Wanted[name] = ""
		}
	}
	return after, err
}

// plan divides the paths that the source has dropped into those to remove and the conflicts, both sorted.
//
// What has left the source may be data, such as a database that Git ignores from now on. Removing only the unchanged files
// would destroy that. So a directory that has left as a whole stays if the app has changed or added a file in it. A changed
// file also keeps what has left beside it, because a database may share its directory with a README.
//
// A rollback has to take broken files back, and the later release still has them, so only changes in the directory count.
func (d *deletion) plan(ctx context.Context, isWhole bool) (remove, keep []string) {
	populated := d.populatedDirs()
	tree := func(name string) string { // the outermost directory around name that has no files any more, or else name
		for name != "." && !populated[path.Dir(name)] {
			name = path.Dir(name)
		}
		return name
	}

	var dropped []string
	isData := map[string]bool{}     // by tree
	hasChanges := map[string]bool{} // by the directory around a tree
	for _, name := range slices.Sorted(maps.Keys(d.before.Files)) {
		if !d.isDropped(name, isWhole) || d.isBehindLink(name) {
			continue
		}
		state := stateInVolume(ctx, d.volume, name)
		if state == "" {
			continue
		}

		dropped = append(dropped, name)
		top := tree(name)
		if state != d.before.Files[name] || d.hasJournal(name) {
			isData[top] = true
			hasChanges[path.Dir(top)] = !d.isRollback
		} else if _, isKnown := isData[top]; !isKnown {
			isData[top] = !d.isRollback && d.hasFilesOfApp(top)
		}
	}

	for _, name := range dropped {
		switch top := tree(name); {
		case !isData[top] && !hasChanges[path.Dir(top)]:
			remove = append(remove, name)
		case d.before.Files[name] != folderState:
			keep = append(keep, name)
		}
	}
	return remove, keep
}

// hasJournal reports whether a file is a database of SQLite or DuckDB whose changes may be in a file beside it.
func (d *deletion) hasJournal(name string) bool {
	return slices.ContainsFunc([]string{"-wal", "-journal", ".wal"}, func(suffix string) bool {
		_, err := d.volume.Lstat(name + suffix)
		return err == nil
	})
}

// isDropped reports whether Lattice has put a path into the volume, and the source says that it's gone. Unless isWhole,
// the source only speaks for the directories that it has.
func (d *deletion) isDropped(name string, isWhole bool) bool {
	if d.before.Foreign[name] || d.before.Files[name] == "" || app.IsWithin(name, app.SingleFileDir) {
		return false
	}
	if _, inSource := d.after.Files[name]; inSource {
		return d.changesType(name)
	}

	isCovered := isWhole
	for dir := path.Dir(name); dir != "." && dir != "/" && !isCovered; dir = path.Dir(dir) {
		_, isCovered = d.after.Files[dir]
	}
	return isCovered && fs.ValidPath(name)
}

// changesType reports whether the source has replaced a file by a directory, or the reverse.
func (d *deletion) changesType(name string) bool {
	wanted, conflicts := d.after.Wanted[name]
	return conflicts && (wanted == folderState) != (d.before.Files[name] == folderState)
}

// isBehindLink reports whether the app has replaced a directory around name by a link. The file is then somewhere else.
func (d *deletion) isBehindLink(name string) bool {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if info, err := d.volume.Lstat(dir); err != nil || !info.IsDir() {
			return true
		}
	}
	return false
}

// populatedDirs returns the directories in which the source has files, not counting Git's placeholders.
func (d *deletion) populatedDirs() map[string]bool {
	dirs := map[string]bool{}
	for name, state := range d.after.Files {
		if state == folderState || slices.Contains([]string{".gitkeep", ".gitignore", ".keep"}, path.Base(name)) {
			continue
		}
		for dir := path.Dir(name); !dirs[dir]; dir = path.Dir(dir) {
			dirs[dir] = true
		}
	}
	return dirs
}

// hasFilesOfApp reports whether name is a directory to which the app may have added files. Python's bytecode doesn't count, or
// no package could ever be deleted.
func (d *deletion) hasFilesOfApp(name string) bool {
	if info, err := d.volume.Lstat(name); err == nil && !info.IsDir() {
		return false
	}
	dir, err := d.volume.OpenDir(name)
	if err != nil {
		return true
	}
	defer dir.Close()

	return dir.Walk(func(e safefs.Entry) error {
		file := path.Join(name, e.Path)
		wasCopied := d.before.Files[file] != "" && !d.before.Foreign[file]
		switch {
		case e.IsDir() && e.Name() == "__pycache__":
			return fs.SkipDir
		case !e.IsDir() && !wasCopied && d.after.Files[file] == "":
			return fs.ErrExist
		}
		return nil
	}) != nil
}

// hasTopDirectory reports whether a stream has a whole directory, as opposed to parts of it; see archive.PackParts.
func hasTopDirectory(open func() (io.ReadCloser, error)) (bool, error) {
	from, err := open()
	if err != nil {
		return false, err
	}
	defer from.Close()

	h, err := tar.NewReader(from).Next()
	if errors.Is(err, io.EOF) { // it has no parts
		return false, nil
	}
	return err == nil && !strings.Contains(path.Clean(h.Name), "/"), err
}
