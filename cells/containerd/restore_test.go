package containerd_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/containerd"
	"lattice/test/tier"
)

func itoa(n int) string { return strconv.Itoa(n) }

// child is the process that TestSurvivesCrash kills. It starts some containers
// and leaves one incomplete.
func child(dir string) int {
	bin = os.Getenv("LATTICE_TEST_BIN")
	ctx := context.Background()
	cfg := configIn(dir, os.Getenv("LATTICE_TEST_STATE"))
	cfg.Network = &hangingNetwork{}

	r, err := containerd.Open(ctx, cfg)
	if err != nil {
		fmt.Println(err)
		return 1
	}

	img, err := r.Pull(ctx, imageName, nil)
	if err != nil {
		fmt.Println(err)
		return 1
	}

	for guid, args := range map[string][]string{"counts": {"count"}, "ends": {"exit", "4"}, "paused": {"run"}} {
		err := r.Start(ctx, cells.Spec{
			GUID: guid, App: "web", Index: 2, Image: img.Name, Args: append([]string{"/bin/app"}, args...), MemoryMB: 64, CPUWeight: 50,
			Attachment: cells.Attachment{GUID: guid, IP: netip.MustParseAddr("10.1.2.3"), Ports: []app.PortMapping{{Container: 8080, Host: 61001}}},
		})
		if err != nil {
			fmt.Println(err)
			return 1
		}
	}

	// This check never ends by itself.
	go r.ExecSync(ctx, "counts", []string{"/bin/app", "stubborn"})
	for all := ""; !strings.Contains(all, "\n/bin/app stubborn"); time.Sleep(10 * time.Millisecond) {
		all, _ = procs(r, "counts")
	}

	// The test closes our input once the container to pause has installed its signal handler.
	fmt.Println("started")
	_, _ = io.Copy(io.Discard, os.Stdin)

	if err := r.Pause(ctx, "paused"); err != nil {
		fmt.Println(err)
		return 1
	}

	// Attach never returns, so this container stays between create and start.
	_ = r.Start(ctx, cells.Spec{GUID: "half-made", App: "half", Image: img.Name, Args: []string{"/bin/app", "run"}, CPUWeight: 1})
	return 1
}

type hangingNetwork struct{ recordingNetwork }

func (n *hangingNetwork) Attach(ctx context.Context, l cells.Attachment, pid int) error {
	if l.GUID == "" {
		fmt.Println("ready")
		<-ctx.Done()
	}
	return nil
}

func TestSurvivesCrash(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	net := &recordingNetwork{}
	cfg.Network = net
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), "LATTICE_TEST_CHILD="+filepath.Dir(cfg.Root), "LATTICE_TEST_STATE="+cfg.State, "LATTICE_TEST_BIN="+bin)
	cmd.Stderr = os.Stderr

	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	s := bufio.NewScanner(stdout)
	if s.Scan() && s.Text() == "started" {
		outputReader(t, cfg, "paused", "running\n")
		stdin.Close()
		s.Scan()
	}
	if s.Text() != "ready" {
		t.Errorf("the first process says %q", s.Text())
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait() // it was killed

	r := open(t, cfg)
	before := lines(t, cfg, "counts")
	if e := wait(t, r, "ends"); e.Code != 4 {
		t.Errorf("got %+v, want code 4", e)
	}

	all, err := r.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(all) != 3 {
		t.Fatalf("got %+v, want the three that were started", all)
	}

	for _, c := range all {
		want := cells.Container{
			GUID: c.GUID, App: "web", Index: 2, Running: c.GUID == "counts", Started: c.Started,
			Attachment: cells.Attachment{
				GUID: c.GUID, IP: netip.MustParseAddr("10.1.2.3"), Ports: []app.PortMapping{{Container: 8080, Host: 61001}},
			},
		}
		if fmt.Sprint(c) != fmt.Sprint(want) || time.Since(c.Started) > time.Minute {
			t.Errorf("got %+v, want %+v", c, want)
		}
	}

	if len(net.restored) != 3 || strings.Join(net.calls, " ") != "restore release:half-made" {
		t.Errorf("network calls %v, restored %v", net.calls, net.restored)
	}
	for range 2 { // the cell doesn't know how far its last process has got
		if err := r.Resume(t.Context(), "paused"); err != nil {
			t.Error(err)
		}
	}

	if _, err := r.Stop(t.Context(), "paused", "SIGTERM", 20*time.Second); err != nil {
		t.Error(err)
	}
	if e := wait(t, r, "paused"); e.Code != 7 {
		t.Errorf("a paused container, once it went on: got %+v, want code 7", e)
	}
	if err := r.Resume(t.Context(), "paused"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("resuming a container that has ended: got %v", err)
	}

	// The check has ended with the process that was waiting for it.
	eventually(t, func() bool { return !runs(t, r, "counts", "stubborn") })

	// The output continues without a gap.
	eventually(t, func() bool { return lines(t, cfg, "counts") > before+10 })
	if _, err := r.Stop(t.Context(), "counts", "SIGTERM", 5*time.Second); err != nil {
		t.Fatal(err)
	}

	// A new container of the app shares its range of user IDs.
	start(t, r, "new", nil, "run")
	for _, guid := range []string{"counts", "ends", "paused", "new"} {
		if err := r.Remove(t.Context(), guid); err != nil {
			t.Fatal(err)
		}
	}

	for _, l := range leftovers(t, r, cfg) {
		t.Errorf("left behind: %s", l)
	}

	n := 0
	for line := range strings.Lines(loggedOutput(t, cfg, "counts")) {
		if line != itoa(n)+"\n" {
			t.Fatalf("line %d is %q", n, line)
		}
		n++
	}
}

func lines(t *testing.T, cfg containerd.Config, guid string) int {
	t.Helper()
	return strings.Count(loggedOutput(t, cfg, guid), "\n")
}

func TestOpenTwice(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	open(t, cfg)
	if _, err := containerd.Open(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "another process") {
		t.Errorf("got %v, want that somebody else is there", err)
	}
}

func TestReopen(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r, err := containerd.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Pull(t.Context(), imageName, nil); err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}

	r = open(t, cfg)
	// No Pull is needed: the image of the earlier process is still there.
	if err := r.Start(t.Context(),
		cells.Spec{GUID: "again", App: "a", Image: "bundled/" + imageName, Args: []string{"/bin/app", "exit", "0"}, CPUWeight: 1}); err != nil {
		t.Error(err)
	}
}

// Killing a shim also ends its container, and this is detected.
func TestShimDies(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	start(t, r, "orphan", nil, "run")

	procs, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}

	killed := false
	for _, p := range procs {
		b, err := os.ReadFile(p)
		if err != nil || !strings.Contains(string(b), "-address\x00"+cfg.State) {
			continue
		}

		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(p)))
		if err != nil {
			t.Fatal(err)
		}

		shim, err := os.FindProcess(pid)
		if err != nil {
			t.Fatal(err)
		}
		if err := shim.Kill(); err != nil {
			t.Fatal(err)
		}
		killed = true
	}
	if !killed {
		t.Fatal("no shim found")
	}
	if e := wait(t, r, "orphan"); e.Code == 0 || !e.ShimDied {
		t.Errorf("got %+v, want that it failed with its shim", e)
	}

	eventually(t, func() bool {
		all, err := r.List(t.Context())
		return err == nil && len(all) == 1 && !all[0].Running
	})

	if err := r.Remove(t.Context(), "orphan"); err != nil {
		t.Error(err)
	}
	for _, l := range leftovers(t, r, cfg) {
		t.Errorf("left behind: %s", l)
	}
}
