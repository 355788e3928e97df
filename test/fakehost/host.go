// Package fakehost runs the containers of a cell as goroutines, for tests.
package fakehost

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/logship"
	"lattice/internal/sockets"
	"lattice/test/exectest"
)

// Config describes the machine of a Host.
type Config struct {
	IP       string    // of the machine; without a private network, containers get addresses in its /24
	Platform string    // whose variant of an image the host pulls; defaults to linux/amd64
	Programs *Programs // what containers can run

	// Listen opens a TCP port, at the address of a container or, for a host port, at IP.
	Listen func(addr string) (net.Listener, error)

	// Dial connects from the machine to the address of a container.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// FreePort returns a port that nothing else on the machine uses.
	FreePort func() int
}

// A Host is the container runtime and the network of a cell. Its containers outlive the cell's process.
type Host struct {
	Config // must not change once a cell uses the host
	exectest.Local
	buildPort int // stands for app.BuildPort, which only root can open

	mu         sync.Mutex // guards what follows
	logs       string     // directory
	registry   func() (*url.URL, http.RoundTripper)
	images     map[string]cells.Image   // by ref
	containers map[string]*container    // by GUID
	gates      map[netip.Addr]time.Time // see SetGates
	leases     int                      // number of leases so far
	subnet     netip.Prefix             // of the containers in the private network; zero: none yet
}

type container struct {
	spec    cells.Spec
	process *Process
	started time.Time
	stop    context.CancelFunc // sends the stop signal
	kill    context.CancelFunc
	done    chan struct{}
	exit    cells.Exit // valid once done is closed
}

// New returns a host without containers.
func New(cfg Config) *Host {
	return &Host{Config: cfg, buildPort: cfg.FreePort(), images: map[string]cells.Image{}, containers: map[string]*container{}}
}

// Open sets the directory for the logs of containers, and the registry that images come from.
func (h *Host) Open(logs string, registry func() (*url.URL, http.RoundTripper)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.logs, h.registry = logs, registry
}

// Listen opens a port for a session, on the machine's loopback address.
func (h *Host) Listen(_ context.Context, _ cells.NetNS, _ string, port int) (net.Listener, error) {
	return h.Config.Listen(net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
}

// PowerOff kills all containers. Nothing remains of them.
func (h *Host) PowerOff() {
	h.mu.Lock()
	all := h.containers
	h.containers, h.gates = map[string]*container{}, nil
	h.mu.Unlock()
	for _, c := range all {
		c.kill()
		<-c.done
	}
}

// Pull gets the image's configuration from the brain's registry.
func (h *Host) Pull(ctx context.Context, ref string, _ func(app.PullProgress)) (cells.Image, error) {
	h.mu.Lock()
	img, ok := h.images[ref]
	registry := h.registry
	h.mu.Unlock()
	if ok {
		return img, nil
	}
	if strings.HasPrefix(ref, app.BuildImage) { // real cells have it bundled
		return cells.Image{Name: ref, Unpacked: true}, nil
	}
	base, via := registry()
	repo, own := strings.CutPrefix(ref, app.ClusterImagePrefix)
	if host, path, _ := strings.Cut(ref, "/"); !own { // where the brain keeps the images of another registry
		if !strings.ContainsAny(host, ".:") && host != "localhost" {
			host, path = "docker.io", ref
		}
		repo = strings.Replace(host, ":", "_", 1) + "/" + path
	}
	from, err := name.ParseReference(base.Host + "/" + repo)
	if err != nil {
		return img, fmt.Errorf("%w: %w", cells.ErrImage, err)
	}
	_, arch, _ := strings.Cut(cmp.Or(h.Platform, "linux/amd64"), "/")
	found, err := remote.Image(from, remote.WithContext(ctx), remote.WithTransport(via),
		remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch}))
	if err != nil {
		return img, fmt.Errorf("%w: %w", cells.ErrImage, err)
	}
	file, err := found.ConfigFile()
	if err != nil {
		return img, fmt.Errorf("%w: %w", cells.ErrImage, err)
	}
	img = cells.Image{Name: ref, Cmd: file.Config.Cmd, Env: file.Config.Env, Unpacked: true}
	for port := range file.Config.ExposedPorts {
		n, err := strconv.Atoi(strings.TrimSuffix(port, "/tcp"))
		if err != nil {
			return img, fmt.Errorf("%w: %w", cells.ErrImage, err)
		}
		img.Ports = append(img.Ports, n)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.images[ref] = img
	return img, nil
}

