package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"lattice/internal/sockets"
)

// lastOutputBytes is the size of a client's pipes once the container has ended. All that is left of the output fits, so a slow
// client loses nothing, and nobody waits for it.
const lastOutputBytes = 1 << 20

// An attachPoint lets lattice connect clients to the input and output of a container. Each connection to the socket
// receives pipes for the standard output and standard error from then on, and the container's input if that is open. As
// in Docker, the container waits for clients that read slowly.
type attachPoint struct {
	path     string
	listener *net.UnixListener
	once     bool // the input ends when the first client closes it

	mu      sync.Mutex // guards the fields below
	stdin   pipe       // nil files if there is no input, or the input was handed over
	outputs [2]output  // standard output and standard error
}

// An output is the pipes to which one stream is copied.
type output struct {
	clients []*os.File
	ended   bool
}

// openAttachPoint listens at path. input is "open", "once" or "" for none. The caller must close the result.
func openAttachPoint(path, input string) (*attachPoint, error) {
	_ = os.Remove(path) // of a shim that has died
	l, err := sockets.ListenUnix(path)
	if err != nil {
		return nil, fmt.Errorf("listen for clients: %w", err)
	}

	a := &attachPoint{path: path, listener: l, once: input == "once"}
	if input != "" {
		if a.stdin.r, a.stdin.w, err = os.Pipe(); err != nil {
			a.close()
			return nil, fmt.Errorf("create a pipe for the input: %w", err)
		}
	}

	go a.serve()
	return a, nil
}

// serve accepts connections until close.
func (a *attachPoint) serve() {
	for {
		conn, err := a.listener.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // too many open files
			time.Sleep(exitInterval)
			continue
		}

		_ = a.passPipes(conn) // lattice notices the missing pipes
		conn.Close()
	}
}

func (a *attachPoint) passPipes(conn *net.UnixConn) error {
	a.mu.Lock()
	defer a.mu.Unlock()

	var passed []int
	for i := range a.outputs {
		var ends [2]int
		if err := unix.Pipe2(ends[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
			return err
		}
		defer unix.Close(ends[0])
		passed = append(passed, ends[0])
		a.outputs[i].add(os.NewFile(uintptr(ends[1]), "client"))
	}

	if a.stdin.w != nil {
		control(a.stdin.w, func(fd int) { passed = append(passed, fd) })
	}
	_, _, err := conn.WriteMsgUnix([]byte{0}, unix.UnixRights(passed...), nil)
	if a.once {
		a.stdin.w.Close() // fails for later clients
		a.stdin.w = nil
	}
	return err
}

// add adds a client, and forgets clients that have left.
func (o *output) add(client *os.File) {
	if o.ended {
		client.Close()
		return
	}

	o.clients = slices.DeleteFunc(slices.Clone(o.clients), func(f *os.File) bool { // write may be using the old list
		gone := true
		control(f, func(fd int) {
			events := []unix.PollFd{{Fd: int32(fd)}}
			_, _ = unix.Poll(events, 0)
			gone = events[0].Revents != 0
		})
		if gone {
			f.Close()
		}
		return gone
	})
	o.clients = append(o.clients, client)
}

// control calls use with the descriptor of f, unless f is closed. Unlike Fd, control leaves f non-blocking.
func control(f *os.File, use func(fd int)) {
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { use(int(fd)) })
	}
}

// write passes output on to the clients. stream is an index of outputs.
func (a *attachPoint) write(stream int, p []byte) {
	a.mu.Lock()
	clients := a.outputs[stream].clients
	a.mu.Unlock()
	for _, f := range clients {
		if _, err := f.Write(p); err != nil {
			f.Close()
		}
	}
}

// end tells the clients that a stream has ended.
func (a *attachPoint) end(stream int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, f := range a.outputs[stream].clients {
		f.Close()
	}
	a.outputs[stream] = output{ended: true}
}

// close accepts no more clients, and makes room for the rest of the output.
func (a *attachPoint) close() {
	a.listener.Close()
	_ = os.Remove(a.path) // the next one at this path tries again
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stdin.r.Close()
	a.stdin.w.Close()
	a.stdin.w = nil

	for _, o := range a.outputs {
		for _, f := range o.clients {
			control(f, func(fd int) { _, _ = unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, lastOutputBytes) })
			_ = f.SetWriteDeadline(time.Now().Add(drainTimeout)) // in case that has failed
		}
	}
}
