package containerd_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/containerd"
	"lattice/test/tier"
)

// Checks don't go through the shim, and must still have no more rights than the container's first process.
func TestChecksAreConfinedLikeTheApp(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	start(t, r, "confined", func(s *cells.Spec) { s.User = "alice" }, "run")

	read := func(path string) string {
		code, out, err := r.ExecSync(t.Context(), "confined", []string{"/bin/app", "cat", path})
		if code != 0 || err != nil {
			t.Fatalf("%s: got %d %q %v", path, code, out, err)
		}
		return out
	}
	rights := func(status string) (fields string) {
		for line := range strings.Lines(status) {
			for _, prefix := range []string{"Uid", "Gid", "Groups", "Cap", "NoNewPrivs", "Seccomp"} {
				if strings.HasPrefix(line, prefix) {
					fields += line
				}
			}
		}
		return fields
	}

	check, first := rights(read("/proc/self/status")), rights(read("/proc/1/status"))
	if check != first || !strings.Contains(check, "Seccomp:\t2") {
		t.Errorf("a check has\n%s\nand the app has\n%s", check, first)
	}
	for _, name := range []string{"cgroup", "uid_map", "oom_score_adj", "limits"} {
		if check, first := read("/proc/self/"+name), read("/proc/1/"+name); check != first {
			t.Errorf("%s: a check has %q, and the app %q", name, check, first)
		}
	}
	if input := read("/dev/stdin"); input != "" {
		t.Errorf("a check can read %q from its input", input)
	}
}

// runc's own failures have the exit code 255, which a command may have, too.
func TestChecksTellTheirFailureFromRuncs(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	start(t, r, "failing", func(*cells.Spec) {}, "run")
	command := []string{"/bin/app", "exit", "255"}
	if code, _, err := r.ExecSync(t.Context(), "failing", command); code != 255 || err != nil {
		t.Errorf("got %d and %v, want 255", code, err)
	}

	start(t, r, "ended", func(*cells.Spec) {}, "exit", "0")
	if _, err := r.Wait(t.Context(), "ended"); err != nil {
		t.Fatal(err)
	}
	if _, _, err := r.ExecSync(t.Context(), "ended", command); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("in a container that has ended: got %v, want ErrNotFound", err)
	}
}

func TestChecksCantOutstayTheirTime(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	start(t, r, "jail", nil, "run")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, _, err := r.ExecSync(ctx, "jail", []string{"/bin/app", "jailer"})
		ended <- err
	}()

	eventually(t, func() bool { return runs(t, r, "jail", "sleep") })
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want Canceled", err)
	}
	eventually(t, func() bool { return !runs(t, r, "jail", "jailer") && !runs(t, r, "jail", "sleep") })
}

// runs reports whether a container has a process with a word in its command line.
func runs(t *testing.T, r *containerd.Runtime, guid, word string) bool {
	t.Helper()
	all, err := procs(r, guid)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(all, word)
}
