package containerd

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/contrib/seccomp"
	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
)

const (
	defaultPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

	// maxTerminals is an option of /dev/pts. All containers share 3,072 terminals, unless kernel.pty.max was raised.
	maxTerminals = "max=512"
)

// capabilities of root in a container: Docker's defaults without raw sockets,
// device nodes and the audit log.
var capabilities = []string{
	"CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER", "CAP_FSETID", "CAP_KILL", "CAP_NET_BIND_SERVICE",
	"CAP_SETFCAP", "CAP_SETGID", "CAP_SETPCAP", "CAP_SETUID", "CAP_SYS_CHROOT",
}

// dockerEnv is an empty file in the root directory of a Compose container. Programs look for this file to detect a
// container.
const dockerEnv = ".dockerenv"

// launchAnnotation marks the containers in which commands can be cells.Launched. Those without it may still have an older helper.
const launchAnnotation = "lattice.launch"

// etcFiles are files in /etc that each container gets from its cell.
var etcFiles = []string{"hosts", "hostname", "resolv.conf"}

// ociSpec returns the container's spec for runc. uidBase is the host ID of its
// root user.
func (r *Runtime) ociSpec(
	s cells.Spec, img *image, u *user.ExecUser, uidBase uint32, users userNamespace, vols []volume,
) (*specs.Spec, error) {
	ids := idMappings(uidBase)
	out := &specs.Spec{
		Version:    specs.Version,
		Root:       &specs.Root{Path: "rootfs", Readonly: s.ReadOnly},
		Hostname:   hostname(s),
		Domainname: s.DomainName,
		Process:    ociProcess(s, img, u),
		Mounts:     r.baseMounts(s, vols),
		Linux: &specs.Linux{
			UIDMappings: ids,
			GIDMappings: ids,
			CgroupsPath: path.Join("/", cgroupRoot, r.id, s.GUID),
			Resources:   resourceLimits(s),
			Sysctl: map[string]string{
				"net.ipv4.ip_unprivileged_port_start": "0",
				"net.ipv4.ping_group_range":           "0 2147483647", // allows ping without raw sockets
			},
			Namespaces: []specs.LinuxNamespace{
				{Type: specs.UserNamespace, Path: users.path}, {Type: specs.PIDNamespace}, {Type: specs.IPCNamespace},
				{Type: specs.UTSNamespace}, {Type: specs.MountNamespace}, {Type: specs.NetworkNamespace},
				{Type: specs.CgroupNamespace},
			},
			MaskedPaths: []string{
				"/proc/acpi", "/proc/asound", "/proc/interrupts", "/proc/kcore", "/proc/keys",
				"/proc/latency_stats", "/proc/sched_debug", "/proc/scsi", "/proc/timer_list", "/proc/timer_stats",
				"/sys/devices/virtual/powercap", "/sys/firmware",
			},
			ReadonlyPaths: []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"},
		},
	}

	if cells.NeedsLauncher(out.Process.Env) {
		out.Annotations = map[string]string{launchAnnotation: "true"}
	}

	maps.Copy(out.Linux.Sysctl, s.Sysctls)
	maps.Copy(out.Linux.Sysctl, users.sysctls)
	if s.Attachment.HostNetwork {
		useHostNetwork(out)
	}
	if s.Privileged {
		return out, makePrivileged(out)
	}

	out.Linux.Seccomp = seccomp.DefaultProfile(out) // depends on the capabilities
	if slices.ContainsFunc(s.Mounts, func(m cells.Mount) bool { return m.Btrfs }) {
		forbidBtrfsIoctls(out.Linux.Seccomp)
	}

	if !img.has32Bit {
		// Only filter native system calls. A filter that includes the 32-bit calls takes runc three times as long to
		// build: 30 ms per start.
		out.Linux.Seccomp.Architectures = nil
		for i, rule := range out.Linux.Seccomp.Syscalls {
			if rule.Action == specs.ActAllow {
				out.Linux.Seccomp.Syscalls[i].Names = slices.DeleteFunc(rule.Names, is32BitSyscall)
			}
		}
	}

	return out, nil
}

// is32BitSyscall reports whether only 32-bit programs have a system call with this name. It knows
// the largest groups, such as getuid32, stat64 and futex_time64.
func is32BitSyscall(name string) bool {
	native := []string{"fadvise64", "getdents64", "pread64", "prlimit64", "pwrite64"}
	return strconv.IntSize == 64 && (strings.HasSuffix(name, "32") || strings.HasSuffix(name, "64")) && !slices.Contains(native, name)
}

