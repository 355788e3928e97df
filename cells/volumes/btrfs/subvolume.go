package btrfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// From linux/btrfs.h, as encoded on x86, ARM and RISC-V.
const (
	iocSync          = 0x9408
	iocTrim          = 0xc0185879
	iocResize        = 0x50009403
	iocSubvolCreate  = 0x5000940e
	iocSnapDestroy   = 0x5000940f
	iocSnapCreateV2  = 0x50009417
	iocFSInfo        = 0x8400941f
	iocQuotaCtl      = 0xc0109428
	iocQgroupCreate  = 0x4010942a
	iocQgroupLimit   = 0x8030942b
	iocQuotaRescan   = 0x4040942c
	iocGetSubvolInfo = 0x81f8943c

	rootInode = 256 // of every subvolume
)

// volArgs is struct btrfs_ioctl_vol_args.
type volArgs struct {
	_    int64
	name [4088]byte
}

func named(name string) *volArgs {
	var args volArgs
	copy(args.name[:255], name)
	return &args
}

// ioctl calls an ioctl on a directory. what is a verb, for errors.
func ioctl[T any](what, dir string, request uintptr, arg *T) error {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(arg))); errno != 0 {
		return &fs.PathError{Op: what, Path: dir, Err: errno}
	}
	return nil
}

// Create creates an empty subvolume.
func Create(path string) error {
	return ioctl("create a subvolume in", filepath.Dir(path), iocSubvolCreate, named(filepath.Base(path)))
}

// Snapshot creates the subvolume to with the content of the subvolume from.
func Snapshot(from, to string, readOnly bool) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()

	args := struct { // btrfs_ioctl_vol_args_v2
		fd, _, flags uint64
		_            [4]uint64
		name         [4040]byte
	}{fd: uint64(source.Fd())}
	if readOnly {
		args.flags = 1 << 1
	}
	copy(args.name[:255], filepath.Base(to))
	return ioctl("create a snapshot in", filepath.Dir(to), iocSnapCreateV2, &args)
}

// Delete deletes a subvolume, including any nested subvolumes that a privileged container has created. A missing
// subvolume is not an error.
func Delete(path string) error {
	info, err := Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	err = ioctl("delete a subvolume in", filepath.Dir(path), iocSnapDestroy, named(filepath.Base(path)))
	if errors.Is(err, unix.ENOTEMPTY) {
		return os.RemoveAll(path) // an empty subvolume can be removed like a directory
	}
	if err != nil {
		return err
	}

	// Kernels before 6.11 keep the quota group forever. Deleting fails if there is no group.
	_ = ioctl("delete a quota group of", filepath.Dir(path), iocQgroupCreate, &[2]uint64{0, info.ID})
	return nil
}

// Info describes a subvolume, as of the last sync.
type Info struct {
	ID       uint64
	Changed  uint64 // the last transaction that changed the content; a snapshot inherits the source's value. See Touch
	Written  uint64 // the last transaction that wrote the subvolume's tree for any reason, such as taking a snapshot
	Received bool   // Receive has completed the subvolume
	ReadOnly bool
}

// Stat describes the subvolume that contains the directory path.
func Stat(path string) (Info, error) {
	var args struct { // btrfs_ioctl_get_subvol_info_args
		id                      uint64
		_                       [256]byte
		_, _, generation, flags uint64
		_, _, received          [16]byte
		ctransid                uint64
		_                       [19]uint64
	}

	err := ioctl("inspect", path, iocGetSubvolInfo, &args)
	return Info{
		ID:       args.id,
		Changed:  args.ctransid,
		Written:  args.generation,
		Received: args.received != [16]byte{},
		ReadOnly: args.flags&3 != 0,
	}, err
}

// Touch advances Info.Changed of a subvolume with the next sync. The kernel doesn't do that for changes replayed from
// the log after a crash, that is, changes fsynced since the last commit. Such changes only advance Info.Written.
func Touch(subvolume string) error { return os.Chtimes(subvolume, time.Time{}, time.Now()) }

