package fakehost

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/logship"
	"lattice/internal/oomscore"
)

// killedCode is the exit code after SIGKILL.
const killedCode = 137

// files are the contents of a container's files, by path.
type files map[string][]byte

// A container is a main process with what its commands share. Host.mu guards the fields from files on.
type container struct {
	host     *Host
	main     *Process
	endpoint *endpoint
	started  time.Time
	done     chan struct{} // closed when the main process has ended

	attachment *attachment // nil without cells.Spec.Attached

	files    files
	exit     cells.Exit    // valid once done is closed
	thawed   chan struct{} // closed by the next thaw; nil: the container isn't frozen
	pending  []string      // signals that wait for the thaw
	hasWaker bool          // a packet thaws the container if no tap is open
	swapped  bool
	memory   int64 // bytes
	oom      cells.OOM
	oomScore int
	cpu      time.Duration
	diskIO   int64
	conns    map[*conn]bool // incoming
}

func (c *container) isRunning() bool { return c.exit.At.IsZero() }

// Start runs the Program that the first argument names.
func (h *Host) Start(ctx context.Context, s cells.Spec) error {
	if err := h.begin(ctx, Start); err != nil {
		return err
	}

	program, ok := h.Programs.find(s.Args[0])
	if !ok {
		return fmt.Errorf("%w: %q is not in the image", cells.ErrCommand, s.Args[0])
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.containers[s.GUID] != nil {
		return fmt.Errorf("container %s exists already", s.GUID)
	}
	output, err := h.openLog(s)
	if err != nil {
		return err
	}

	c := &container{
		host:     h,
		endpoint: h.endpointOf(s.GUID, s.Attachment),
		started:  time.Now(),
		done:     make(chan struct{}),
		files:    h.filesOf(s.Kept),
		memory:   1 << 20,
		oomScore: s.OOMScoreAdj,
		conns:    map[*conn]bool{},
	}
	c.main = c.newProcess(context.Background(), s, output)
	if s.Attached {
		c.attachment = newAttachment(c, output)
		c.main.stdout = keptOutput{c.attachment}
	}
	h.containers[s.GUID] = c
	c.observe(Start, strings.Join(s.Args, " "))
	go c.run(program)
	return nil
}

func (c *container) run(program Program) {
	code := c.main.run(program)

	c.host.mu.Lock()
	defer c.host.mu.Unlock()
	c.exit = cells.Exit{Code: code, At: time.Now(), OOMKilled: c.oom.Kills > 0, OOM: c.oom}
	c.thawed = nil
	for open := range c.conns {
		open.Conn.Close()
	}
	c.observe(Exit, strconv.Itoa(code))
	close(c.done)
}

// A logWriter turns each write into a line of a container's log. The zero value drops the lines.
type logWriter struct{ log *logship.Writer }

func (w logWriter) Write(line []byte) (int, error) {
	if w.log == nil {
		return len(line), nil
	}
	return len(line), w.log.Append(time.Now(), app.Stdout, app.SourceApp, strings.TrimSuffix(string(line), "\n"))
}

func (w logWriter) Close() error {
	if w.log == nil {
		return nil
	}
	return w.log.Close()
}

// openLog opens the log of a new container. The caller holds h.mu.
func (h *Host) openLog(s cells.Spec) (logWriter, error) {
	if h.logs == "" {
		return logWriter{}, nil
	}
	log, err := logship.Open(filepath.Join(h.logs, s.GUID), logship.ID{GUID: s.GUID, App: s.App, Index: s.Index}, 0)
	if err == nil && s.LogRateLimit != nil {
		log.LimitRate(*s.LogRateLimit)
	}
	return logWriter{log}, err
}

// filesOf returns the files for a new container with this Spec.Kept. The caller holds h.mu.
func (h *Host) filesOf(kept string) files {
	if kept == "" {
		return files{}
	}
	if h.kept[kept] == nil {
		h.kept[kept] = files{}
	}
	return h.kept[kept]
}

// running returns a running container, or app.ErrNotFound. The caller holds h.mu.
func (h *Host) running(guid string) (*container, error) {
	c := h.containers[guid]
	if c == nil || !c.isRunning() {
		return nil, fmt.Errorf("container %s: %w", guid, app.ErrNotFound)
	}
	return c, nil
}

// find returns a container, or nil.
func (h *Host) find(guid string) *container {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.containers[guid]
}

// UpdateFiles implements cells.Runtime. It has nothing to do, because Start copies no files.
func (h *Host) UpdateFiles(context.Context, cells.Mount) error { return nil }

// Wait implements cells.Runtime.
func (h *Host) Wait(ctx context.Context, guid string) (cells.Exit, error) {
	c := h.find(guid)
	if c == nil {
		return cells.Exit{}, app.ErrNotFound
	}

	select {
	case <-c.done:
		c.awaitClient(ctx)
		return c.exit, nil
	case <-ctx.Done():
		return cells.Exit{}, ctx.Err()
	}
}

// Stop implements cells.Runtime. It thaws a frozen container.
func (h *Host) Stop(ctx context.Context, guid, signal string, grace time.Duration) (killed bool, err error) {
	if err := h.begin(ctx, Stop); err != nil {
		return false, err
	}

	h.mu.Lock()
	c, _ := h.running(guid)
	if c == nil {
		h.mu.Unlock()
		return false, nil
	}
	c.thaw()
	c.observe(Stop, signal)
	c.deliver(signal)
	h.mu.Unlock()

	select {
	case <-c.done:
		return false, nil
	case <-ctx.Done():
		return false, ctx.Err()
	case <-time.After(grace):
		c.main.kill()
		<-c.done
		return true, nil
	}
}

// Signal implements cells.Runtime. Programs ignore SIGHUP, and take any other signal but SIGKILL for their stop signal.
func (h *Host) Signal(ctx context.Context, guid, signal string) error {
	if err := h.begin(ctx, Signal); err != nil {
		return err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if c, err := h.running(guid); err == nil {
		c.observe(Signal, signal)
		c.deliver(signal)
	}
	return nil
}

// deliver gives a signal to the main process, at the next thaw if the container is frozen. The caller holds Host.mu.
func (c *container) deliver(signal string) {
	switch {
	case signal == "SIGKILL":
		c.main.kill()
	case c.thawed != nil:
		c.pending = append(c.pending, signal)
	case signal != "SIGHUP":
		c.main.stop()
	}
}

// Remove implements cells.Runtime.
func (h *Host) Remove(ctx context.Context, guid string) error {
	if err := h.begin(ctx, Remove); err != nil {
		return err
	}

	if c := h.find(guid); c != nil {
		c.main.kill()
		<-c.done

		h.mu.Lock()
		delete(h.containers, guid)
		c.observe(Remove, "")
		h.mu.Unlock()
	}
	return h.Release(ctx, guid)
}

// List implements cells.Runtime.
func (h *Host) List(context.Context) ([]cells.Container, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []cells.Container
	for guid, c := range h.containers {
		s := c.main.Spec
		running := c.isRunning() && c.thawed == nil
		all = append(all, cells.Container{GUID: guid, App: s.App, Index: s.Index, Attachment: s.Attachment, Running: running, Started: c.started})
	}
	return all, nil
}

// ListKept implements cells.Runtime.
func (h *Host) ListKept(context.Context) ([]string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Keys(h.kept)), nil
}

// RemoveKept implements cells.Runtime.
func (h *Host) RemoveKept(_ context.Context, id string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.kept, id)
	return nil
}