// useHostNetwork runs the container in the host's network.
func useHostNetwork(s *specs.Spec) {
	s.Linux.Namespaces = slices.DeleteFunc(s.Linux.Namespaces, func(n specs.LinuxNamespace) bool { return n.Type == specs.NetworkNamespace })
	maps.DeleteFunc(s.Linux.Sysctl, func(name, _ string) bool { return strings.HasPrefix(name, "net.") }) // they are the host's
	for i, m := range s.Mounts {
		if m.Type == "sysfs" { // only the owner of the network may mount it
			s.Mounts[i] = specs.Mount{
				Destination: m.Destination,
				Type:        "bind",
				Source:      "/sys",
				Options:     []string{"rbind", "ro", "nosuid", "noexec", "nodev"},
			}
		}
	}
}

func ociProcess(s cells.Spec, img *image, u *user.ExecUser) *specs.Process {
	env := slices.Clone(s.Env)
	defaults := []string{defaultPath, "HOSTNAME=" + hostname(s)}
	if s.TTY {
		defaults = append(defaults, "TERM=xterm")
	}

	for _, d := range defaults {
		name, _, _ := strings.Cut(d, "=")
		if !slices.ContainsFunc(env, func(e string) bool { return strings.HasPrefix(e, name+"=") }) {
			env = append(env, d)
		}
	}

	cwd := path.Clean("/" + s.Dir)
	caps := rootCapabilities(s.ContainerOptions)
	oom := oomScore(s.OOMScoreAdj, mayProtectFromOOM()) // don't inherit lattice's own OOM protection
	return &specs.Process{
		Args:            withInit(s, img, u, caps),
		Terminal:        s.TTY && s.Attachable,
		Env:             env,
		Cwd:             cwd,
		User:            ociUser(u),
		NoNewPrivileges: true,
		Capabilities: &specs.LinuxCapabilities{
			Bounding:  boundingSet(s.ContainerOptions, caps),
			Permitted: caps,
			Effective: caps,
		},
		Rlimits:     rlimits(s.ContainerOptions),
		OOMScoreAdj: &oom,
	}
}

func ociUser(u *user.ExecUser) specs.User {
	groups := []uint32{uint32(u.Gid)} // as after a login
	for _, g := range u.Sgids {
		if g != u.Gid {
			groups = append(groups, uint32(g))
		}
	}
	return specs.User{UID: uint32(u.Uid), GID: uint32(u.Gid), AdditionalGids: groups}
}

func rootCapabilities(o app.ContainerOptions) []string {
	all := slices.DeleteFunc(slices.Clone(capabilities), func(c string) bool {
		return slices.Contains(o.CapDrop, "ALL") || slices.Contains(o.CapDrop, strings.TrimPrefix(c, "CAP_"))
	})
	for _, name := range o.CapAdd {
		if c := "CAP_" + name; !slices.Contains(all, c) {
			all = append(all, c)
		}
	}
	return all
}

// boundingSet returns the capabilities of root with NET_RAW, unless the app drops that. The kernel refuses to run a
// program whose file capabilities aren't all in the set, such as Debian's ping. No process can get the capability that
// way, because with NoNewPrivileges a program never has more than its parent.
func boundingSet(o app.ContainerOptions, caps []string) []string {
	if slices.Contains(caps, "CAP_NET_RAW") || slices.Contains(o.CapDrop, "ALL") || slices.Contains(o.CapDrop, "NET_RAW") {
		return caps
	}
	return append(slices.Clone(caps), "CAP_NET_RAW")
}

func rlimits(o app.ContainerOptions) []specs.POSIXRlimit {
	limits := map[string]app.Ulimit{"nofile": {Soft: app.DefaultOpenFiles, Hard: app.DefaultMaxOpenFiles}}
	if slices.Contains(o.CapAdd, "IPC_LOCK") { // in a user namespace, the kernel only looks at the limit
		limits["memlock"] = app.Ulimit{Soft: -1, Hard: -1}
	}

	maps.Copy(limits, o.Ulimits)
	var all []specs.POSIXRlimit
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		l := limits[name] // -1 becomes RLIM_INFINITY
		limit := specs.POSIXRlimit{Type: "RLIMIT_" + strings.ToUpper(name), Soft: uint64(l.Soft), Hard: uint64(l.Hard)}
		if most := hostLimit(name); limit.Hard > most {
			limit.Soft = min(limit.Soft, most)
			limit.Hard = most
		}
		all = append(all, limit)
	}
	return all
}

// hostLimit returns the highest limit that processes on this host can have. Only where Lattice
// itself runs in a container, as with Proxmox, may root not raise them.
func hostLimit(name string) uint64 {
	resource, known := map[string]int{"memlock": unix.RLIMIT_MEMLOCK, "nofile": unix.RLIMIT_NOFILE,
		"nproc": unix.RLIMIT_NPROC, "core": unix.RLIMIT_CORE, "stack": unix.RLIMIT_STACK}[name]
	var own unix.Rlimit
	if !known || mayRaiseLimits() || unix.Getrlimit(resource, &own) != nil {
		return math.MaxUint64
	}
	return own.Max
}

