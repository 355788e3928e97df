package grants

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/internal/safefs"
)

// restoredAttribute is an extended attribute with the snapshot that a path was restored from. It lets an interrupted
// restore of a cluster go on.
const restoredAttribute = "trusted.lattice.restored-from"

// An Outcome says what Restore has done with a path.
type Outcome int

// Outcomes of Restore.
const (
	Restored        Outcome = iota + 1
	RestoredEarlier         // by a call with the same snapshot
	Occupied                // other files are there, and stay; the backup is at AsidePath
)

// AsidePath returns where Restore puts a backup whose place is occupied.
func AsidePath(r app.PathRestore) string {
	return fmt.Sprintf("%s.backup-%.8s", r.Mount.Source, r.Backup.Snapshot)
}

// Restore puts a mounted file or directory back in its place, completely or not at all. It is for the machine's root, who
// vouches for the grant. fill writes the backup to an empty directory, and must not trust its path. Existing files are only deleted
// with replace, which is for those that were just restored as part of a directory around them.
func (is *Issuer) Restore(r app.PathRestore, replace bool, fill func(*safefs.Dir) error) (Outcome, error) {
	parent, err := is.makeParent(r.Mount.Grant, r.Mount.Source)
	if err != nil {
		return 0, err
	}
	defer parent.Close()

	name := path.Base(r.Mount.Source)
	outcome := Restored
	switch {
	case replace:
	case restoredFrom(parent, name) == r.Backup.Snapshot:
		return RestoredEarlier, nil
	case !vacate(parent, name):
		name = path.Base(AsidePath(r))
		outcome = Occupied
		if restoredFrom(parent, name) == r.Backup.Snapshot {
			return outcome, nil
		}
	}

	temporary := fmt.Sprintf(".lattice-restore-%.8s", r.Backup.Snapshot)
	if err := errors.Join(parent.RemoveAll(temporary), parent.Mkdir(temporary, 0o700)); err != nil {
		return 0, err
	}
	defer parent.RemoveAll(temporary)

	ready, err := stage(parent, temporary, name, r, fill)
	if err != nil {
		return 0, err
	}
	defer ready.Close()

	if replace {
		if err := parent.RemoveAll(name); err != nil {
			return 0, err
		}
	}
	return outcome, errors.Join(ready.Move(name, parent), safefs.SyncFS(parent.Path(".")))
}

// stage returns a directory below temporary that has the durable content of a backup under a name.
func stage(parent *safefs.Dir, temporary, name string, r app.PathRestore, fill func(*safefs.Dir) error) (*safefs.Dir, error) {
	work, err := parent.OpenDir(temporary)
	if err != nil {
		return nil, err
	}
	defer work.Close()

	if !isPrivateAndEmpty(work) { // the parent's owner can put another directory in its place
		return nil, fmt.Errorf("%s was replaced, or users other than root can enter it", work.Path("."))
	}
	if err := errors.Join(work.Mkdir("data", 0o755), work.Mkdir("ready", 0o700)); err != nil {
		return nil, err
	}

	data, err := work.OpenDir("data")
	if err != nil {
		return nil, err
	}
	if err := errors.Join(fill(data), data.Close()); err != nil {
		return nil, err
	}

	content := "data"
	if r.Mount.Grant.File {
		content = path.Join(content, path.Base(r.Mount.Source))
	}
	if info, err := work.Lstat(content); err != nil || info.Mode().IsRegular() != r.Mount.Grant.File {
		return nil, errors.Join(errors.New("the backup has another kind of file"), err)
	}
	if f, err := openEntry(work, content); err == nil {
		_ = unix.Fsetxattr(int(f.Fd()), restoredAttribute, []byte(r.Backup.Snapshot), 0) // without it, the path counts as occupied
		f.Close()
	}

	err = errors.Join(work.Walk(dropPrivileges), work.Rename(content, path.Join("ready", name)), safefs.SyncFS(work.Path(".")))
	if err != nil {
		return nil, err
	}
	return work.OpenDir("ready")
}

