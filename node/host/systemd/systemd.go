// Package systemd notifies systemd that a service is ready, and has systemd store listening sockets across restarts.
// While lattice is upgraded, systemd keeps the sockets open, so that clients wait for a moment instead of getting an
// error. Without systemd, sockets are opened normally and nothing is notified.
//
// Begin with Inherit.
package systemd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"github.com/coreos/go-systemd/v22/activation"

	"lattice/internal/netstack"
)

const envNotify = "NOTIFY_SOCKET" // set by systemd

// Ready notifies systemd that the service is ready.
func Ready() error { return notify("READY=1", nil) }

// IsDatabase reports whether this process is an installed service, which systemd restarts, and whose sockets it stores.
func IsService() bool { return os.Getenv(envNotify) != "" && !IsTransient() }

// notify sends a state, and optionally file descriptors, to systemd.
func notify(state string, fds []int) error {
	addr := os.Getenv(envNotify)
	if addr == "" {
		return nil
	}

	conn, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("notify systemd: %w", err)
	}
	defer syscall.Close(conn)

	var rights []byte
	if len(fds) > 0 {
		rights = syscall.UnixRights(fds...)
	}
	if err := syscall.Sendmsg(conn, []byte(state), rights, &syscall.SockaddrUnix{Name: addr}, 0); err != nil {
		return fmt.Errorf("notify systemd: %w", err)
	}
	return nil
}

// Sockets holds the listening sockets that systemd stored for the previous process. Sockets is not safe for concurrent
// use.
type Sockets struct {
	Net netstack.Network // opens new sockets; the zero value is the kernel's

	stored []storedSocket
}

type storedSocket struct {
	name string
	ln   net.Listener
}

// Inherit takes over the stored sockets. Call Inherit only once: the environment variables that describe the sockets
// are removed, so that child processes don't inherit the variables.
func Inherit() (*Sockets, error) {
	s := &Sockets{}
	var errs []error
	for _, f := range activation.Files(true) {
		ln, err := net.FileListener(f) // duplicates the descriptor with close-on-exec
		if err = errors.Join(err, f.Close()); err != nil {
			errs = append(errs, fmt.Errorf("inherit socket %s from systemd: %w", f.Name(), err))
			continue
		}
		s.stored = append(s.stored, storedSocket{f.Name(), ln})
	}
	return s, errors.Join(errs...)
}

// Listen returns the stored listener with this name and address, or else opens a new listener for systemd to store. The
// name must be the same in every process and consist of letters, digits and hyphens.
func (s *Sockets) Listen(name, addr string) (net.Listener, error) {
	for i, k := range s.stored {
		// A socket that can't be filtered is replaced.
		if k.name == name && listensOn(k.ln, addr) && s.Net.FilterOf(addr).Adopt(k.ln) == nil {
			s.stored = append(s.stored[:i], s.stored[i+1:]...)
			return k.ln, nil
		}
	}

	if err := s.remove(name); err != nil { // it could still occupy the port
		return nil, err
	}

	ln, err := s.Net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	if err := storeSocket(name, ln); err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	return ln, nil
}

// CloseUnused closes the stored sockets that were not requested with Listen.
func (s *Sockets) CloseUnused() error {
	var errs []error
	for len(s.stored) > 0 {
		errs = append(errs, s.remove(s.stored[0].name))
	}
	return errors.Join(errs...)
}

// remove closes the stored sockets with this name, here and in systemd.
func (s *Sockets) remove(name string) error {
	var errs []error
	rest := s.stored[:0]
	for _, k := range s.stored {
		if k.name == name {
			errs = append(errs, k.ln.Close())
		} else {
			rest = append(rest, k)
		}
	}

	if len(rest) < len(s.stored) {
		errs = append(errs, notify("FDSTOREREMOVE=1\nFDNAME="+name, nil))
	}
	s.stored = rest
	return errors.Join(errs...)
}

// storeSocket has systemd store the socket of a listener.
func storeSocket(name string, ln net.Listener) error {
	if !IsService() {
		return nil
	}

	raw, err := ln.(syscall.Conn).SyscallConn()
	if err != nil {
		return err
	}

	var told error
	err = raw.Control(func(fd uintptr) { told = notify("FDSTORE=1\nFDNAME="+name, []int{int(fd)}) })
	return errors.Join(err, told)
}

// listensOn reports whether ln is equivalent to a listener opened on addr.
func listensOn(ln net.Listener, addr string) bool {
	have, ok := ln.Addr().(*net.TCPAddr)
	want, err := net.ResolveTCPAddr("tcp", addr)
	if !ok || err != nil || have.Port != want.Port {
		return false
	}
	return have.IP.Equal(want.IP) || (have.IP.IsUnspecified() && (want.IP == nil || want.IP.IsUnspecified()))
}
