package containerd_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/containerd"
	"lattice/test/tier"
)

func TestStop(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	tests := []struct {
		name, cmd, signal string
		grace             time.Duration
		code              int
	}{
		{"term", "run", "SIGTERM", 30 * time.Second, 7},
		{"default", "run", "", 30 * time.Second, 7},
		{"usr1", "run", "SIGUSR1", 30 * time.Second, 8},
		{"number", "run", "10", 30 * time.Second, 8},
		{"stubborn", "stubborn", "SIGTERM", 200 * time.Millisecond, 137},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			guid := "stop-" + tt.name
			start(t, r, guid, nil, tt.cmd)
			outputReader(t, cfg, guid, "running\n")
			if killed, err := r.Stop(t.Context(), guid, tt.signal, tt.grace); err != nil || killed != (tt.code == 137) {
				t.Fatal(killed, err)
			}
			if e := wait(t, r, guid); e.Code != tt.code || e.OOMKilled {
				t.Errorf("got %+v, want code %d", e, tt.code)
			}
			if _, err := r.Stop(t.Context(), guid, tt.signal, tt.grace); err != nil {
				t.Errorf("stop after the end: %v", err)
			}
		})
	}

	if _, err := r.Stop(t.Context(), "never-was", "SIGTERM", time.Second); err != nil {
		t.Errorf("stop of an unknown container: %v", err)
	}
	if _, err := r.Stop(t.Context(), "stop-term", "SIGNONSENSE", time.Second); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("got %v, want ErrInvalid", err)
	}
}

func TestWait(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	if _, err := r.Wait(t.Context(), "never-was"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}

	start(t, r, "wait", nil, "run")
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()

	if _, err := r.Wait(ctx, "wait"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want DeadlineExceeded", err)
	}
}

func TestRemoveLeavesNothing(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	net := &recordingNetwork{}
	cfg.Network = net

	r := open(t, cfg)
	for _, guid := range []string{"gone-1", "gone-2"} {
		start(t, r, guid, func(s *cells.Spec) { s.Volumes = []string{"/data"} }, "run")
	}

	if _, _, err := r.ExecSync(t.Context(), "gone-1", []string{"/bin/app", "write", "/file", "x"}); err != nil {
		t.Fatal(err)
	}
	if left := containerTraces(t, r, cfg); len(left) == 0 {
		t.Error("containerTraces does not detect a running container")
	}

	for _, guid := range []string{"gone-1", "gone-2", "gone-2", "never-was"} {
		if err := r.Remove(t.Context(), guid); err != nil {
			t.Fatal(err)
		}
	}

	for _, l := range leftovers(t, r, cfg) {
		t.Errorf("left behind: %s", l)
	}

	got := strings.Join(net.calls, " ")
	if got != "restore attach:gone-1 attach:gone-2 release:gone-1 release:gone-2 release:gone-2 release:never-was" {
		t.Errorf("network calls: %s", got)
	}
}

// leftovers returns what remains after all containers were removed. A shim ends by itself after its last container,
// and Remove doesn't wait for that, so the shims get time to end.
func leftovers(t *testing.T, r *containerd.Runtime, cfg containerd.Config) []string {
	t.Helper()
	r.StopSpareShim()

	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		sockets, _ := os.ReadDir(filepath.Join(cfg.State, "s"))
		if len(sockets) == 0 && len(shims(cfg)) == 0 {
			break
		}
	}
	return containerTraces(t, r, cfg)
}

// containerTraces returns everything that would remain of containers without a cleanup.
func containerTraces(t *testing.T, r *containerd.Runtime, cfg containerd.Config) []string {
	t.Helper()
	r.StopSpareShim()
	var out []string

	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(mounts)) {
		if strings.Contains(line, cfg.State) || strings.Contains(line, cfg.Root) {
			out = append(out, "mount "+line)
		}
	}

	procs, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}

	for _, p := range procs {
		if b, err := os.ReadFile(p); err == nil && strings.Contains(string(b), "-address\x00"+cfg.State) {
			out = append(out, "process "+string(b))
		}
	}

	id := filepath.Base(cfg.State)
	for _, glob := range []string{
		"/sys/fs/cgroup/lattice/" + id, "/sys/fs/cgroup/*/lattice/" + id, // cgroups v2 and v1
		cfg.Root + "/containers/*",
		cfg.State + "/io.containerd.runtime.v2.task/*/*",
		cfg.State + "/runc/*/*",
		cfg.State + "/exec/*",
		cfg.State + "/layers/*",
		cfg.State + "/s/*",
		cfg.Root + "/io.containerd.runtime.v2.task/*/*",
	} {
		found, err := filepath.Glob(glob)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, found...)
	}

	// The image has one layer; any other snapshot belongs to a container.
	snapshots, err := filepath.Glob(cfg.Root + "/io.containerd.snapshotter.v1.*/snapshots/*")
	if err != nil {
		t.Fatal(err)
	}
	if len(snapshots) > 1 {
		out = append(out, snapshots[1:]...)
	}
	return out
}

