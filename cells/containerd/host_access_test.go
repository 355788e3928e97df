package containerd_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"tags.cncf.io/container-device-interface/pkg/cdi"

	"lattice/app"
	"lattice/cells"
	"lattice/test/porttest"
	"lattice/test/tier"
)

// TestHostFolders: a container's users map to the host's, except for root, and links don't
// lead out of the directory that the cell allows.
func TestHostFolders(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	top := t.TempDir()

	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	media := filepath.Join(top, "media")
	check(os.Mkdir(media, 0o755))
	check(os.Chown(media, 1000, 1000))
	check(os.WriteFile(filepath.Join(media, "film"), []byte("of user 1000"), 0o600))
	check(os.Chown(filepath.Join(media, "film"), 1000, 1000))
	check(os.WriteFile(filepath.Join(media, "key"), []byte("of root"), 0o600))
	check(os.WriteFile(filepath.Join(top, "outside"), []byte("outside"), 0o644))
	check(os.Symlink("../outside", filepath.Join(media, "link")))
	check(os.Symlink("film", filepath.Join(media, "inner")))

	mount := func(user string, dir string, readOnly bool) func(*cells.Spec) {
		return func(s *cells.Spec) {
			s.User = user
			s.HostMounts = []cells.HostMount{{Dir: dir, Root: media, Path: "/mnt", ReadOnly: readOnly}}
		}
	}

	run(t, r, "user", mount("1000", media, false), "cat", "/mnt/film")
	run(t, r, "writes", mount("1000", media, false), "write", "/mnt/new", "x")
	if got := owner(t, filepath.Join(media, "new")); !strings.HasPrefix(got, "1000:") {
		t.Errorf("what user 1000 wrote belongs to %s on the host", got)
	}

	run(t, r, "file", mount("1000", filepath.Join(media, "inner"), true), "cat", "/mnt")
	run(t, r, "created", mount("1000", filepath.Join(media, "a/b"), false), "write", "/mnt/x", "x")
	run(t, r, "root", mount("0", filepath.Join(media, "of-root"), false), "write", "/mnt/x", "x")
	if got := owner(t, filepath.Join(media, "of-root/x")); got != "65534:65534" {
		t.Errorf("what root wrote belongs to %s on the host", got)
	}

	fails := func(guid string, change func(*cells.Spec), args ...string) {
		t.Helper()
		start(t, r, guid, change, args...)
		if e := wait(t, r, guid); e.Code == 0 {
			t.Errorf("%s: %v worked", guid, args)
		}
	}

	fails("key", mount("0", media, false), "cat", "/mnt/key")
	for name, mode := range map[string]os.FileMode{"open": 0o777, "closed": 0o775, "given": 0o755} {
		dir := filepath.Join(media, name)
		check(errors.Join(os.Mkdir(dir, 0), os.Chmod(dir, mode), os.WriteFile(dir+"/script", nil, 0), os.Chmod(dir+"/script", 0o660)))
	}

	check(os.Chown(filepath.Join(media, "given"), 1000, 0))
	run(t, r, "given", mount("1000", filepath.Join(media, "given"), false), "write", "/mnt/x", "x")
	run(t, r, "open", mount("0", filepath.Join(media, "open"), false), "write", "/mnt/x", "x")
	if got := owner(t, filepath.Join(media, "open/x")); got != "65534:65534" {
		t.Errorf("what root wrote to a directory with mode 777 belongs to %s on the host", got)
	}

	fails("closed", mount("0", filepath.Join(media, "closed"), false), "write", "/mnt/x", "x")
	fails("open-write", mount("0", filepath.Join(media, "open"), false), "write", "/mnt/script", "x")
	fails("open-read", mount("0", filepath.Join(media, "open"), false), "cat", "/mnt/script")
	fails("read-only", mount("1000", media, true), "write", "/mnt/more", "x")

	err := tryStart(t, r, "link", mount("0", filepath.Join(media, "link"), true), "cat", "/mnt")
	if err == nil || !strings.Contains(err.Error(), "points outside") {
		t.Errorf("a link that leads out of the directory: %v", err)
	}
	if left, _ := filepath.Glob(cfg.State + "/mounts/*"); len(left) > 0 {
		t.Errorf("still mounted: %v", left)
	}
	if _, err := os.Stat(filepath.Join(media, "film")); err != nil {
		t.Error(err)
	}
}

