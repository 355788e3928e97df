package replication

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"lattice/internal/safefs"
)

const (
	blockBytes = 4096

	// emptySubvolume is the inode that stands in for a nested subvolume in a snapshot. Streams omit this inode.
	emptySubvolume = 2
)

// treeChecksum returns a checksum of a directory that doesn't change, covering the data that a stream carries: names,
// types, modes, owners and links, and of files and directories also the extended attributes. The checksum doesn't
// depend on where files have holes.
func treeChecksum(ctx context.Context, dir string) (string, error) {
	sum := sha256.New()
	buf := make([]byte, 256*blockBytes)
	err := safefs.In(dir, func(d *safefs.Dir) error {
		return d.WalkSorted(func(e safefs.Entry) error {
			st := e.Sys().(*syscall.Stat_t)
			if e.IsDir() && st.Ino == emptySubvolume {
				return fs.SkipDir
			}

			fmt.Fprintf(sum, "\n%q %o %d %d", e.Path, st.Mode, st.Uid, st.Gid)
			switch e.Mode().Type() {
			case 0:
				fmt.Fprint(sum, " ", st.Size, st.Nlink, e.ModTime().UnixNano())
				return hashFile(ctx, sum, e, buf)
			case fs.ModeDir:
				return hashDir(sum, e, buf)
			case fs.ModeSymlink:
				target, err := e.Dir.LinkTarget(e.Name())
				fmt.Fprintf(sum, " %q", target)
				return err
			}

			fmt.Fprint(sum, " ", st.Rdev)
			return ctx.Err()
		})
	})
	return hex.EncodeToString(sum.Sum(nil)), err
}

func hashDir(sum io.Writer, e safefs.Entry, buf []byte) error {
	d, err := e.Dir.OpenDir(e.Name())
	if err != nil {
		return err
	}
	defer d.Close()

	f, err := d.File()
	if err != nil {
		return err
	}
	defer f.Close()
	return hashAttributes(sum, f, buf)
}

// hashFile adds the blocks that aren't zero, with their offsets.
func hashFile(ctx context.Context, sum io.Writer, e safefs.Entry, buf []byte) error {
	f, err := e.Dir.Open(e.Name())
	if err != nil {
		return err
	}
	defer f.Close()

	// The disk is what counts, and a comparison shouldn't push the apps' data out of the cache.
	uncache := func(offset, n int64) { _ = unix.Fadvise(int(f.Fd()), offset, n, unix.FADV_DONTNEED) }
	uncache(0, 0)
	defer uncache(0, 0)

	var zeros [blockBytes]byte
	for offset := int64(0); offset < e.Size() && ctx.Err() == nil; {
		if offset, err = f.Seek(offset, unix.SEEK_DATA); errors.Is(err, unix.ENXIO) {
			break
		} else if err != nil {
			return err
		}

		offset -= offset % blockBytes
		n, err := f.ReadAt(buf, offset)
		if err != nil && (err != io.EOF || n == 0) {
			return err
		}

		uncache(offset, int64(n))
		for block := range slices.Chunk(buf[:n], blockBytes) {
			if !bytes.Equal(block, zeros[:len(block)]) {
				fmt.Fprintf(sum, " %d:", offset)
				_, _ = sum.Write(block) // a hash never fails
			}
			offset += int64(len(block))
		}
	}

	return errors.Join(ctx.Err(), hashAttributes(sum, f, buf))
}

func hashAttributes(sum io.Writer, f *os.File, buf []byte) error {
	n, err := unix.Flistxattr(int(f.Fd()), buf[:64<<10])
	if err != nil {
		return err
	}

	for _, name := range slices.Sorted(strings.SplitSeq(string(buf[:n]), "\x00")) {
		if name == "" || name == "security.selinux" { // each machine has its own labels
			continue
		}
		n, err := unix.Fgetxattr(int(f.Fd()), name, buf[:64<<10])
		if err != nil {
			return err
		}
		fmt.Fprintf(sum, " %q=%q", name, buf[:n])
	}

	return nil
}
