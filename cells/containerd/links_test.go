package containerd_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/containerd"
	"lattice/test/tier"
)

// These tests try to make the cell, which is root, use a file of the host for a user.

func mustAll(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// uploadArchive uploads config files that ltc would never make.
func uploadArchive(t *testing.T, cfg containerd.Config, r *containerd.Runtime, path string, entries ...tar.Header) cells.File {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range entries {
		h.Mode = 0o755
		mustAll(t, w.WriteHeader(&h))
	}

	mustAll(t, w.Close())
	img := must(mutate.AppendLayers(mutate.MediaType(empty.Image, types.OCIManifestSchema1),
		static.NewLayer(b.Bytes(), types.OCIUncompressedLayer)))
	digest := must(img.Digest()).String()
	at, _ := cfg.Registry()
	mustAll(t, remote.Write(must(name.ParseReference(at.Host+"/"+app.FilesRepo+"@"+digest)), img, remote.WithTransport(http.DefaultTransport)))
	return cells.File{Image: must(r.Pull(t.Context(), app.FilesImage(digest), nil)).Name, Path: path, Mode: 0o666}
}

func TestConfigFilesStayInTheContainer(t *testing.T) {
	tier.Integration(t)
	cfg, _ := fileRegistry(t)
	r := open(t, cfg)
	host := t.TempDir()
	dir := tar.Header{Name: "content/", Typeflag: tar.TypeDir}
	link := func(name, target string) tar.Header {
		return tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: target}
	}
	second := uploadArchive(t, cfg, r, "/second", tar.Header{Name: "marker"})

	for guid, entries := range map[string][]tar.Header{
		"is-link":     {link("content", host)},
		"next-file":   {link("content", "."), link("content/file-1", host)},
		"from-inside": {dir, link("content/up", ".."), link("content/up/file-1", host)},
		"etc-hosts":   {dir, link("content/up", ".."), link("content/up/hosts", host)},
		"hard-link":   {dir, link("content/up", ".."), {Name: "content/h", Typeflag: tar.TypeLink, Linkname: "content/up/hosts"}},
		"pipe":        {{Name: "content", Typeflag: tar.TypeFifo}},
		"nothing":     {},
	} {
		first := uploadArchive(t, cfg, r, "/first", entries...)
		err := tryStart(t, r, guid, func(s *cells.Spec) { s.Files = []cells.File{first, second} }, "exit", "0")
		if err == nil || !strings.Contains(err.Error(), "config file /first") {
			t.Errorf("%s: got %v, want that the config file is refused", guid, err)
		}
	}

	harmless := uploadArchive(t, cfg, r, "/first", dir, link("content/host", host), link("content/app", "/bin/app"))
	run(t, r, "harmless", func(s *cells.Spec) { s.Files = []cells.File{harmless} }, "head", "/first/app")
	if got := must(os.ReadDir(host)); len(got) > 0 || owner(t, host) != "0:0" {
		t.Errorf("the host's directory has %v and belongs to %s", got, owner(t, host))
	}
}

func TestResultFileInVolume(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	volume := filepath.Join(t.TempDir(), "web.data.0.0123456789")
	host := t.TempDir()
	writeFile(t, host+"/result", "marker")
	writeFile(t, volume+"/dir/result", "result")
	mustAll(t, os.Symlink(host, volume+"/link"), os.Symlink("/v/dir", volume+"/absolute"), os.Symlink("../etc", volume+"/etc"))
	start(t, r, "task", withMounts("web", cells.Mount{Dir: volume, Path: "/v"}), "exit", "0")
	for path, want := range map[string]string{"/v/absolute/result": "result", "/v/etc/group": "root:x:0:", "/v/link/result": ""} {
		if got, err := r.ReadFile(t.Context(), "task", path, 1000); (err != nil) != (want == "") || !strings.HasPrefix(string(got), want) {
			t.Errorf("%s: got %q, %v, want %q", path, got, err, want)
		}
	}

	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() { // as another container with the volume could
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			default:
				_ = unix.Renameat2(unix.AT_FDCWD, volume+"/dir", unix.AT_FDCWD, volume+"/link", unix.RENAME_EXCHANGE)
			}
		}
	}()
	defer func() { close(stop); <-stopped }()

	for range 100 {
		if got, _ := r.ReadFile(t.Context(), "task", "/v/dir/result", 100); string(got) == "marker" {
			t.Fatal("a file of the host was read")
		}
	}
}

