package containerd_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"lattice/cells"
	"lattice/cells/containerd"
	"lattice/test/needs"
)

// bin is the directory of the programs that the tests need, filled by needsPrograms.
var bin string

func TestMain(m *testing.M) {
	if dir := os.Getenv("LATTICE_TEST_CHILD"); dir != "" {
		os.Exit(child(dir))
	}
	if os.Getenv("LATTICE_TEST_SLEEP") != "" {
		time.Sleep(time.Minute)
		os.Exit(0)
	}

	var err error
	if bin, err = os.MkdirTemp("", "lattice-containerd-"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(bin)

	debug.SetGCPercent(400) // the heap is small, so by default the collector would run all the time
	m.Run()
}

// needsPrograms fills bin, or skips the test if containers can't run.
func needsPrograms(t testing.TB) {
	t.Helper()
	needs.Root(t)
	if err := buildProgramsOnce(); err != nil {
		t.Fatal(err)
	}
}

var buildProgramsOnce = sync.OnceValue(func() error { return buildPrograms(bin) })

func buildPrograms(dir string) error {
	builds := []struct {
		name, pkg, tags, ldflags, cgo string
	}{
		{"runc", "github.com/opencontainers/runc", "seccomp netgo osusergo runc_nocriu urfave_cli_no_docs", "-s -w -extldflags -static", "1"},
		{"lattice-shim", "lattice/cells/shim", "no_grpc", "-s -w", "0"},
		{"lattice-helper", "lattice/cells/helper", "", "-s -w", "0"},
		{"lattice-netd", "lattice/cells/netd", "", "-s -w", "0"},
		{"app", "./testdata/app", "", "-s -w", "0"},
	}
	for _, b := range builds {
		cmd := exec.Command("go", "build", "-trimpath", "-tags", b.tags, "-ldflags", b.ldflags, "-o", filepath.Join(dir, b.name), b.pkg)
		cmd.Env = append(os.Environ(), "CGO_ENABLED="+b.cgo)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("build %s for the tests (runc needs gcc and libseccomp-dev): %w\n%s", b.pkg, err, out)
		}
	}

	if out, err := exec.Command("cc", "-std=gnu11", "-O2", "-Wall", "-Wextra", "-Werror", "-static",
		"-o", filepath.Join(dir, "lattice-init"), "../init/init.c").CombinedOutput(); err != nil {
		return fmt.Errorf("build lattice-init for the tests: %w\n%s", err, out)
	}
	return nil
}

// config returns the configuration of an installation with new directories.
func config(t testing.TB) containerd.Config {
	t.Helper()
	needsPrograms(t)
	state, err := os.MkdirTemp("/run", "lattice-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(state); err != nil {
			t.Error(err)
		}
	})
	return configIn(t.TempDir(), state)
}

func configIn(root, state string) containerd.Config {
	level := slog.LevelWarn
	if os.Getenv("LATTICE_TEST_DEBUG") != "" {
		level = slog.LevelDebug
	}

	return containerd.Config{
		Root:    filepath.Join(root, "containerd"),
		State:   state,
		Bin:     bin,
		LogRoot: filepath.Join(root, "logs"),
		Bundled: bundled(),
		Registry: func() (*url.URL, http.RoundTripper) {
			return &url.URL{Scheme: "http", Host: "brain.invalid"}, directRegistry{}
		},
		Log: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})),
	}
}

// directRegistry replaces the brain's registry: it forwards requests to the
// original registry.
type directRegistry struct{}

func (directRegistry) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Host = r.URL.Query().Get("ns")
	r.Host = r.URL.Host
	return http.DefaultTransport.RoundTrip(r)
}

// open opens a runtime. It is removed with all containers at the end of the
// test.
func open(t testing.TB, cfg containerd.Config) *containerd.Runtime {
	t.Helper()
	r, err := containerd.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()

		all, err := r.List(ctx)
		if err != nil {
			t.Error(err)
		}

		for _, c := range all {
			if err := r.Remove(ctx, c.GUID); err != nil {
				t.Error(err)
			}
		}

		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
	return r
}

// start pulls the test image and runs a command in a new container.
func start(t testing.TB, r *containerd.Runtime, guid string, change func(*cells.Spec), args ...string) {
	t.Helper()
	if err := tryStart(t, r, guid, change, args...); err != nil {
		t.Fatal(err)
	}
}

func tryStart(t testing.TB, r *containerd.Runtime, guid string, change func(*cells.Spec), args ...string) error {
	t.Helper()
	img, err := r.Pull(t.Context(), imageName, nil)
	if err != nil {
		t.Fatal(err)
	}

	s := cells.Spec{
		GUID: guid, App: "web", Image: img.Name, Args: append([]string{"/bin/app"}, args...),
		Env: []string{"PORT=8080"}, MemoryMB: 64, CPUWeight: 100, MaxPIDs: 100, Attachment: cells.Attachment{GUID: guid},
	}
	if change != nil {
		change(&s)
	}
	return r.Start(t.Context(), s)
}

// wait returns the exit status of the container.
func wait(t testing.TB, r *containerd.Runtime, guid string) cells.Exit {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	e, err := r.Wait(ctx, guid)
	if err != nil {
		t.Fatal(err)
	}
	return e
}
