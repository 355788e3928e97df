package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"lattice/internal/tarball"
)

// asidePrefix begins the name of the directory to which a mirror moves files that are in its way.
const asidePrefix = ".before-mount-"

// A mirror makes a directory equal to another, without deleting or overwriting anything. It leaves out set-ID bits, and
// neither copies nor moves sockets, pipes, devices and .git.
type mirror struct {
	from, to string
	uid, gid uint32 // in from; they are root in to
	aside    string
	only     string // the name of the only file to mirror; empty for all
}

// runMirror mirrors from in to. owner is UID:GID. Unless only is empty, all files of other names are left alone.
func runMirror(from, to, owner, only string) error {
	m := mirror{from: from, to: to, only: only, aside: filepath.Join(to, asidePrefix+time.Now().UTC().Format("20060102-150405.000"))}
	if _, err := fmt.Sscanf(owner, "%d:%d", &m.uid, &m.gid); err != nil {
		return errUsage
	}

	err := m.copyAll()
	if _, statErr := os.Stat(m.aside); statErr == nil {
		fmt.Printf("Files that the services had changed or deleted are kept in %s there.\n", filepath.Base(m.aside))
	}
	syscall.Sync()
	return err
}

// copyAll copies the files, and the directory's own attributes if the target was empty.
func (m *mirror) copyAll() error {
	before, err := os.ReadDir(m.to)
	if err != nil {
		return err
	}
	if err := m.directory("."); err != nil {
		return err
	}
	if len(before) > 0 || m.only != "" {
		return nil
	}

	err = m.copyAttributes(".")
	if errors.Is(err, fs.ErrPermission) { // the directory belongs to the machine's root
		return nil
	}
	return err
}

// directory mirrors the content of a directory that both sides have.
func (m mirror) directory(dir string) error {
	have, err1 := os.ReadDir(filepath.Join(m.to, dir))
	want, err2 := os.ReadDir(filepath.Join(m.from, dir))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if m.only != "" && dir == "." {
		other := func(e fs.DirEntry) bool { return e.Name() != m.only }
		have = slices.DeleteFunc(have, other)
		want = slices.DeleteFunc(want, other)
	}

	for _, e := range have {
		name := filepath.Join(dir, e.Name())
		if isSpecial(e) || name == ".git" || strings.HasPrefix(name, asidePrefix) || m.equal(name) {
			continue
		}
		if err := os.MkdirAll(filepath.Join(m.aside, dir), 0o700); err != nil {
			return err
		}
		if err := os.Rename(filepath.Join(m.to, name), filepath.Join(m.aside, name)); err != nil {
			return err
		}
	}

	for _, e := range want {
		if isSpecial(e) {
			continue
		}

		name := filepath.Join(dir, e.Name())
		_, err := os.Lstat(filepath.Join(m.to, name))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			err = m.copy(name, e.Type())
		case err == nil && e.IsDir():
			err = m.directory(name)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

func isSpecial(e fs.DirEntry) bool { return e.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 }

// equal reports whether both sides have a directory, or the same link or file.
func (m mirror) equal(name string) bool {
	state := tarball.State(nil, filepath.Join(m.from, name))
	return state != tarball.Unknown && state == tarball.State(nil, filepath.Join(m.to, name))
}

// copy copies what only from has.
func (m mirror) copy(name string, kind fs.FileMode) (err error) {
	from := filepath.Join(m.from, name)
	to := filepath.Join(m.to, name)
	switch kind {
	case fs.ModeDir:
		if err = os.Mkdir(to, 0o700); err == nil {
			err = m.directory(name)
		}
	case fs.ModeSymlink:
		if from, err = os.Readlink(from); err == nil {
			err = os.Symlink(from, to)
		}
	default:
		err = copyContent(from, to)
	}
	if err != nil {
		return err
	}
	return m.copyAttributes(name)
}

func copyContent(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()

	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

func (m mirror) copyAttributes(name string) error {
	info, err := os.Lstat(filepath.Join(m.from, name))
	if err != nil {
		return err
	}

	st := info.Sys().(*syscall.Stat_t)
	to := filepath.Join(m.to, name)
	id := func(id, root uint32) int {
		if id == root {
			return 0
		}
		return int(id)
	}

	if err := os.Lchown(to, id(st.Uid, m.uid), id(st.Gid, m.gid)); err != nil || info.Mode()&fs.ModeSymlink != 0 {
		return err
	}
	return errors.Join(os.Chmod(to, info.Mode()&(fs.ModePerm|fs.ModeSticky)), os.Chtimes(to, time.Time{}, info.ModTime()))
}