func TestHugeResolvConf(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	start(t, r, "web", nil, "run")
	mustAll(t, os.Truncate(filepath.Join(cfg.Root, "containers/web/resolv.conf"), 1<<40)) // as the container can
	if ns, err := r.NetNS(t.Context(), "web"); err != nil || len(ns.Nameservers) == 0 {
		t.Errorf("got %+v, %v", ns, err)
	}
}

func TestAllowedPathReplacedByLink(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	top := must(filepath.EvalSymlinks(t.TempDir()))
	writeFile(t, top+"/private/marker", "marker")
	writeFile(t, top+"/disk/media/film", "film")
	mustAll(t, os.Chmod(top+"/disk/media/film", 0o644),
		os.Symlink("disk/media", top+"/media"), os.Symlink("../../private", top+"/media/inner"))

	mount := func(root string) func(*cells.Spec) {
		return func(s *cells.Spec) {
			s.HostMounts = []cells.HostMount{{Dir: root, Root: root, Writable: []string{root, top + "/media"}, Path: "/mnt"}}
		}
	}

	run(t, r, "owners-link", mount(top+"/media"), "cat", "/mnt/film")
	for i, root := range []string{top + "/media/inner", top + "/disk/media/inner"} {
		err := tryStart(t, r, fmt.Sprint("link-", i), mount(root), "exit", "0")
		if err == nil || !strings.Contains(err.Error(), "which apps can change") {
			t.Errorf("%s: got %v", root, err)
		}
	}
}

func TestReadOnlyHostMountWithDiskInIt(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	top := t.TempDir()
	disk := filepath.Join(top, "disk")
	mustAll(t, os.Chmod(top, 0o755), os.Mkdir(disk, 0o755), unix.Mount("tmpfs", disk, "tmpfs", 0, "uid=1000,gid=1000"))
	t.Cleanup(func() { unix.Unmount(disk, unix.MNT_DETACH) })

	for _, readOnly := range []bool{true, false} {
		guid := fmt.Sprint("read-only-", readOnly)
		start(t, r, guid, func(s *cells.Spec) {
			s.User = "1000"
			s.HostMounts = []cells.HostMount{{Dir: top, Root: top, Path: "/mnt", ReadOnly: readOnly}}
		}, "write", "/mnt/disk/marker", "x")
		if e := wait(t, r, guid); (e.Code != 0) != readOnly {
			t.Errorf("%s: writing has ended with code %d", guid, e.Code)
		}
	}
}

func TestDeviceBehindLink(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	dir := must(os.MkdirTemp("/dev/shm", "lattice-test-"))
	t.Cleanup(func() { os.RemoveAll(dir) })

	mustAll(t, os.Symlink("/dev/zero", dir+"/of-root"), os.Symlink("/dev/zero", dir+"/of-app"), os.Symlink("/dev", dir+"/dev"),
		os.Lchown(dir+"/of-app", 1000, 1000), os.Lchown(dir+"/dev", 1000, 1000))
	with := func(name string) func(*cells.Spec) {
		return func(s *cells.Spec) { s.Devices = []string{dir + "/" + name + ":/dev/marker"} }
	}
	run(t, r, "udev", with("of-root"), "head", "/dev/marker")

	for i, name := range []string{"of-app", "dev/zero"} {
		err := tryStart(t, r, fmt.Sprint("link-", i), with(name), "exit", "0")
		if err == nil || !strings.Contains(err.Error(), "doesn't belong to root") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
