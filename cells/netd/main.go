// Command lattice-netd is the name server of a cell's containers, and the WireGuard tunnel to the other cells. Lattice
// starts the program through package control. Like the containers, lattice-netd keeps running when lattice exits, and
// can switch to another version without closing any sockets.
//
//	lattice-netd DIR
//
// DIR holds the control socket and the last configuration, which is loaded again after a crash.
//
// Start reading at nameServer.ServeDNS and tunnel.apply.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"lattice/cells/netd/control"
	"lattice/internal/atomicfile"
)

const (
	refreshInterval = 10 * time.Second
	memoryLimit     = 96 << 20 // of the Go runtime; wireguard-go takes whatever it gets
	idleMemory      = 16 << 20 // above it, memory is returned to the kernel at each refresh
)

func main() {
	debug.SetGCPercent(50)
	debug.SetMemoryLimit(memoryLimit)
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGPIPE)
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: lattice-netd DIR; lattice starts it")
		os.Exit(2)
	}
	fmt.Fprintln(os.Stderr, "lattice-netd:", run(os.Args[1]))
	os.Exit(1)
}

// run returns only after an error.
func run(dir string) error {
	files, err := inheritedFiles()
	if err != nil {
		return err
	}

	ln, err := net.FileListener(files["control"])
	if err != nil {
		return fmt.Errorf("use the socket for requests: %w; this program is started by lattice, not by hand", err)
	}

	d := &daemon{dir: dir, control: ln.(*net.UnixListener)}
	// After this, the socket's credentials name this process, not lattice.
	if err := onDescriptor(d.control, func(fd int) error { return unix.Listen(fd, unix.SOMAXCONN) }); err != nil {
		return err
	}

	d.names.inherited = files
	d.tunnel.inherited = files["tun"]
	if err := d.load(); err != nil {
		fmt.Fprintln(os.Stderr, "can't use the saved configuration:", err) // lattice will send it again
	}
	if d.tunnel.config != nil {
		delete(files, "tun") // in use, the others have been duplicated
	}

	for _, f := range files {
		f.Close()
	}

	d.names.inherited = nil
	d.tunnel.inherited = nil
	go d.refresh()

	for {
		conn, err := d.control.Accept()
		if err != nil {
			return fmt.Errorf("accept requests: %w", err)
		}
		go d.serve(conn)
	}
}

// A daemon carries out requests.
type daemon struct {
	dir     string
	control *net.UnixListener

	mu     sync.Mutex      // guards what follows
	config *control.Config // nil: none yet
	failed error           // of applying config
	names  nameServer
	tunnel tunnel
}

func (d *daemon) configFile() string { return filepath.Join(d.dir, "config.json") }

// load applies the saved configuration, if there is one.
func (d *daemon) load() error {
	var c *control.Config
	err := atomicfile.ReadJSON(d.configFile(), &c)
	if err == nil && c != nil {
		d.apply(c)
	}
	return err
}

func (d *daemon) apply(c *control.Config) {
	d.config = c
	d.failed = errors.Join(d.names.apply(c), d.tunnel.apply(c))
}

// serve answers the requests of a connection.
func (d *daemon) serve(conn net.Conn) {
	defer conn.Close()
	in := json.NewDecoder(conn)
	out := json.NewEncoder(conn)
	for {
		var r control.Request
		if in.Decode(&r) != nil || out.Encode(d.handle(r)) != nil {
			return // lattice has gone
		}
	}
}

func (d *daemon) handle(r control.Request) control.Status {
	d.mu.Lock()
	defer d.mu.Unlock()

	var saved error
	switch {
	case r.Stop:
		d.tunnel.close()
		os.Exit(0)
	case r.Replace != "":
		d.replace(r.Replace)
	case r.Config != nil:
		d.apply(r.Config)
		saved = d.save()
	}

	s := control.Status{Names: d.names.listen.IsValid(), Tunnel: d.tunnel.status(), Dropped: d.names.forwarder.quota.drops(d.config)}
	if err := errors.Join(d.failed, saved); err != nil {
		s.Error = err.Error()
	}
	return s
}

func (d *daemon) save() error {
	data, err := json.Marshal(d.config)
	if err != nil {
		return err
	}
	return atomicfile.WriteFileNoSync(d.configFile(), data)
}

// refresh regularly repeats what failed, repairs the tunnel, follows changes of
// the path to other cells, and returns memory that wireguard-go needed under load.
func (d *daemon) refresh() {
	used := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	for range time.Tick(refreshInterval) {
		d.mu.Lock()
		switch {
		case d.failed != nil:
			d.apply(d.config)
		case d.config != nil:
			d.failed = d.tunnel.apply(d.config)
		}
		d.mu.Unlock()

		metrics.Read(used)
		if used[0].Value.Uint64()-used[1].Value.Uint64() > idleMemory {
			debug.FreeOSMemory()
			debug.FreeOSMemory() // pools keep their content for one collection
		}
	}
}
