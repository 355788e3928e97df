package app

import (
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"
)

// Limits and defaults for ContainerOptions.
const (
	DefaultOpenFiles    = 1 << 16 // the soft limit on open files, which a process can raise to DefaultMaxOpenFiles
	DefaultMaxOpenFiles = 1 << 19
	MaxOpenFiles        = 1 << 20 // the kernel's default for fs.nr_open
	MaxDNSServers       = 3       // as in the C library
	MaxContainerOptions = 100     // of each kind
	MaxPIDsLimit        = 1 << 15
)

// HostGateway in ExtraHosts stands for the cell's address as seen from a container.
const HostGateway = "host-gateway"

// Unconfined in AppArmor stands for no profile.
const Unconfined = "unconfined"

// ContainerOptions are settings of containers that mean the same as in Compose.
type ContainerOptions struct {
	ExtraHosts map[string]string `json:"extra_hosts,omitempty"` // for /etc/hosts: IP addresses or HostGateway by name, separated by commas
	StopSignal string            `json:"stop_signal,omitempty"` // such as SIGINT; empty: the image's, or SIGTERM
	ShmMB      int               `json:"shm_mb,omitempty"`      // size of /dev/shm in MiB, part of MemoryMB; 0: MemoryMB
	// empty directories in memory: PATH or PATH:OPTIONS, such as /run:size=64m,mode=755
	Tmpfs    []string          `json:"tmpfs,omitempty"`
	Ulimits  map[string]Ulimit `json:"ulimits,omitempty"`   // by name, such as nofile
	ReadOnly bool              `json:"read_only,omitempty"` // only volumes and Tmpfs are writable
	Sysctls  map[string]string `json:"sysctls,omitempty"`   // kernel parameters that each container has for itself

	Hostname   string   `json:"hostname,omitempty"`    // inside the container; empty: APP-INDEX, or a Compose container's short ID
	DomainName string   `json:"domain_name,omitempty"` // appended to the host name in /etc/hosts, for 'hostname -f'
	DNSSearch  []string `json:"dns_search,omitempty"`  // domains in which short names are also looked up
	DNSOptions []string `json:"dns_options,omitempty"` // for /etc/resolv.conf, such as ndots:2

	// DNS are the IP addresses of the servers that resolve names outside the cluster, in
	// order of preference. The default is the cell's DNS servers.
	DNS       []string `json:"dns,omitempty"`
	GroupAdd  []string `json:"group_add,omitempty"`  // further groups of the user, by name or number
	PIDsLimit int      `json:"pids_limit,omitempty"` // processes and threads; 0: MaxPIDs
	CPULimit  int      `json:"cpu_limit,omitempty"`  // the maximum CPU use, in thousandths of a core; 0: no limit

	CPUSet      string `json:"cpu_set,omitempty"`       // the CPUs that the container may use, such as 0-3,8; empty: all
	OOMScoreAdj int    `json:"oom_score_adj,omitempty"` // 0 to 1000; higher values are killed sooner if memory runs out

	// LogRateLimit is how many bytes of output are logged in a second; further lines are dropped and counted. Nil: no limit;
	// 0: nothing is logged.
	LogRateLimit *int `json:"log_rate_limit,omitempty"`

	NoNetwork bool `json:"no_network,omitempty"` // blocks all traffic to and from the container, except loopback

	// Init runs the app under a small init process that forwards signals and reaps orphaned processes. The default is
	// true, unless the image already has an init. The init process is required for StdinOpen, which keeps the app's
	// input open, and for TTY, which makes the input a terminal.
	Init      *bool `json:"init,omitempty"`
	StdinOpen bool  `json:"stdin_open,omitempty"` // keep standard input open
	TTY       bool  `json:"tty,omitempty"`        // allocate a terminal

	// CapAdd and CapDrop change the capabilities of root, such as CHOWN. CapDrop may contain
	// ALL; CapAdd wins. Some capabilities need a cell that allows privileged apps.
	CapAdd  []string `json:"cap_add,omitempty"`
	CapDrop []string `json:"cap_drop,omitempty"` // capabilities to drop, or ALL

	// AppArmor is Unconfined, or a profile that must be loaded on the cell. The default is Lattice's own profile, on
	// cells with AppArmor. Any other profile may allow more, and so requires a cell that allows privileged apps.
	AppArmor string `json:"apparmor,omitempty"`

	Devices []string `json:"devices,omitempty"` // devices of the cell; see ParseDevice
}

