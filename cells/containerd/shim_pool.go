package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/pkg/shim"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/internal/notify"
)

const (
	// sandboxID names the sandbox of all containers. The sandbox is only a record: for containers with a sandbox,
	// containerd uses the given shim instead of starting a new shim.
	sandboxID = "lattice"

	taskAPIVersion = 3 // that the shims speak

	// maxShimTasks limits the containers of a shim, and so the number that end if the shim dies. Shims are made for a
	// pod's few containers; more would save little memory.
	maxShimTasks = 8

	// spareDelay is the time from the last start until the spare shim is replaced.
	// Until then, the new app needs the CPU more.
	spareDelay = 100 * time.Millisecond
)

// A shimPool lets the containers of an app share shims, which saves memory and the time to start a shim. Apps never
// share a shim, because a shim that dies ends all of its containers. Shims of an earlier process get no new containers.
// A spare shim waits for the next app.
//
// A shim ends when a task was deleted or could not be created, and no other task remains. Tasks that are still being
// created don't count. So the pool creates a shim's first task alone, and deletes the last task alone.
type shimPool struct {
	server  *server
	program string
	dir     string   // working directory of the shims
	log     *os.File // a FIFO with their messages

	mu      sync.Mutex             // guards the fields below, and app, tasks and creating of the shims
	byApp   map[string]*sharedShim // the shim for each app's next container
	byTask  map[string]*sharedShim // by GUID
	spare   *sharedShim            // nil: none
	refill  *time.Timer            // starts the next spare; nil: none is planned
	closed  bool
	created notify.Broadcast // an attempt to create a task has ended
}

// A sharedShim is a shim of an app.
type sharedShim struct {
	app     string // empty while it is the spare
	address string // unix://PATH
	process *os.Process
	ended   chan struct{} // closed when the process and its socket are gone

	tasks    int // created, and not being deleted
	creating int
}

// openShimPool prepares dir for the shims, which look there for a FIFO to log to,
// and for a link to the directory of their sockets.
func openShimPool(s *server, program, dir string) (*shimPool, error) {
	fifo := filepath.Join(dir, "log")
	for _, err := range []error{os.Mkdir(dir, 0o700), os.Symlink(s.shimSockets, filepath.Join(dir, "s")), unix.Mkfifo(fifo, 0o600)} {
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, fmt.Errorf("prepare %s for the shims: %w", dir, err)
		}
	}

	log, err := os.OpenFile(fifo, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("open the log of the shims: %w", err)
	}

	go io.Copy(os.Stderr, log) // until it is closed
	return &shimPool{server: s, program: program, dir: dir, log: log, byApp: map[string]*sharedShim{}, byTask: map[string]*sharedShim{}}, nil
}

// close ends the spare shim. The others keep running.
func (p *shimPool) close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.stopSpare()
	return p.log.Close()
}

// stopSpare ends the spare shim. There is none until the next container starts.
func (p *shimPool) stopSpare() {
	p.mu.Lock()
	if p.refill != nil {
		p.refill.Stop()
	}
	s := p.spare
	p.spare = nil
	p.refill = nil
	p.mu.Unlock()

	if s != nil {
		s.kill()
	}
}

// prewarm starts the spare shim if there is none, unless the app has a shim with room.
func (p *shimPool) prewarm(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byApp[name] == nil {
		p.startSpare()
	}
}

// startSpare starts the spare shim if there is none. The caller holds p.mu.
func (p *shimPool) startSpare() {
	if p.spare == nil && !p.closed {
		p.spare, _ = p.startShim() // createTask tries again, and says why it fails
	}
}

// scheduleSpare lets a spare shim start after spareDelay. The caller holds p.mu.
func (p *shimPool) scheduleSpare() {
	if p.refill != nil {
		p.refill.Stop()
	}
	p.refill = time.AfterFunc(spareDelay, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.refill != nil { // otherwise stopSpare came too late for the timer
			p.startSpare()
		}
	})
}