// SetLimit limits the data and metadata that a subvolume refers to. A limit of 0 turns off accounting, which costs
// time, in the whole file system. Existing data is counted in the background.
//
// SetLimit uses a classic quota group, because simple quotas ignore the data that a subvolume has inherited from a
// snapshot.
func SetLimit(subvolume string, bytes int64) error {
	const (
		enable  = 1
		disable = 2
	)
	if bytes == 0 {
		return ioctl("turn off quotas for", subvolume, iocQuotaCtl, &[2]uint64{disable})
	}
	if err := ioctl("turn on quotas for", subvolume, iocQuotaCtl, &[2]uint64{enable}); err != nil {
		return err
	}

	// Since Linux 6.12, deleting a large snapshot otherwise ends all accounting. Usage repairs that where this fails.
	if f, err := os.OpenFile(quotaFile(subvolume, "drop_subtree_threshold"), os.O_WRONLY, 0); err == nil {
		_, _ = f.WriteString("7")
		f.Close()
	}
	return limitGroup(subvolume, uint64(bytes))
}

// limitGroup sets the limit of a subvolume's quota group. It asks through the directory above, because Linux 6.18 charges the request to
// the subvolume that gets it, and so refuses to raise the limit of a full one.
func limitGroup(subvolume string, bytes uint64) error {
	const (
		maxReferenced = 1
		topLevel      = 5 // the ID of a file system's root
	)

	info, err := Stat(subvolume)
	if err != nil {
		return err
	}

	asked := filepath.Dir(subvolume)
	if info.ID == topLevel { // the directory above is in another file system
		asked = subvolume
	}
	return ioctl("limit a subvolume in", asked, iocQgroupLimit, &[6]uint64{info.ID, maxReferenced, bytes})
}

// ClearLimit removes the limit of one subvolume, and leaves the accounting as it is.
func ClearLimit(subvolume string) error {
	const none = 1<<64 - 1

	err := limitGroup(subvolume, none)
	if errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.EINVAL) { // accounting is off
		return nil
	}
	return err
}

// Usage returns the bytes that count towards a subvolume's limit, or 0 if the kernel doesn't say. If the kernel has
// lost count, Usage starts a rescan.
func Usage(subvolume string) (int64, error) {
	info, err := Stat(subvolume)
	if err != nil {
		return 0, err
	}

	number := func(name string) int64 {
		text, _ := os.ReadFile(quotaFile(subvolume, name))
		n, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		return n
	}
	if number("inconsistent") == 1 {
		if err := ioctl("count the usage of", subvolume, iocQuotaRescan, &[8]uint64{}); err != nil && !errors.Is(err, unix.EINPROGRESS) {
			return 0, err
		}
	}
	return number(fmt.Sprintf("0_%d/referenced", info.ID)), nil
}

// quotaFile returns the path of a file in sysfs about the quotas of dir's file system, or "".
func quotaFile(dir, name string) string { return sysfsFile(dir, "qgroups/"+name) }

// Unwritten returns how many bytes of data the file system at dir has accepted but not yet allocated, or 0 if that is unknown. They
// show in neither its free space nor its disk's.
func Unwritten(dir string) (bytes int64) {
	for _, name := range []string{"bytes_may_use", "bytes_reserved"} {
		text, _ := os.ReadFile(sysfsFile(dir, "allocation/data/"+name))
		n, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		bytes += n
	}
	return bytes
}

func sysfsFile(dir, name string) string {
	var args struct { // btrfs_ioctl_fs_info_args
		_, _ uint64
		id   [16]byte
		_    [992]byte
	}
	if ioctl("inspect", dir, iocFSInfo, &args) != nil {
		return ""
	}

	id := args.id[:]
	return fmt.Sprintf("/sys/fs/btrfs/%x-%x-%x-%x-%x/%s", id[:4], id[4:6], id[6:8], id[8:10], id[10:], name)
}