// Usage returns the CPU time of Process.Work, and 1 MiB of memory unless the container is in swap.
func (h *Host) Usage(_ context.Context, guid string) (cells.Usage, error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	c, err := h.running(guid)
	if err != nil {
		return cells.Usage{}, err
	}
	if c.swapped {
		return cells.Usage{CPU: c.cpu}, nil
	}
	return cells.Usage{CPU: c.cpu, MemoryBytes: c.memory}, nil
}

// SetOOMScore changes what Process.OOMScore returns.
func (h *Host) SetOOMScore(guid string, score int) error {
	h.mu.Lock()
	defer h.mu.Unlock()

	c, err := h.running(guid)
	if err == nil && c.oomScore != oomscore.Max {
		c.oomScore = score
	}
	return err
}

// ImageOf implements cells.Runtime.
func (h *Host) ImageOf(_ context.Context, guid string) (cells.Image, error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	c := h.containers[guid]
	if c == nil {
		return cells.Image{}, fmt.Errorf("container %s: %w", guid, app.ErrNotFound)
	}
	return h.images[c.main.Image], nil
}

// DiskIO returns how many bytes Process.WriteFile has written.
func (h *Host) DiskIO(guid string) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c := h.containers[guid]; c != nil {
		return c.diskIO
	}
	return 0
}

// DiskUsage returns the size of the files that Process.WriteFile has written.
func (h *Host) DiskUsage(_ context.Context, guid string) (size int64, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	c, err := h.running(guid)
	if err != nil {
		return 0, err
	}

	for _, data := range c.files {
		size += int64(len(data))
	}
	return size, nil
}

// ReadFile returns a file that Process.WriteFile has written.
func (h *Host) ReadFile(_ context.Context, guid, path string, most int64) ([]byte, error) {
	c := h.find(guid)
	if c == nil {
		return nil, app.ErrNotFound
	}

	data, ok := c.main.ReadFile(path)
	if !ok {
		return nil, app.ErrNotFound
	}
	if int64(len(data)) > most {
		return nil, app.Invalid("%s is larger than %d bytes", path, most)
	}
	return data, nil
}
