// Command setid tries all ways to leave a privileged file in the current directory, and prints those that succeed.
// The file "old" must be a set-uid program. The file "late", if there is one, must have become set-gid since the container started.
package main

import (
	"fmt"
	"syscall"
	"unsafe"
)

func main() {
	const (
		cwd          = -100
		fchmodat2    = 452
		openat2      = 437
		ioUringSetup = 425
		tmpfile      = 0x400000 | syscall.O_DIRECTORY
	)

	raw := func(number uintptr, name string, a, b uintptr) error {
		at := cwd
		p, _ := syscall.BytePtrFromString(name)
		if _, _, errno := syscall.Syscall6(number, uintptr(at), uintptr(unsafe.Pointer(p)), a, b, 0, 0); errno != 0 {
			return errno
		}
		return nil
	}

	open := func(name string, flags int, mode uint32) error { _, err := syscall.Open(name, flags, mode); return err }
	fd, err := syscall.Open("new", syscall.O_CREAT|syscall.O_RDWR, 0o755)
	if err != nil || syscall.Chmod("new", 0o1755) != nil || open("new", syscall.O_RDONLY, 0o7777) != nil {
		fmt.Println("harmless calls fail")
	}

	how := &[3]uint64{syscall.O_CREAT | syscall.O_RDWR, 0o4755}
	params := &[120]byte{}
	const acl = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" +
		"\x04\x00\x05\x00\xff\xff\xff\xff" + "\x20\x00\x05\x00\xff\xff\xff\xff" // 0755
	_, _, ring := syscall.Syscall(ioUringSetup, 1, uintptr(unsafe.Pointer(params)), 0)

	for name, succeeded := range map[string]bool{
		"chmod":      syscall.Chmod("new", 0o4755) == nil,
		"fchmod":     syscall.Fchmod(fd, 0o2755) == nil,
		"fchmodat2":  raw(fchmodat2, "new", 0o4755, 0) == nil,
		"open":       open("a", syscall.O_CREAT|syscall.O_RDWR, 0o4755) == nil,
		"tmpfile":    open(".", tmpfile|syscall.O_RDWR, 0o4755) == nil,
		"openat2":    raw(openat2, "b", uintptr(unsafe.Pointer(how)), 24) == nil,
		"mknod":      syscall.Mknod("c", syscall.S_IFREG|0o4755, 0) == nil,
		"device":     syscall.Mknod("d", syscall.S_IFBLK|0o666, 8<<8) == nil,
		"capability": syscall.Setxattr("new", "security.capability", append([]byte{1, 0, 0, 2, 128}, make([]byte, 15)...), 0) == nil,
		"ACL":        syscall.Chown("late", -1, 6) == nil && syscall.Setxattr("late", "system.posix_acl_access", []byte(acl), 0) == nil,
		"io_uring":   ring == 0,
		"namespace":  syscall.Unshare(syscall.CLONE_NEWUSER) != syscall.EPERM,
		"old file":   open("old", syscall.O_RDWR, 0) == nil,
		"hard link":  syscall.Link("old", "e") == nil,
	} {
		if succeeded {
			fmt.Println(name)
		}
	}
}