// A Ulimit limits a resource of each process; -1 means unlimited.
type Ulimit struct {
	Soft int64 `json:"soft"` // the limit in effect
	Hard int64 `json:"hard"` // the ceiling to which a process may raise the soft limit
}

func (u Ulimit) String() string { return fmt.Sprintf("%d:%d", u.Soft, u.Hard) }

var ulimitNames = strings.Fields("core cpu data fsize locks memlock msgqueue nofile nproc rss sigpending stack")

// clone returns a deep copy with capabilities in their usual form.
func (o ContainerOptions) clone() ContainerOptions {
	o.ExtraHosts = maps.Clone(o.ExtraHosts)
	o.Ulimits = maps.Clone(o.Ulimits)
	o.Sysctls = maps.Clone(o.Sysctls)
	o.DNSSearch = slices.Clone(o.DNSSearch)
	o.DNS = slices.Clone(o.DNS)
	o.GroupAdd = slices.Clone(o.GroupAdd)
	o.DNSOptions = slices.Clone(o.DNSOptions)
	if o.LogRateLimit != nil {
		o.LogRateLimit = new(*o.LogRateLimit)
	}

	o.Tmpfs = slices.Clone(o.Tmpfs)
	o.CapAdd = slices.Clone(o.CapAdd)
	o.CapDrop = slices.Clone(o.CapDrop)
	o.Devices = slices.Clone(o.Devices)

	for _, list := range [][]string{o.CapAdd, o.CapDrop} {
		for i, name := range list {
			list[i] = strings.TrimPrefix(strings.ToUpper(name), "CAP_")
		}
	}
	return o
}

// Capabilities that an app can add. The user namespace limits the harmless capabilities to the container. The others
// open up much more of the kernel to attacks.
var (
	harmlessCapabilities = strings.Fields(`CHOWN DAC_OVERRIDE FOWNER FSETID KILL NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT
		AUDIT_WRITE IPC_LOCK IPC_OWNER SYS_NICE SYS_PTRACE SYS_RESOURCE`)
	riskyCapabilities = strings.Fields("NET_ADMIN NET_RAW SYS_ADMIN")
)

// CanAddCapability reports whether CapAdd may contain name. All others have no effect in a
// user namespace.
func CanAddCapability(name string) bool {
	name = strings.TrimPrefix(strings.ToUpper(name), "CAP_")
	return slices.Contains(harmlessCapabilities, name) || slices.Contains(riskyCapabilities, name)
}

// NeedsPrivilegedCell reports whether only cells that allow privileged apps may run s.
func (s *Spec) NeedsPrivilegedCell() bool {
	return s.Privileged || s.AppArmor != "" ||
		slices.ContainsFunc(s.CapAdd, func(name string) bool { return slices.Contains(riskyCapabilities, name) })
}

var (
	capabilityName = lazyRegexp(`^[A-Z_]{3,30}$`)
	profileName    = lazyRegexp(`^[A-Za-z0-9][\w.-]{0,199}$`)
	sysctlName     = lazyRegexp(`^(net\.[\w.-]+|fs\.mqueue\.\w+|kernel\.(msgmax|msgmnb|msgmni|sem|shmall|shmmax|shmmni|shm_rmid_forced))$`)
	stopSignal     = lazyRegexp(`^((SIG)?(ABRT|ALRM|CONT|HUP|INT|IO|KILL|PIPE|PROF|PWR|QUIT|` +
		`TERM|TRAP|TSTP|URG|USR1|USR2|VTALRM|WINCH|RTMIN(\+([1-9]|1[0-5]))?)|[1-9]|[1-5]\d|6[0-4])$`)
	tmpfsOption = lazyRegexp(`^(r[ow]|exec|noexec|nosuid|nodev|tmpcopyup|(no|nodir|rel|strict)atime|` +
		`(size|nr_inodes)=\d{1,15}[kKmMgG]?|size=\d{1,3}%|mode=0?[0-7]{3,4}|[ug]id=\d{1,10})$`)
	dnsOption = lazyRegexp(`^[\w:-]{1,50}$`)
	cpuSet    = lazyRegexp(`^(\d{1,4}(-\d{1,4})?(,|$)){0,100}$`)
)

