package containerd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/mount"
	"golang.org/x/sys/unix"

	"lattice/cells"
	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

// A volume is a host directory that is mounted at path in the container.
type volume struct {
	path string
	dir  string
}

// writeEtcFiles writes the container's /etc/hosts, /etc/hostname and
// /etc/resolv.conf.
func (r *Runtime) writeEtcFiles(s cells.Spec, uidBase uint32) error {
	dir, err := safefs.Make(r.containerDir(s.GUID), 0o711)
	if err != nil {
		return fmt.Errorf("create the container's directory: %w", err)
	}
	defer dir.Close()

	if s.Kept != "" {
		if err := writeOwned(dir, dockerEnv, nil, 0o755, int(uidBase), int(uidBase)); err != nil {
			return fmt.Errorf("write the container's files: %w", err)
		}
	}
	if s.Attachment.NetworkOf != "" {
		return r.linkEtcFiles(s)
	}

	resolv, err := resolvConf(dir, s)
	if err != nil {
		return err
	}

	name := hostname(s)
	ip := s.Attachment.IP
	if !ip.IsValid() {
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}

	// Containers have no IPv6 except on their loopback. Most programs listen on IPv4 only, and many
	// clients would try only the first address of localhost.
	hosts := "127.0.0.1 localhost\n::1 ip6-localhost ip6-loopback\n" + ip.String() + " " + hostsNames(name, s.DomainName) + "\n"
	for _, extra := range slices.Sorted(maps.Keys(s.ExtraHosts)) {
		for ip := range strings.SplitSeq(s.ExtraHosts[extra], ",") {
			hosts += ip + " " + extra + "\n"
		}
	}

	for file, text := range map[string]string{
		"hostname":    name + "\n",
		"hosts":       hosts,
		"resolv.conf": resolv,
	} {
		if err := writeOwned(dir, file, []byte(text), 0o644, int(uidBase), int(uidBase)); err != nil {
			return fmt.Errorf("write the container's files: %w", err)
		}
	}
	return nil
}

// hostsNames returns the names on a container's own line of /etc/hosts: its full name, and the first label of that.
func hostsNames(host, domain string) string {
	if domain != "" {
		host += "." + domain
	}
	if short, _, ok := strings.Cut(host, "."); ok {
		return host + " " + short
	}
	return host
}

// writeOwned creates a file for a user of a container, given by the host's IDs.
func writeOwned(dir *safefs.Dir, name string, content []byte, mode fs.FileMode, uid, gid int) error {
	if err := dir.WriteFile(name, bytes.NewReader(content)); err != nil {
		return err
	}
	return errors.Join(dir.Lchown(name, uid, gid), dir.Chmod(name, mode))
}

// readHostFile reads a part of the host's configuration. A missing file counts as empty.
func readHostFile(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// hostResolvConf returns the part of the host's resolv.conf that also works in
// another network namespace.
func hostResolvConf() (string, error) {
	// The second file contains the upstream servers of systemd-resolved.
	for _, file := range []string{"/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"} {
		b, err := readHostFile(file)
		if err != nil {
			return "", fmt.Errorf("read the host's resolv.conf: %w", err)
		}
		if text, usable := withoutLoopback(b); usable {
			return text, nil
		}
	}
	return "nameserver 8.8.8.8\nnameserver 8.8.4.4\n", nil
}

// withoutLoopback removes the nameservers that are only reachable from the
// host. usable reports whether any are left.
func withoutLoopback(conf []byte) (text string, usable bool) {
	var out strings.Builder
	for s := bufio.NewScanner(bytes.NewReader(conf)); s.Scan(); {
		f := strings.Fields(s.Text())
		if len(f) >= 2 && f[0] == "nameserver" {
			ip, err := netip.ParseAddr(f[1])
			if err != nil || ip.IsLoopback() {
				continue
			}
			usable = true
		}
		out.WriteString(s.Text() + "\n")
	}

	return out.String(), usable
}

// createVolumes creates a directory for each of s.Volumes. Each directory gets a copy of the image's content at that
// path, or else is empty and belongs to the container's root.
func (r *Runtime) createVolumes(ctx context.Context, s cells.Spec, img *image, uidBase uint32) ([]volume, error) {
	if len(s.Volumes) == 0 {
		return nil, nil
	}

	var vols []volume
	err := r.withRootfs(ctx, s.GUID, img, func(root *safefs.Dir) (err error) {
		for i, p := range s.Volumes {
			name := fmt.Sprintf("volume-%d", i)
			v := volume{path: filepath.Clean("/" + p), dir: filepath.Join(r.containerDir(s.GUID), name)}
			if v.path == "/" {
				return errors.New("/ can't be a volume")
			}
			if v.dir, err = r.ownFile(s, name, func() error { return r.createVolume(ctx, s, v, root, uidBase) }); err != nil {
				return fmt.Errorf("volume %s: %w", v.path, err)
			}
			vols = append(vols, v)
		}

		return nil
	})
	return vols, err
}

func (r *Runtime) createVolume(ctx context.Context, s cells.Spec, v volume, image *safefs.Dir, uidBase uint32) error {
	dir, err := safefs.Make(v.dir, 0o755)
	if err != nil {
		return err
	}
	defer dir.Close()

	content, err := r.openFirstContent(s, image, v.path)
	if content != nil {
		defer content.Close()
		err = tarball.Copy(dir, content)
	}
	if err != nil {
		return err
	}
	return changeOwners(ctx, dir, uidBase, func(id uint32) int { return hostID(uidBase, int(id)) })
}

// openInImage opens a directory of an image, or returns nil if there is no directory at that path.
func openInImage(image *safefs.Dir, path string) (*safefs.Dir, error) {
	name, err := image.Resolve(path)
	if isMissing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	dir, err := image.OpenDir(name)
	if isMissing(err) {
		return nil, nil
	}
	return dir, err
}

// isMissing reports whether err says that a path doesn't exist.
func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) }

// withRootfs mounts the image read-only and calls f with the directory.
func (r *Runtime) withRootfs(ctx context.Context, guid string, img *image, f func(root *safefs.Dir) error) error {
	ctx, done, err := r.client.WithLease(ctx) // protects the view from garbage collection
	if err != nil {
		return fmt.Errorf("read files of image %s: %w", img.Name, err)
	}

	if err := errors.Join(r.withView(ctx, "view-"+guid, img, f), done(context.WithoutCancel(ctx))); err != nil {
		return fmt.Errorf("read files of image %s: %w", img.Name, err)
	}
	return nil
}

// withView calls f with a view of the image, which has the given key for that time.
func (r *Runtime) withView(ctx context.Context, key string, img *image, f func(root *safefs.Dir) error) error {
	sn := r.client.SnapshotService(r.snapshotter)
	mounts, err := sn.View(ctx, key, img.parent)
	if err != nil {
		return err
	}
	return errors.Join(withMounted(ctx, mounts, f), sn.Remove(context.WithoutCancel(ctx), key))
}

// withMounted mounts a file system read-only and calls f with it.
func withMounted(ctx context.Context, mounts []mount.Mount, f func(root *safefs.Dir) error) error {
	var inside error // kept from containerd, which would add the host's mount point to what users are told
	err := mount.WithReadonlyTempMount(ctx, mounts, func(root string) error {
		inside = safefs.In(root, f)
		return nil
	})
	return errors.Join(inside, err)
}