// recordingNetwork is a Network that only records the calls.
type recordingNetwork struct {
	calls    []string
	restored []cells.Attachment
}

func (n *recordingNetwork) Reserve(guid, _ string, _ []int) (cells.Attachment, error) {
	return cells.Attachment{GUID: guid}, nil
}

func (n *recordingNetwork) Attach(_ context.Context, l cells.Attachment, pid int) error {
	if _, err := os.Stat(filepath.Join("/proc", itoa(pid), "ns/net")); err != nil {
		return err
	}
	n.calls = append(n.calls, "attach:"+l.GUID)
	return nil
}

func (n *recordingNetwork) Release(_ context.Context, guid string) error {
	n.calls = append(n.calls, "release:"+guid)
	return nil
}

func (n *recordingNetwork) Restore(_ context.Context, leases []cells.Attachment) error {
	n.calls = append(n.calls, "restore")
	n.restored = leases
	return nil
}

func TestExecSync(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	start(t, r, "exec", func(s *cells.Spec) { s.User = "alice" }, "run")
	tests := []struct {
		name string
		args []string
		code int
		want string
	}{
		{"output", []string{"/bin/app", "cat", "/etc/hostname"}, 0, "web-0\n"},
		{"code", []string{"/bin/app", "exit", "5"}, 5, ""},
		{"denied", []string{"/bin/app", "write", "/bin/x", "x"}, 1, "open /bin/x: permission denied\n"},
		{"last 4 KiB", []string{"/bin/app", "flood", "100000"}, 0, "99998\n99999\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			code, out, err := r.ExecSync(t.Context(), "exec", tt.args)
			if err != nil || code != tt.code || !strings.HasSuffix(out, tt.want) || len(out) > 4<<10 {
				t.Errorf("got %d %q %v, want %d %q", code, out, err, tt.code, tt.want)
			}
		})
	}

	if _, _, err := r.ExecSync(t.Context(), "exec", []string{"/bin/nonsense"}); !errors.Is(err, cells.ErrCommand) {
		t.Errorf("got %v, want ErrCommand", err)
	}
	if _, _, err := r.ExecSync(t.Context(), "never-was", []string{"/bin/app"}); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()

	begin := time.Now()
	if _, _, err := r.ExecSync(ctx, "exec", []string{"/bin/app", "sleep"}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want DeadlineExceeded", err)
	}
	if took := time.Since(begin); took > time.Minute { // it would sleep for an hour
		t.Errorf("took %v, must be killed when ctx ends", took)
	}
}

// Usage only reads the memory again once the container has run.
func TestUsageFollowsAQuietContainer(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	start(t, r, "quiet", nil, "run")
	before, err := r.Usage(t.Context(), "quiet")
	if err != nil {
		t.Fatal(err)
	}

	const files, size = 30, 100_000
	for i := range files {
		write := []string{"/bin/app", "write", fmt.Sprint("/dev/shm/", i), strings.Repeat("x", size)}
		if code, out, err := r.ExecSync(t.Context(), "quiet", write); code != 0 || err != nil {
			t.Fatal(code, out, err)
		}
	}
	if after, err := r.Usage(t.Context(), "quiet"); err != nil || after.MemoryBytes < files*size || after.CPU <= before.CPU {
		t.Errorf("got %+v after %+v: %v", after, before, err)
	}

	if err := r.Remove(t.Context(), "quiet"); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Usage(t.Context(), "quiet"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("after its removal: got %v, want ErrNotFound", err)
	}
}

func TestUsage(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	start(t, r, "usage", nil, "run")
	if _, _, err := r.ExecSync(t.Context(), "usage", []string{"/bin/app", "write", "/file", strings.Repeat("x", 50000)}); err != nil {
		t.Fatal(err)
	}

	u, err := r.Usage(t.Context(), "usage")
	if err != nil {
		t.Fatal(err)
	}
	if u.MemoryBytes < 100<<10 || u.MemoryBytes > 64<<20 || u.CPU <= 0 || u.CPU > time.Minute {
		t.Errorf("got %+v", u)
	}
	if disk, err := r.DiskUsage(t.Context(), "usage"); err != nil || disk < 50000 || disk > 1<<20 {
		t.Errorf("disk: got %d, %v, want little more than the 50,000 bytes that were written", disk, err)
	}
	if _, err := r.DiskUsage(t.Context(), "never-was"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
	if _, err := r.Usage(t.Context(), "never-was"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}