// IsContainerSysctl reports whether each container has the kernel parameter for itself.
func IsContainerSysctl(name string) bool { return sysctlName().MatchString(name) }

func (p *problems) containerOptions(a App) {
	o := a.ContainerOptions
	if max(len(o.ExtraHosts), len(o.Tmpfs), len(o.Sysctls), len(o.CapAdd),
		len(o.CapDrop), len(o.DNSSearch), len(o.DNSOptions), len(o.GroupAdd)) > MaxContainerOptions {
		p.add("the limit for extra_hosts, tmpfs, sysctls, dns_search, dns_options, group_add, cap_add and cap_drop is %d each",
			MaxContainerOptions)
		return
	}

	for _, name := range slices.Sorted(maps.Keys(o.ExtraHosts)) {
		for _, ip := range strings.SplitN(o.ExtraHosts[name], ",", MaxContainerOptions) {
			if addr, err := netip.ParseAddr(ip); ip != HostGateway && (err != nil || addr.Zone() != "") {
				p.add("extra host %s: invalid address %s: use an IP address or %s", quote(name), quote(ip), HostGateway)
			}
		}
		if !IsHostname(strings.ToLower(name)) {
			p.add("invalid extra host %s: use a host name", quote(name))
		}
	}

	if o.StopSignal != "" && !stopSignal().MatchString(o.StopSignal) {
		p.add("unknown stop signal %s: use a signal such as SIGINT", quote(o.StopSignal))
	}
	if o.ShmMB < 0 || o.ShmMB > MaxSizeMB {
		p.add("shm_mb is %d: it must be 1 to %d, or 0 for the memory limit", o.ShmMB, MaxSizeMB)
	}
	if o.Hostname != "" && !IsHostname(strings.ToLower(o.Hostname)) {
		p.add("invalid hostname %s: use a-z, 0-9, - and dots", quote(o.Hostname))
	}
	if o.DomainName != "" && (!IsHostname(strings.ToLower(o.DomainName)) || len(o.DomainName) > MaxNameBytes) {
		p.add("invalid domain name %s: use at most %d of a-z, 0-9, - and dots", quote(o.DomainName), MaxNameBytes)
	}
	if len(o.DNS) > MaxDNSServers {
		p.add("too many DNS servers: %d (maximum %d)", len(o.DNS), MaxDNSServers)
	}

	for _, server := range o.DNS {
		if addr, err := netip.ParseAddr(server); err != nil || addr.Zone() != "" {
			p.add("invalid DNS server %s: use an IP address", quote(server))
		}
	}

	for _, domain := range o.DNSSearch {
		if domain != "." && !IsHostname(strings.ToLower(domain)) {
			p.add("invalid search domain %s: use a domain such as example.com", quote(domain))
		}
	}

	for _, option := range o.DNSOptions {
		if !dnsOption().MatchString(option) {
			p.add("invalid DNS option %s: use an option of resolv.conf, such as ndots:2", quote(option))
		}
	}

	for _, group := range o.GroupAdd {
		if !isUserSpec(group) || strings.Contains(group, ":") {
			p.add("invalid group %s: use a name or a number", quote(group))
		}
	}

	p.containerLimits(o)
	if o.AppArmor != "" && !profileName().MatchString(o.AppArmor) {
		p.add("invalid AppArmor profile %s: use %s, or the name of a profile on the cells", quote(o.AppArmor), Unconfined)
	}

	p.tmpfs(a)
	p.devices(o.Devices)
	p.ulimits(o.Ulimits)

	for _, name := range slices.Sorted(maps.Keys(o.Sysctls)) {
		if !IsContainerSysctl(name) {
			p.add("sysctl %s is not namespaced, so a container can't change it: set it on the cells", quote(name))
		} else if value := o.Sysctls[name]; len(value) > MaxPathBytes || strings.ContainsFunc(value, isControl) {
			p.add("sysctl %s: the value is too long or contains control characters", quote(name))
		}
	}

	for _, name := range o.CapAdd {
		if !CanAddCapability(name) {
			p.add("capability %s can't be added: use one of %s, or a privileged app",
				quote(name), strings.Join(slices.Concat(harmlessCapabilities, riskyCapabilities), ", "))
		}
	}

	for _, name := range o.CapDrop {
		if !capabilityName().MatchString(name) {
			p.add("invalid capability %s: use a name such as CHOWN, or ALL", quote(name))
		}
	}
}

