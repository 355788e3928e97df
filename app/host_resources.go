package app

import (
	"path"
	"slices"
	"strconv"
	"strings"
)

// HostResources are the parts of the host that a cell lets apps use.
type HostResources struct {
	Paths   []string `json:"paths,omitempty"`   // directories with their contents, devices and files; read-only with :ro
	Devices []string `json:"devices,omitempty"` // names of the Container Device Interface, such as nvidia.com/gpu=0
	Network bool     `json:"network,omitempty"` // apps may run in the host's network

	Shared []string `json:"shared,omitempty"` // the Paths that have the same files on every cell that declares them shared

	// Socket is the abstract Unix socket on which the cell answers each GrantRequest, or empty if the cell issues no
	// grants.
	Socket string `json:"socket,omitempty"`
}

// Equal reports whether r and o are the same.
func (r HostResources) Equal(o HostResources) bool {
	return slices.Equal(r.Paths, o.Paths) && slices.Equal(r.Devices, o.Devices) && r.Network == o.Network && r.Socket == o.Socket &&
		slices.Equal(r.Shared, o.Shared)
}

// IsShared reports whether a clean, absolute path is on storage that the cell shares with others.
func (r HostResources) IsShared(name string) bool {
	return slices.ContainsFunc(r.Shared, func(dir string) bool { return IsWithin(name, dir) })
}

// AllowedPath returns the entry of r.Paths that lets an app use a host path, without the :ro suffix, or "" if no entry
// does. Read-only entries are ignored if write is set.
func (r HostResources) AllowedPath(name string, write bool) string {
	for _, allowed := range r.Paths {
		dir, readOnly := strings.CutSuffix(allowed, ":ro")
		if (!readOnly || !write) && IsWithin(name, dir) {
			return dir
		}
	}
	return ""
}

// WritablePaths returns the entries of r.Paths in which apps may write.
func (r HostResources) WritablePaths() []string {
	return slices.DeleteFunc(slices.Clone(r.Paths), func(p string) bool { return strings.HasSuffix(p, ":ro") })
}

// GPUs returns the names of the cell's GPUs, in order.
func (r HostResources) GPUs() []string {
	return slices.DeleteFunc(slices.Clone(r.Devices), func(name string) bool {
		kind, device, _ := strings.Cut(name, "=")
		return !strings.HasSuffix(kind, "/gpu") || device == "all" // "all" stands for the others
	})
}

// AllGPUs is the Device.GPUs that stands for all GPUs of a cell.
const AllGPUs = -1

// A Device is a device of the host that an app uses. One of Path, Name and GPUs is set.
type Device struct {
	Path   string // on the host: a device, or a directory with devices such as /dev/dri
	Target string // in the container
	Access string // any of r, w and m (mknod)

	Name string // of the Container Device Interface, such as nvidia.com/gpu=0

	GPUs int // how many, or AllGPUs
}

var (
	deviceAccess = lazyRegexp(`^[rwm]{1,3}$`)
	deviceName   = lazyRegexp(`^[A-Za-z][\w.-]*/[A-Za-z][\w-]*=[A-Za-z0-9][\w.:-]*$`)
)

// ParseDevice parses PATH[:TARGET][:ACCESS], as in Docker, a name of the Container Device
// Interface, or gpu[=N], where N may be all. Errors are ErrInvalid.
func ParseDevice(text string) (Device, error) {
	if deviceName().MatchString(text) {
		return Device{Name: text}, nil
	}

	if kind, count, _ := strings.Cut(text, "="); kind == "gpu" {
		switch n, err := strconv.Atoi(count); {
		case text == "gpu":
			return Device{GPUs: 1}, nil
		case count == "all":
			return Device{GPUs: AllGPUs}, nil
		case err == nil && n > 0:
			return Device{GPUs: n}, nil
		}
		return Device{}, Invalid("invalid number of GPUs %s: use gpu=1 or gpu=all", quote(text))
	}

	parts := strings.Split(text, ":")
	d := Device{Path: parts[0], Target: parts[0], Access: "rwm"}
	if last := len(parts) - 1; last > 0 && deviceAccess().MatchString(parts[last]) {
		d.Access = parts[last]
		parts = parts[:last]
	}
	if len(parts) == 2 {
		d.Target = parts[1]
	}
	if len(parts) > 2 || !isDevicePath(d.Path) || !isDevicePath(d.Target) {
		return Device{}, Invalid("invalid device %s: use a path such as /dev/ttyUSB0, a name such as nvidia.com/gpu=0, or gpu=1", quote(text))
	}
	return d, nil
}

func isDevicePath(p string) bool {
	return strings.HasPrefix(p, "/dev/") && path.Clean(p) == p && len(p) <= MaxPathBytes && !strings.ContainsFunc(p, isControl)
}

// IsHarmless reports whether any app may use the device. A harmless device has the same path on every Linux host, is
// open to all users, and only gives access to the container's own network or mounts.
func (d Device) IsHarmless() bool { return d.Path == "/dev/net/tun" || d.Path == "/dev/fuse" }

// UsesHost reports whether the containers use host resources that the cell's owner has to allow, not counting
// privileges.
func (s *Spec) UsesHost() bool {
	return s.HostNetwork || len(s.Devices) > 0 || slices.ContainsFunc(s.Volumes, Volume.IsHostPath)
}

// UnmetHostResource returns the first thing that the containers use of the host and r doesn't
// have, such as "the device nvidia.com/gpu=0", or "".
func (s *Spec) UnmetHostResource(r HostResources) string {
	_, lack := s.hostObstacle(r)
	return lack
}

func (s *Spec) hostObstacle(r HostResources) (_ Obstacle, lack string) {
	if s.HostNetwork && !r.Network {
		return ObstacleHostAccess, "permission to use the host's network"
	}
	for _, v := range s.Volumes {
		if v.IsHostPath() && !v.IsGranted() && r.AllowedPath(v.Source, !v.ReadOnly) == "" {
			return ObstacleHostAccess, "permission to use " + v.Source
		}
	}

	for _, text := range s.Devices {
		d, err := ParseDevice(text)
		switch gpus := len(r.GPUs()); {
		case err != nil || d.IsHarmless():
		case d.Path != "" && r.AllowedPath(d.Path, strings.Contains(d.Access, "w")) == "":
			return ObstacleHostAccess, "permission to use " + d.Path
		case d.Name != "" && !slices.Contains(r.Devices, d.Name):
			return ObstacleOther, "the device " + d.Name
		case d.GPUs != 0 && gpus == 0:
			return ObstacleOther, "a GPU"
		case d.GPUs > gpus:
			return ObstacleOther, strconv.Itoa(d.GPUs) + " GPUs"
		}
	}

	return "", ""
}

func (p *problems) devices(devices []string) {
	if len(devices) > MaxContainerOptions {
		p.add("too many devices: %d (maximum %d)", len(devices), MaxContainerOptions)
		return
	}
	for _, text := range devices {
		if _, err := ParseDevice(text); err != nil {
			p.add("%s", err)
		}
	}
}
