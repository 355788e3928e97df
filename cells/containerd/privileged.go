package containerd

import (
	"fmt"
	"slices"

	"github.com/containerd/containerd/v2/pkg/cap"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// makePrivileged removes the isolation from the host, like Docker's --privileged: the container uses the host's user
// IDs, root has all capabilities of the host's root, and all devices are accessible. The container still has separate
// processes, network, mounts and limits.
func makePrivileged(s *specs.Spec) error {
	all, err := cap.Current()
	if err != nil {
		return fmt.Errorf("get the capabilities of root: %w", err)
	}

	devices, err := oci.HostDevices()
	if err != nil {
		return fmt.Errorf("list the host's devices: %w", err)
	}

	s.Process.NoNewPrivileges = false
	s.Process.Capabilities = &specs.LinuxCapabilities{Bounding: all, Permitted: all, Effective: all}
	l := s.Linux
	l.UIDMappings = nil
	l.GIDMappings = nil
	l.MaskedPaths = nil
	l.ReadonlyPaths = nil
	l.Namespaces = slices.DeleteFunc(l.Namespaces, func(n specs.LinuxNamespace) bool { return n.Type == specs.UserNamespace })
	l.Devices = devices
	l.Resources.Devices = []specs.LinuxDeviceCgroup{{Allow: true, Access: "rwm"}}

	for i := range s.Mounts {
		m := &s.Mounts[i]
		if m.Type == "sysfs" || m.Type == "cgroup" {
			m.Options = slices.DeleteFunc(slices.Clone(m.Options), func(o string) bool { return o == "ro" })
		}
	}
	return nil
}