func isPrivateAndEmpty(d *safefs.Dir) bool {
	empty, _ := d.IsEmpty()
	info, err := d.Stat(".")
	return empty && err == nil && info.Mode().Perm() == 0o700 && info.Sys().(*syscall.Stat_t).Uid == 0
}

// dropPrivileges keeps a backup, which a cell has written, from bringing devices and privileged programs to this machine.
func dropPrivileges(e safefs.Entry) error {
	switch {
	case e.Mode()&fs.ModeDevice != 0:
		return e.Dir.Remove(e.Name())
	case e.Mode().IsRegular():
		return e.Dir.Lchown(e.Name(), -1, -1) // clears set-uid, set-gid and capabilities
	}
	return nil
}

// vacate removes an empty directory, and reports whether nothing has the name now.
func vacate(parent *safefs.Dir, name string) bool {
	info, err := parent.Lstat(name)
	return errors.Is(err, fs.ErrNotExist) || (err == nil && info.IsDir() && parent.Remove(name) == nil)
}

// openEntry opens a directory or a regular file.
func openEntry(parent *safefs.Dir, name string) (*os.File, error) {
	dir, err := parent.OpenDir(name)
	if err != nil {
		return parent.Open(name)
	}
	defer dir.Close()
	return dir.File()
}

func restoredFrom(parent *safefs.Dir, name string) (snapshot string) {
	f, err := openEntry(parent, name)
	if err != nil {
		return ""
	}
	defer f.Close()

	value := make([]byte, 64)
	n, _ := unix.Fgetxattr(int(f.Fd()), restoredAttribute, value)
	return string(value[:max(n, 0)])
}

// makeParent opens the directory that contains a path of a project, and creates what is missing. It follows no links.
func (is *Issuer) makeParent(g app.Grant, source string) (*safefs.Dir, error) {
	if !path.IsAbs(source) || path.Clean(source) != source {
		return nil, fmt.Errorf("%.200q is not a clean, absolute path", source)
	}
	if err := is.places().check(g.Dir, source, g.UID); err != nil {
		return nil, err
	}

	at, err := safefs.Follow("/", refuseLink)
	if err != nil {
		return nil, err
	}
	defer func() { at.Close() }()

	reached := "/"
	for _, name := range elements("/", path.Dir(source)) {
		reached = path.Join(reached, name)
		next, err := safefs.Handle(at, name, safefs.NoLinks)
		if errors.Is(err, fs.ErrNotExist) {
			var owner app.Grant // root
			if app.IsWithin(reached, g.Dir) || strings.HasPrefix(reached, "/home/") {
				owner = g
			}
			next, err = createDir(at, name, owner)
		}
		if err != nil {
			return nil, err
		}

		at.Close()
		at = next
	}

	parent, err := safefs.Follow(reached, refuseLink) // unlike at, it has an absolute name, for measuring and syncing the disk
	if err != nil {
		return nil, err
	}
	defer parent.Close()
	return safefs.OpenHandle(parent)
}

func refuseLink(link string, _ fs.FileInfo) error { return fmt.Errorf("%s is a symbolic link", link) }

// RestoreFile writes a file of the project with the grant g, unless it exists. Only the grant's user can read it.
func (is *Issuer) RestoreFile(g app.Grant, file app.SourceFile) error {
	parent, err := is.makeParent(g, file.Path)
	if err != nil {
		return err
	}
	defer parent.Close()

	f, err := parent.Create(path.Base(file.Path))
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}

	_, err = f.WriteString(file.Content)
	if err = errors.Join(err, f.Chown(int(g.UID), int(g.GID)), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, parent.Remove(path.Base(file.Path)))
	}
	return nil
}

// Renew signs the grant of a path that Restore has put back. It returns the mount, and for a writable one also the
// read-only mount.
func (is *Issuer) Renew(p app.MountedPath) (all []app.Volume, err error) {
	dir, err := safefs.Follow(p.Mount.Grant.Dir, refuseLink)
	if err != nil {
		return nil, err
	}
	defer dir.Close()

	for _, readOnly := range slices.Compact([]bool{p.Mount.ReadOnly, true}) {
		v := p.Mount
		v.ReadOnly = readOnly
		if v.Grant.Proof, err = is.proof(p.Project, v, dir); err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	return all, nil
}