func (p *problems) containerLimits(o ContainerOptions) {
	if o.PIDsLimit < 0 || o.PIDsLimit > MaxPIDsLimit {
		p.add("pids_limit is %d: it must be 1 to %d, or 0 for %d", o.PIDsLimit, MaxPIDsLimit, MaxPIDs)
	}
	if o.CPULimit < 0 || o.CPULimit > MaxCPUMilli || (o.CPULimit > 0 && o.CPULimit < 10) {
		p.add("cpu_limit is %d thousandths of a core: it must be 10 to %d, or 0 for no limit", o.CPULimit, MaxCPUMilli)
	}
	if o.CPUSet != "" && !cpuSet().MatchString(o.CPUSet) {
		p.add("invalid CPU set %s: use numbers and ranges, such as 0-3,8", quote(o.CPUSet))
	}
	if o.LogRateLimit != nil && *o.LogRateLimit < 0 {
		p.add("log_rate_limit is %d bytes a second: it must be 0 or more, or be left out for no limit", *o.LogRateLimit)
	}
	if o.OOMScoreAdj < 0 || o.OOMScoreAdj > 1000 {
		p.add("oom_score_adj is %d: it must be 0 to 1000", o.OOMScoreAdj)
	}
}

func (p *problems) tmpfs(a App) {
	used := map[string]bool{}
	for _, v := range a.Volumes {
		used[v.Path] = true
	}

	for _, t := range a.Tmpfs {
		at, options, _ := strings.Cut(t, ":")
		if at != "/dev/shm" {
			p.mountPath("the tmpfs", at)
		}
		if used[at] {
			p.add("a tmpfs and another volume are mounted at %s: remove one", quote(at))
		}
		used[at] = true
		for o := range strings.SplitSeq(options, ",") {
			if o != "" && !tmpfsOption().MatchString(o) {
				p.add("tmpfs %s: unknown option %s: use size=64m, mode=755, uid=1000, gid=1000 or exec", quote(at), quote(o))
			}
		}
	}
}

// mountedPaths returns the paths of a's volumes and tmpfs in the container.
func (a *App) mountedPaths() map[string]bool {
	used := map[string]bool{}
	for _, v := range a.Volumes {
		used[v.Path] = true
	}
	for _, t := range a.Tmpfs {
		at, _, _ := strings.Cut(t, ":")
		used[at] = true
	}
	return used
}

// mountPath checks where something is mounted in the container.
func (p *problems) mountPath(what, at string) {
	top, _, _ := strings.Cut(strings.TrimPrefix(at, "/"), "/")
	switch {
	case !strings.HasPrefix(at, "/") || path.Clean(at) != at || len(at) > MaxPathBytes || strings.ContainsFunc(at, isControl):
		p.add("%s is mounted at %s: use an absolute path such as /data", what, quote(at))
	case at == "/" || slices.Contains([]string{"proc", "sys", "dev"}, top):
		p.add("%s can't be mounted at %s: use a directory such as /data", what, quote(at))
	}
}

func (p *problems) ulimits(limits map[string]Ulimit) {
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		l := limits[name]
		switch {
		case !slices.Contains(ulimitNames, name):
			p.add("unknown ulimit %s: use one of %s", quote(name), strings.Join(ulimitNames, ", "))
		case name == "nofile" && (l.Soft < 1 || l.Hard < l.Soft || l.Hard > MaxOpenFiles):
			p.add("invalid ulimit nofile %s: it must be between 1 and %d", l, MaxOpenFiles)
		case l.Soft < -1 || l.Hard < -1 || (l.Hard != -1 && (l.Soft == -1 || l.Soft > l.Hard)):
			p.add("invalid ulimit %s=%s: the soft limit can't be above the hard one, and -1 means unlimited", name, l)
		}
	}
}
