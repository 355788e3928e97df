package grants

import (
	"crypto/subtle"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"syscall"

	"github.com/moby/sys/user"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/internal/keyfile"
	"lattice/internal/safefs"
)

// An Issuer issues grants and opens the granted files and directories.
type Issuer struct {
	Key *keyfile.Key // unique to this cell, and used only for grants
	Own []string     // Lattice's directories

	// CanMapOwners reports whether the file system of a handle supports ID-mapped mounts.
	CanMapOwners func(*os.File) bool
}

// issue returns a grant, or why the caller gets none.
func (is *Issuer) issue(who caller, r app.GrantRequest) (app.Grant, error) {
	for _, name := range []string{r.Dir, r.Source} {
		if !path.IsAbs(name) || path.Clean(name) != name || len(name) > app.MaxPathBytes {
			return app.Grant{}, fmt.Errorf("%.200q is not a clean, absolute path", name)
		}
	}

	machine := is.places()
	if err := machine.check(r.Dir, r.Source, who.uid); err != nil {
		return app.Grant{}, err
	}
	if who.uid != 0 && !hardLinksProtected() { // the caller could bring in any file of other users
		return app.Grant{}, errors.New("the cell's machine lets users link to each other's files (sysctl fs.protected_hardlinks is 0)")
	}

	dir, err := who.findFromRoot(r.Dir)
	if err != nil {
		return app.Grant{}, err
	}
	defer dir.Close()

	if dir.Name() != r.Dir || dir.stat.Ino != r.Inode || !dir.isDir() {
		return app.Grant{}, fmt.Errorf("%s is not the same directory for the cell as for you", r.Dir)
	}

	source, err := who.find(dir.File, r.Source)
	if err != nil {
		return app.Grant{}, err
	}
	defer source.Close()

	for _, f := range []found{dir, source} {
		switch {
		case f.owner().uid == who.uid:
		case !f.writable:
			return app.Grant{}, fmt.Errorf("user %d can't write to %s", who.uid, f.Name())
		case f.stat.Mode&unix.S_ISVTX != 0 && who.uid != 0: // such as /tmp; a container could use what others keep there
			return app.Grant{}, fmt.Errorf("%s is shared by several users", f.Name())
		}
	}

	if !source.isDir() && source.stat.Mode&unix.S_IFMT != unix.S_IFREG {
		return app.Grant{}, fmt.Errorf("%s is neither a file nor a directory", source.Name())
	}
	if !is.CanMapOwners(source.File) {
		return app.Grant{}, fmt.Errorf("the file system of %s has no ID-mapped mounts", source.Name())
	}

	o := chooseOwner(who.owner, dir.owner(), source.owner())
	g := app.Grant{Dir: r.Dir, UID: o.uid, GID: o.gid, File: !source.isDir()}
	g.Proof, err = is.proof(r.Project, app.Volume{Source: r.Source, ReadOnly: r.ReadOnly, Grant: g}, dir.File)
	return g, err
}

