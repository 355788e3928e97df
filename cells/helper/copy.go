package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"syscall"

	"lattice/internal/du"
	"lattice/internal/mirror"
	"lattice/internal/safefs"
)

// runSize writes the bytes that dir takes up to the file result, or -1 if dir isn't a directory.
func runSize(dir, result string) error {
	size := int64(-1)
	info, err := os.Stat(dir)
	if err == nil && info.IsDir() {
		size, err = du.Bytes(context.Background(), dir)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(result, strconv.AppendInt(nil, size, 10), 0o644)
}

// runCopy makes an empty volume an exact and durable copy of a mounted directory. owner is the UID:GID on the machine
// that is root in that directory. The owner's files get these IDs in the copy, which suits both a service that runs as
// root and a service that runs with these IDs.
func runCopy(from, to, owner string) error {
	var uid, gid int
	if _, err := fmt.Sscanf(owner, "%d:%d", &uid, &gid); err != nil {
		return errUsage
	}

	source, err1 := safefs.Open(from)
	target, err2 := safefs.Open(to)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if empty, err := target.IsEmpty(); err != nil || !empty {
		return errors.Join(errors.New("the volume isn't empty"), err)
	}

	ctx := context.Background()
	if err := mirror.New(source, target).Finish(ctx); err != nil {
		return err
	}
	if err := mirror.Compare(ctx, source, target, mirror.Content); err != nil {
		return err
	}

	give := func(e safefs.Entry, name string) error {
		st := e.Sys().(*syscall.Stat_t)
		u, g := -1, -1
		if st.Uid == 0 && uid != 0 {
			u = uid
		}
		if st.Gid == 0 && gid != 0 {
			g = gid
		}
		if u < 0 && g < 0 {
			return nil
		}
		if err := e.Dir.Lchown(name, u, g); err != nil || e.Mode()&(fs.ModeSetuid|fs.ModeSetgid) == 0 {
			return err
		}
		return e.Dir.Chmod(name, e.Mode()) // chown has cleared those bits
	}

	top, err := target.Lstat(".")
	if err != nil {
		return err
	}

	err = target.Walk(func(e safefs.Entry) error { return give(e, e.Name()) })
	return errors.Join(err, give(safefs.Entry{FileInfo: top, Dir: target}, "."), safefs.SyncFS(to))
}