// createTask calls create with the address of the app's shim.
func (p *shimPool) createTask(ctx context.Context, name, guid string, create func(address string) error) error {
	err := p.lockWhen(ctx, func() bool {
		s := p.byApp[name]
		return s == nil || s.tasks > 0 || s.creating == 0
	})
	if err != nil {
		return err
	}

	s, err := p.shimOf(name)
	if err != nil {
		p.mu.Unlock()
		return err
	}

	s.creating++
	if s.tasks+s.creating == maxShimTasks {
		p.retire(s)
	}
	p.mu.Unlock()

	err = create("ttrpc+" + s.address)

	p.mu.Lock()
	s.creating--
	if err == nil {
		s.tasks++
		p.byTask[guid] = s
	}
	unused := p.retireIfUnused(s)
	p.scheduleSpare()
	p.mu.Unlock()
	p.created.Notify()
	if unused {
		s.kill()
	}
	return err
}

// releaseTask must be called before a task is deleted.
func (p *shimPool) releaseTask(ctx context.Context, guid string) error {
	err := p.lockWhen(ctx, func() bool {
		s := p.byTask[guid]
		return s == nil || s.tasks > 1 || s.creating == 0
	})
	if err != nil {
		return err
	}
	defer p.mu.Unlock()

	if s := p.byTask[guid]; s != nil {
		delete(p.byTask, guid)
		s.tasks--
		p.retireIfUnused(s) // it ends by itself
	}
	return nil
}

// lockWhen locks p.mu once ready returns true. After an error it isn't locked.
func (p *shimPool) lockWhen(ctx context.Context, ready func() bool) error {
	for {
		created := p.created.Changed()
		p.mu.Lock()
		if ready() {
			return nil
		}
		p.mu.Unlock()

		select {
		case <-created:
		case <-ctx.Done():
			return fmt.Errorf("wait for another container of the app to start: %w", ctx.Err())
		}
	}
}

// retireIfUnused retires s if there are no tasks, and reports whether s was retired. The caller holds p.mu.
func (p *shimPool) retireIfUnused(s *sharedShim) bool {
	if s.tasks+s.creating > 0 {
		return false
	}
	p.retire(s)
	return true
}

// retire makes sure that s gets no new tasks. The caller holds p.mu.
func (p *shimPool) retire(s *sharedShim) {
	if p.byApp[s.app] == s {
		delete(p.byApp, s.app)
	}
	if p.spare == s {
		p.spare = nil
	}
}

// shimOf returns the shim of an app. An app without a shim gets the spare or a new shim. The caller holds p.mu.
func (p *shimPool) shimOf(name string) (s *sharedShim, err error) {
	if s := p.byApp[name]; s != nil {
		return s, nil
	}

	s = p.spare
	p.spare = nil
	if s == nil {
		if s, err = p.startShim(); err != nil {
			return nil, fmt.Errorf("start the shim: %w", err)
		}
	}

	s.app, p.byApp[name] = name, s
	return s, nil
}

// startShim doesn't wait until the shim is ready: its socket is already open.
func (p *shimPool) startShim() (*sharedShim, error) {
	id := app.NewGUID()
	address, err := p.server.shimAddress(id)
	if err != nil {
		return nil, err
	}

	listener, err := shim.NewSocket(address)
	if err != nil {
		return nil, err
	}
	defer listener.Close()

	socket, err := listener.File()
	if err != nil {
		return nil, err
	}
	defer socket.Close()

	cmd := exec.Command(p.program, "-namespace", namespace, "-id", id, "-address", p.server.address)
	cmd.Dir = p.dir
	cmd.ExtraFiles = []*os.File{socket}
	cmd.Env = append(os.Environ(),
		"GOMAXPROCS=1",           // saves memory
		"XDG_RUNTIME_DIR="+p.dir, // or the file that describes a command to runc, with its variables, would be in /tmp
	)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C only ends lattice
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	protectShim(cmd.Process.Pid)
	listener.SetUnlinkOnClose(false)
	s := &sharedShim{address: address, process: cmd.Process, ended: make(chan struct{})}
	go func() {
		defer close(s.ended)
		_ = cmd.Wait() // containerd notices if it has died
		p.mu.Lock()
		p.retire(s)
		p.mu.Unlock()
		_ = shim.RemoveSocket(address) // it's only there if the shim was killed
	}()
	return s, nil
}

// kill ends a shim that has no tasks.
func (s *sharedShim) kill() {
	_ = s.process.Kill() // it may have ended
	<-s.ended
}
