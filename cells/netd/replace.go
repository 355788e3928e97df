package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"lattice/cells/netd/control"
)

// replace executes another program in the same process, with the same sockets and TUN device. So questions wait for an
// answer instead of being lost, and the tunnel's interface stays. replace doesn't return: after a failure, lattice
// starts the program again.
func (d *daemon) replace(program string) {
	open := map[string]syscall.Conn{"control": d.control}
	if d.names.udp != nil {
		open["udp"] = d.names.udp
		open["tcp"] = d.names.tcp
	}
	if d.tunnel.tun != nil {
		open["tun"] = d.tunnel.tun
	}

	var files []string
	for name, f := range open {
		err := onDescriptor(f, func(fd int) error {
			stays, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD, 3) // without close-on-exec
			files = append(files, fmt.Sprintf("%s=%d", name, stays))
			return err
		})
		if err != nil {
			fmt.Fprintf(os.Stderr, "can't hand over %s: %v\n", name, err)
			os.Exit(1)
		}
	}

	d.names.drain()
	err := syscall.Exec(program, []string{program, d.dir}, []string{control.FilesEnv + "=" + strings.Join(files, " ")})
	fmt.Fprintf(os.Stderr, "can't continue as %s: %v\n", program, err)
	os.Exit(1)
}

// inheritedFiles returns the open files that the program was started with, by
// name.
func inheritedFiles() (map[string]*os.File, error) {
	files := map[string]*os.File{}
	for s := range strings.FieldsSeq(os.Getenv(control.FilesEnv)) {
		name, number, _ := strings.Cut(s, "=")
		fd, err := strconv.Atoi(number)
		if err != nil {
			return nil, fmt.Errorf("inherited file %q: %w", s, err)
		}
		if err := unix.SetNonblock(fd, true); err != nil {
			return nil, fmt.Errorf("inherited file %q: %w", s, err)
		}

		unix.CloseOnExec(fd)
		files[name] = os.NewFile(uintptr(fd), name)
	}

	return files, nil
}

func onDescriptor(f syscall.Conn, do func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	e := raw.Control(func(fd uintptr) { err = do(int(fd)) })
	return errors.Join(e, err)
}