// Start runs the Program that the first argument names.
func (h *Host) Start(_ context.Context, s cells.Spec) error {
	program, ok := h.Programs.find(s.Args[0])
	if !ok {
		return fmt.Errorf("%w: %q is not in the image", cells.ErrCommand, s.Args[0])
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	log, err := logship.Open(filepath.Join(h.logs, s.GUID), logship.ID{GUID: s.GUID, App: s.App, Index: s.Index}, 0)
	if err != nil {
		return err
	}
	if s.LogRateLimit != nil {
		log.LimitRate(*s.LogRateLimit)
	}
	alive, kill := context.WithCancel(context.Background())
	running, stop := context.WithCancel(alive)
	p := &Process{Spec: s, Platform: h.Platform, Killed: alive.Done(), Stopped: running.Done(), log: log}
	p.buildPort, p.host = h.buildPort, h
	c := &container{spec: s, process: p, started: time.Now(), stop: stop, kill: kill, done: make(chan struct{})}
	h.containers[s.GUID] = c
	go func() {
		code := program(p)
		if alive.Err() != nil {
			code = 137
		}
		p.close()
		c.exit = cells.Exit{Code: code, At: time.Now()}
		kill()
		log.Close()
		close(c.done)
	}()
	return nil
}

// find returns a container, or nil.
func (h *Host) find(guid string) *container {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.containers[guid]
}

// Wait implements cells.Runtime.
func (h *Host) Wait(ctx context.Context, guid string) (cells.Exit, error) {
	c := h.find(guid)
	if c == nil {
		return cells.Exit{}, app.ErrNotFound
	}
	select {
	case <-c.done:
		return c.exit, nil
	case <-ctx.Done():
		return cells.Exit{}, ctx.Err()
	}
}

// Stop implements cells.Runtime.
func (h *Host) Stop(ctx context.Context, guid, _ string, grace time.Duration) (killed bool, err error) {
	c := h.find(guid)
	if c == nil {
		return false, nil
	}
	c.stop()
	select {
	case <-c.done:
		return false, nil
	case <-time.After(grace):
	case <-ctx.Done():
	}
	c.kill()
	<-c.done
	return true, nil
}

// Signal kills the container with SIGKILL, and takes any other signal for its stop signal.
func (h *Host) Signal(_ context.Context, guid, signal string) error {
	if c := h.find(guid); c != nil && signal == "SIGKILL" {
		c.kill()
	} else if c != nil {
		c.stop()
	}
	return nil
}

// Containers have no files to keep.
func (*Host) ListKept(context.Context) ([]string, error) { return nil, nil }
func (*Host) RemoveKept(context.Context, string) error   { return nil }

// Remove implements cells.Runtime.
func (h *Host) Remove(_ context.Context, guid string) error {
	if c := h.find(guid); c != nil {
		c.kill()
		<-c.done
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.containers, guid)
	return nil
}

// List implements cells.Runtime.
func (h *Host) List(context.Context) ([]cells.Container, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []cells.Container
	for guid, c := range h.containers {
		running := true
		select {
		case <-c.done:
			running = false
		default:
		}
		all = append(all, cells.Container{
			GUID: guid, App: c.spec.App, Index: c.spec.Index, Attachment: c.spec.Attachment, Running: running, Started: c.started,
		})
	}
	return all, nil
}

// ExecSync runs the command on this machine.
func (h *Host) ExecSync(ctx context.Context, guid string, args []string) (int, string, error) {
	p, err := h.Exec(ctx, guid, cells.Command{Args: args})
	if err != nil {
		return 0, "", err
	}
	defer p.Close()
	out, err := io.ReadAll(p.Stdout())
	if err != nil {
		return 0, "", err
	}
	code, err := p.Wait()
	return code, string(out), err
}

// Usage implements cells.Runtime.
func (*Host) Usage(context.Context, string) (cells.Usage, error) {
	return cells.Usage{MemoryBytes: 1 << 20}, nil
}

// Listeners returns where the container's Process serves HTTP.
func (h *Host) Listeners(_ context.Context, guid string) ([]app.Listener, error) {
	c := h.find(guid)
	if c == nil {
		return nil, app.ErrNotFound
	}
	return c.process.listeners(), nil
}

// DiskUsage implements cells.Runtime.
func (*Host) DiskUsage(context.Context, string) (int64, error) { return 0, nil }

func (*Host) Pause(context.Context, string) error  { return nil }
func (*Host) Resume(context.Context, string) error { return nil }

func (*Host) DiskIO(string) int64 { return 0 }

func (*Host) KeepVolume(context.Context, string, string, string) error { return nil }

// ReadFile returns what Process.WriteFile has written.
func (h *Host) ReadFile(_ context.Context, guid, path string, _ int64) ([]byte, error) {
	if c := h.find(guid); c != nil {
		if data, ok := c.process.files.Load(path); ok {
			return data.([]byte), nil
		}
	}
	return nil, app.ErrNotFound
}

// EmptyBuildCache implements cells.Images.
func (*Host) EmptyBuildCache() error { return nil }

// DeleteUnusedImages implements cells.Images.
func (*Host) DeleteUnusedImages(context.Context, cells.ImageGCPolicy) (int, error) { return 0, nil }

// HasImage implements cells.Images.
func (h *Host) HasImage(_ context.Context, ref string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, ok := h.images[ref]
	return ok
}

// OpenLayer implements layerpeer.Store: the images have no layers.
func (*Host) OpenLayer(context.Context, string) (io.ReadCloser, int64, error) {
	return nil, 0, app.ErrNotFound
}

// Reserve implements cells.Network.
func (h *Host) Reserve(guid, _ string, ports []int) (cells.Attachment, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	first := h.subnet.Addr()
	if !h.subnet.IsValid() {
		first = netip.MustParseAddr(h.IP)
	}
	bytes := first.As4()
	bytes[3] = byte(10 + h.leases%240)
	ip := netip.AddrFrom4(bytes)
	h.leases++
	l := cells.Attachment{GUID: guid, IP: ip}
	for _, port := range ports {
		l.Ports = append(l.Ports, app.PortMapping{Container: port, Host: h.FreePort()})
	}
	return l, nil
}

// Attach implements cells.Network.
func (*Host) Attach(context.Context, cells.Attachment, int) error { return nil }

// Release implements cells.Network.
func (*Host) Release(context.Context, string) error { return nil }

// Restore implements cells.Network.
func (*Host) Restore(context.Context, []cells.Attachment) error { return nil }

// NetNS returns the container's address as the PID.
func (h *Host) NetNS(_ context.Context, guid string) (cells.NetNS, error) {
	c := h.find(guid)
	if c == nil {
		return cells.NetNS{}, app.ErrNotFound
	}
	ip := c.spec.Attachment.IP.As4()
	return cells.NetNS{PID: int(binary.BigEndian.Uint32(ip[:]))}, nil
}

// Dial connects to a port of the container.
func (h *Host) Dial(ctx context.Context, in cells.NetNS, host string, port int) (net.Conn, error) {
	if port == app.BuildPort {
		port = h.buildPort
	} else if host != "localhost" {
		return nil, errors.New("a container reaches only itself")
	}
	var ip [4]byte
	binary.BigEndian.PutUint32(ip[:], uint32(in.PID))
	return h.Config.Dial(ctx, "tcp", netip.AddrPortFrom(netip.AddrFrom4(ip), uint16(port)).String())
}

// Accepted implements cell.Network. Containers have no network of their own to look at.
func (*Host) Accepted(cells.NetNS) ([]sockets.Connection, error) { return nil, nil }

// Repair implements cell.Network.
func (*Host) Repair(context.Context) error { return nil }

// KeepTable implements cell.Network. There is no table.
func (*Host) KeepTable(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// Close implements cell.Runtime and cell.Network.
func (*Host) Close() error { return nil }

// LimitConnections implements cell.Network.
func (h *Host) LimitConnections() ([]string, int, error) { return nil, 0, nil }

// RefusedConnections implements cell.Network.
func (h *Host) RefusedConnections() ([]cells.RefusedConnection, error) { return nil, nil }

// SetPrivateNetwork only changes where new containers get their addresses from:
// all reach each other on loopback.
func (h *Host) SetPrivateNetwork(_ context.Context, p cells.PrivateNetwork) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.subnet = p.Subnet
	return nil
}

// SetMTU does nothing.
func (h *Host) SetMTU(int) {}

// ForwardBlocked is false: there is no firewall.
func (h *Host) ForwardBlocked() bool { return false }

// SetForwardBlocked does nothing, likewise.
func (h *Host) SetForwardBlocked(bool) error { return nil }
