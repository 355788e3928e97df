package containerd

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"lattice/cells"
	"lattice/internal/safefs"
)

// linkEtcFiles gives a container the /etc files of the container that owns the shared network. A VPN client, for
// example, names another DNS server there at run time.
func (r *Runtime) linkEtcFiles(s cells.Spec) error {
	return safefs.In(filepath.Dir(r.containerDir(s.GUID)), func(containers *safefs.Dir) error {
		for _, name := range etcFiles {
			if err := containers.Link(filepath.Join(s.Attachment.NetworkOf, name), filepath.Join(s.GUID, name)); err != nil {
				return fmt.Errorf("share the files of the network: %w", err)
			}
		}
		return nil
	})
}

// joinNetwork runs the container in the network of a process, which belongs to the user namespace of
// another container. So only the host can mount a /sys that shows it. removeHostMounts must be called once
// runc has mounted that.
func (r *Runtime) joinNetwork(spec *specs.Spec, guid string, pid int) error {
	ns := fmt.Sprintf("/proc/%d/ns/net", pid)
	for i, n := range spec.Linux.Namespaces {
		if n.Type == specs.NetworkNamespace {
			spec.Linux.Namespaces[i].Path = ns
		}
	}

	// the other container has set them
	maps.DeleteFunc(spec.Linux.Sysctl, func(name, _ string) bool { return strings.HasPrefix(name, "net.") })
	target := filepath.Join(r.hostMountsDir(), guid+"-sys")
	if err := errors.Join(os.MkdirAll(target, 0o711), mountSysfs(ns, target)); err != nil {
		return fmt.Errorf("mount /sys of the network: %w", err)
	}

	for i, m := range spec.Mounts {
		if m.Type == "sysfs" {
			spec.Mounts[i].Type = "bind"
			spec.Mounts[i].Source = target
			spec.Mounts[i].Options = append(slices.Clone(m.Options), "bind")
		}
	}
	return nil
}

// mountSysfs mounts a sysfs that shows a network namespace.
func mountSysfs(ns, target string) error {
	f, err := os.Open(ns)
	if err != nil {
		return err
	}
	defer f.Close()

	done := make(chan error)
	go func() {
		runtime.LockOSThread() // for good, so that the thread ends with the goroutine
		if err := unix.Setns(int(f.Fd()), unix.CLONE_NEWNET); err != nil {
			done <- err
			return
		}
		done <- unix.Mount("sysfs", target, "sysfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
	}()
	return <-done
}