// On hosts with systemd, mounts are shared: unmounting a copy also unmounts the original.
func TestHostKeepsItsMounts(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	top := t.TempDir()
	disk := filepath.Join(top, "disk")
	if err := unix.Mount("tmpfs", top, "tmpfs", 0, "mode=755"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Unmount(top, unix.MNT_DETACH) })

	err := errors.Join(unix.Mount("", top, "", unix.MS_SHARED, ""), os.Mkdir(disk, 0o755),
		unix.Mount("tmpfs", disk, "tmpfs", 0, "mode=755"), os.WriteFile(filepath.Join(disk, "film"), nil, 0o644))
	if err != nil {
		t.Fatal(err)
	}

	for _, privileged := range []bool{false, true} {
		run(t, r, fmt.Sprint("privileged-", privileged), func(s *cells.Spec) {
			s.Privileged = privileged
			s.HostMounts = []cells.HostMount{{Dir: top, Root: top, Path: "/mnt"}}
		}, "cat", "/mnt/disk/film")
		if _, err := os.Stat(filepath.Join(disk, "film")); err != nil {
			t.Fatalf("privileged %t: the host has lost its disk: %v", privileged, err)
		}
	}
}

// TestDevices: a device has its own numbers and belongs to the user of the container, whatever
// the host has at its path.
func TestDevices(t *testing.T) {
	tier.Integration(t)
	dirs := cdi.DefaultSpecDirs
	cdi.DefaultSpecDirs = []string{t.TempDir()}
	defer func() { cdi.DefaultSpecDirs = dirs }()

	file := `{"cdiVersion": "0.6.0", "kind": "acme.example/gpu", "devices": [
		{"name": "0", "containerEdits": {"env": ["GPU=0"], "deviceNodes": [{"path": "/dev/acme0", "hostPath": "/dev/zero"}]}},
		{"name": "1", "containerEdits": {"env": ["GPU=1"], "deviceNodes": [{"path": "/dev/acme1", "hostPath": "/dev/zero"}]}}]}`
	if err := os.WriteFile(filepath.Join(cdi.DefaultSpecDirs[0], "acme.json"), []byte(file), 0o644); err != nil {
		t.Fatal(err)
	}

	cfg := config(t)
	r := open(t, cfg)
	with := func(devices ...string) func(*cells.Spec) {
		return func(s *cells.Spec) { s.User, s.ContainerOptions = "1000", app.ContainerOptions{Devices: devices} }
	}
	for i, devices := range [][]string{{"acme.example/gpu=0"}, {"gpu"}, {"gpu=all"}} {
		start(t, r, fmt.Sprint("gpu-", i), with(devices...), "head", fmt.Sprint("/dev/acme", i%2))
		if e := wait(t, r, fmt.Sprint("gpu-", i)); e.Code != 0 { // of two GPUs, the one without users is chosen
			t.Errorf("%v: exit code %d", devices, e.Code)
		}
	}

	run(t, r, "path", with("/dev/full:/dev/none:r"), "head", "/dev/none")
	if err := tryStart(t, r, "many", with("gpu=3"), "run"); err == nil || !strings.Contains(err.Error(), "the cell has 2 GPUs") {
		t.Errorf("more GPUs than there are: %v", err)
	}
	if err := tryStart(t, r, "none", with("/dev/missing"), "run"); err == nil || !strings.Contains(err.Error(), "doesn't exist") {
		t.Errorf("a missing device: %v", err)
	}
}

func TestHostNetwork(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	port := porttest.Reserve(t)
	start(t, r, "host", func(s *cells.Spec) {
		s.Attachment = cells.Attachment{GUID: "host", IP: netip.MustParseAddr("127.0.0.1"), HostNetwork: true}
	}, "serve", fmt.Sprint(port))

	eventually(t, func() bool {
		resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d", port))
		if err == nil {
			resp.Body.Close()
		}
		return err == nil
	})
}