// proof signs a volume of a project, whose Grant.Dir is open as dir.
func (is *Issuer) proof(project string, v app.Volume, dir *os.File) (string, error) {
	var st unix.Statx_t // the device's number may differ after a reboot, and the inode's is used again
	if err := unix.Statx(int(dir.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_INO|unix.STATX_BTIME, &st); err != nil {
		return "", os.NewSyscallError("statx", err)
	}
	g := v.Grant
	text := fmt.Appendf(nil, "%q %q %d %d.%d %q %t %t %d:%d",
		project, g.Dir, st.Ino, st.Btime.Sec, st.Btime.Nsec, v.Source, v.ReadOnly, g.File, g.UID, g.GID)
	return is.Key.Digest(text, "grant"), nil
}

// Open returns a handle (O_PATH) of the source of a volume whose grant is valid for the project. A missing directory is
// created, as in Docker. The caller must close the handle.
func (is *Issuer) Open(project string, v app.Volume) (*os.File, error) {
	g := v.Grant
	invalid := fmt.Errorf("this cell hasn't granted it to the project, or %s was moved or replaced: run 'ltc compose up' there", g.Dir)
	if !path.IsAbs(g.Dir) {
		return nil, invalid
	}

	dir, err := safefs.Follow(g.Dir, func(string, fs.FileInfo) error { return invalid })
	if err != nil {
		return nil, invalid
	}
	defer dir.Close()

	if want, err := is.proof(project, v, dir); err != nil || subtle.ConstantTimeCompare([]byte(want), []byte(g.Proof)) != 1 {
		return nil, invalid
	}
	if err := is.places().check(g.Dir, v.Source, g.UID); err != nil { // it may have become a home
		return nil, err
	}

	source, err := openOrCreate(dir, v)
	if errors.Is(err, unix.ELOOP) {
		return nil, errors.New("it has been replaced by a symbolic link, or a directory on the way has: check it, and run 'ltc compose up'")
	}
	if err != nil {
		return nil, err
	}
	if info, err := source.Stat(); err != nil || info.IsDir() == g.File || (!info.IsDir() && !info.Mode().IsRegular()) {
		return nil, errors.Join(errors.New("it has been replaced by another kind of file: run 'ltc compose up'"), err, source.Close())
	}
	if !v.ReadOnly {
		// Without it, the next grant is for the file's next owner.
		_ = unix.Setxattr(procPath(source), ownerAttribute, fmt.Appendf(nil, "%d:%d", g.UID, g.GID), 0)
	}
	return source, nil
}

// openOrCreate goes down from the project's directory to the source of a volume.
func openOrCreate(dir *os.File, v app.Volume) (*os.File, error) {
	at, err := safefs.Handle(dir, ".", safefs.NoLinks)
	for _, name := range elements(v.Grant.Dir, v.Source) {
		if err != nil {
			break
		}
		parent := at
		if at, err = safefs.Handle(parent, name, safefs.NoLinks); errors.Is(err, fs.ErrNotExist) && !v.Grant.File {
			at, err = createDir(parent, name, v.Grant)
		}
		parent.Close()
	}

	return at, err
}

// createDir creates a directory for the owner of a grant, unless another container is faster, and returns its handle.
func createDir(parent *os.File, name string, g app.Grant) (*os.File, error) {
	// Created with the owner's IDs, so that there is no chown, for which something else could be put in its place.
	err := caller{owner: owner{g.UID, g.GID}}.act(true, func() error { return unix.Mkdirat(int(parent.Fd()), name, 0o755) })
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, &fs.PathError{Op: "mkdir", Path: name, Err: err}
	}
	return safefs.Handle(parent, name, safefs.NoLinks)
}

// elements returns the names on the way from dir down to source.
func elements(dir, source string) []string {
	return strings.FieldsFunc(strings.TrimPrefix(source, dir), func(r rune) bool { return r == '/' })
}

// ownerAttribute is an extended attribute with the UID:GID for which a file or directory was mounted. The attribute
// keeps the next grant the same when a container has changed the owner, as databases do. Only the host's root can see
// the attribute.
const ownerAttribute = "trusted.lattice.mounted-for"

// A found is a file or directory that a caller has reached. The name is the absolute path.
type found struct {
	*os.File
	stat     syscall.Stat_t
	writable bool // by the caller
}

func (f found) isDir() bool { return f.stat.Mode&unix.S_IFMT == unix.S_IFDIR }

// owner returns whom the file belonged to before containers had it.
func (f found) owner() owner {
	value := make([]byte, 32)
	o := owner{}
	if n, err := unix.Getxattr(procPath(f.File), ownerAttribute, value); err == nil && f.stat.Uid != 0 { // root may have taken it back
		if _, err := fmt.Sscanf(string(value[:n]), "%d:%d", &o.uid, &o.gid); err == nil {
			return o
		}
	}
	return owner{f.stat.Uid, f.stat.Gid}
}

func procPath(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }

// places finds the directories of this machine that must not be mounted.
func (is *Issuer) places() (p places) {
	resolve := func(all []string, name string) []string {
		f, err := safefs.Follow(path.Join("/", name), func(string, fs.FileInfo) error { return nil })
		if err != nil {
			return all // it doesn't exist
		}
		defer f.Close()
		return append(all, f.Name())
	}

	users, _ := user.ParsePasswdFile("/etc/passwd") // homes that aren't listed here are in /home
	for _, u := range users {
		p.homes = resolve(p.homes, u.Home)
	}

	for _, name := range is.Own {
		p.own = resolve(p.own, name)
	}
	if program, err := os.Executable(); err == nil {
		p.own = resolve(p.own, program)
	}
	return p
}

func hardLinksProtected() bool {
	text, err := os.ReadFile("/proc/sys/fs/protected_hardlinks")
	return err == nil && strings.TrimSpace(string(text)) == "1"
}