func (r *Runtime) baseMounts(s cells.Spec, vols []volume) []specs.Mount {
	plain := []string{"nosuid", "noexec", "nodev"}
	shmSize := r.tmpfsSize()
	if size := cmp.Or(s.ShmMB, s.MemoryMB); size > 0 {
		shmSize = []string{fmt.Sprintf("size=%dm", size)}
	}
	shm := append([]string{"mode=1777"}, shmSize...)

	out := []specs.Mount{
		{Destination: "/proc", Type: "proc", Source: "proc", Options: plain},
		{Destination: "/dev", Type: "tmpfs", Source: "tmpfs", Options: []string{"nosuid", "strictatime", "mode=755", "size=65536k"}},
		{
			Destination: "/dev/pts",
			Type:        "devpts",
			Source:      "devpts",
			Options: []string{
				"nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5", maxTerminals,
			},
		},
		{Destination: "/dev/shm", Type: "tmpfs", Source: "shm", Options: append(shm, plain...)},
		{Destination: "/dev/mqueue", Type: "mqueue", Source: "mqueue", Options: plain},
		{Destination: "/sys", Type: "sysfs", Source: "sysfs", Options: append([]string{"ro"}, plain...)},
		{Destination: "/sys/fs/cgroup", Type: "cgroup", Source: "cgroup", Options: append([]string{"ro", "relatime"}, plain...)},
	}

	for _, t := range s.Tmpfs {
		at, options, _ := strings.Cut(t, ":")
		own := strings.FieldsFunc(options, func(r rune) bool { return r == ',' })
		out = append(out, specs.Mount{
			Destination: at,
			Type:        "tmpfs",
			Source:      "tmpfs",
			Options:     slices.Concat(plain, r.tmpfsSize(), own), // the last size counts
		})
	}

	for _, program := range []string{helperName, initName} { // at cells.HelperPath and cells.InitPath
		out = append(out, specs.Mount{
			Destination: "/dev/" + program,
			Type:        "bind",
			Source:      filepath.Join(r.cfg.Bin, program),
			Options:     []string{"bind", "ro", "nosuid", "nodev"},
		})
	}

	for _, name := range etcFiles {
		out = append(out, specs.Mount{
			Destination: "/etc/" + name,
			Type:        "bind",
			Source:      filepath.Join(r.containerDir(s.GUID), name),
			Options:     []string{"rbind", "rw", "nosuid", "nodev", "noexec"},
		})
	}

	if s.Kept != "" {
		out = append(out, specs.Mount{
			Destination: "/" + dockerEnv,
			Type:        "bind",
			Source:      filepath.Join(r.containerDir(s.GUID), dockerEnv),
			Options:     []string{"bind", "ro", "nosuid", "nodev", "noexec"},
		})
	}

	for _, v := range vols {
		out = append(out, specs.Mount{
			Destination: v.path,
			Type:        "bind",
			Source:      v.dir,
			Options:     []string{"rbind", "rw", "nodev"},
		})
	}
	return out
}

// hasProgram reports whether one of our programs is mounted in the container.
func hasProgram(s *specs.Spec, path string) bool {
	return slices.ContainsFunc(s.Mounts, func(m specs.Mount) bool { return m.Destination == path })
}

func resourceLimits(s cells.Spec) *specs.LinuxResources {
	shares := uint64(max(2, s.CPUWeight*1024/100)) // a weight of 100 gets 1024 shares
	res := &specs.LinuxResources{
		Devices: []specs.LinuxDeviceCgroup{{Allow: false, Access: "rwm"}},
		CPU:     &specs.LinuxCPU{Shares: &shares, Cpus: s.CPUSet},
	}
	if s.CPULimit > 0 {
		period, quota := uint64(100_000), int64(s.CPULimit)*100 // µs
		res.CPU.Period = &period
		res.CPU.Quota = &quota
	}
	if s.MaxPIDs > 0 {
		n := int64(s.MaxPIDs)
		res.Pids = &specs.LinuxPids{Limit: &n}
	}

	if s.MemoryMB > 0 {
		n := int64(s.MemoryMB) << 20
		res.Memory = &specs.LinuxMemory{Limit: &n}
		if swapAccounting() {
			res.Memory.Swap = &n // the limit is for both together, so there is no swap
		}
	}
	return res
}

// swapAccounting reports whether swap can be limited. With cgroups v1 this
// depends on a boot option of the kernel.
func swapAccounting() bool {
	if cgroupV2() {
		return true // runc ignores the limit if it is not supported
	}
	_, err := os.Stat(filepath.Join(cgroupMount, "memory/memory.memsw.limit_in_bytes"))
	return err == nil
}

// hostname returns the container's host name.
func hostname(s cells.Spec) string {
	if s.Hostname != "" {
		return s.Hostname
	}
	return app.DefaultHostname(s.App, s.Index)
}
