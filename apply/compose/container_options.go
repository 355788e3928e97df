package compose

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"lattice/app"
)

// containerOptions sets the options that mean the same for apps.
func (c converter) containerOptions(a *app.App) {
	s := c.service
	a.StopSignal = strings.ToUpper(s.StopSignal)
	a.ReadOnly = s.ReadOnly
	a.CapDrop = s.CapDrop
	a.ShmMB = mebibytes(int64(s.ShmSize))
	a.GroupAdd = s.GroupAdd
	c.resolver(a)
	a.CPUSet = s.CPUSet
	a.OOMScoreAdj = int(max(s.OomScoreAdj, 0))
	if s.OomScoreAdj < 0 {
		c.addNote("oom_score_adj: if memory runs out, it's treated like the others")
	}

	a.Init = s.Init
	a.StdinOpen = s.StdinOpen
	a.TTY = s.Tty
	a.PIDsLimit = c.pidsLimit()
	a.CPULimit = c.cpuLimit()
	a.Restart = c.restartPolicy()
	if app.IsHostname(strings.ToLower(s.Hostname)) { // aliases reports others
		a.Hostname = s.Hostname
	}
	if app.IsHostname(strings.ToLower(s.DomainName)) {
		a.DomainName = s.DomainName
	}

	if text := s.StorageOpt["size"]; text != "" {
		var size types.UnitBytes
		if size.DecodeMapstructure(text) != nil {
			c.addUnsupported("storage_opt.size %s: write a size such as 10G", text)
		}
		a.DiskMB = mebibytes(int64(size))
	}

	c.networkMode(a)
	for _, text := range s.Tmpfs {
		at, options, _ := strings.Cut(text, ":")
		addTmpfs(a, at, options)
	}

	for name, limit := range s.Ulimits {
		l := app.Ulimit{Soft: int64(limit.Soft), Hard: int64(limit.Hard)}
		if limit.Single != 0 {
			l = app.Ulimit{Soft: int64(limit.Single), Hard: int64(limit.Single)}
		}
		if name == "nofile" { // "unlimited" is the kernel's maximum; as a uint64, -1 is the largest number
			l.Soft = int64(min(uint64(l.Soft), app.MaxOpenFiles))
			l.Hard = int64(min(uint64(l.Hard), app.MaxOpenFiles))
		}
		setKey(&a.Ulimits, name, l)
	}

	for _, name := range slices.Sorted(maps.Keys(s.Sysctls)) {
		if !app.IsContainerSysctl(name) {
			c.addUnsupported("sysctls %s: it can't be set per container: set it on the cells with 'sysctl -w %s=%s'",
				name, name, s.Sysctls[name])
			continue
		}
		setKey(&a.Sysctls, name, s.Sysctls[name])
	}

	for _, name := range s.CapAdd {
		switch strings.TrimPrefix(strings.ToUpper(name), "CAP_") {
		case "SYS_MODULE":
			c.addNote("cap_add %s: containers can't load kernel modules: 'modprobe' on the cells does", name)
			continue
		case "MKNOD": // Docker grants this by default, and hardly any container uses it
			continue
		}

		if !app.CanAddCapability(name) {
			c.addUnsupported("cap_add %s: it has no effect in a user namespace: use privileged: true if the service needs it", name)
			continue
		}
		a.CapAdd = append(a.CapAdd, name)
	}
}

// resolver sets the entries for /etc/resolv.conf and /etc/hosts. An entry may be empty because of an empty variable.
func (c converter) resolver(a *app.App) {
	s := c.service
	servers := slices.DeleteFunc(slices.Clone(s.DNS), func(server string) bool { return server == "" })
	a.DNS = servers[:min(len(servers), app.MaxDNSServers)]
	a.DNSOptions = s.DNSOpts
	for domain := range strings.FieldsSeq(strings.Join(s.DNSSearch, " ")) {
		a.DNSSearch = append(a.DNSSearch, cmp.Or(strings.TrimSuffix(domain, "."), "."))
	}

	for _, names := range slices.Sorted(maps.Keys(s.ExtraHosts)) {
		for name := range strings.FieldsSeq(names) { // Docker writes the names on the same line
			if ips := s.ExtraHosts[names]; len(ips) > 0 {
				setKey(&a.ExtraHosts, strings.TrimSuffix(name, "."), strings.Join(slices.Sorted(slices.Values(ips)), ","))
			}
		}
	}
}

// networkMode sets whose network the service uses.
func (c converter) networkMode(a *app.App) {
	owner := c.service
	for range c.project.Services { // the named service may in turn use another service's network
		mode, of, _ := strings.Cut(owner.NetworkMode, ":")
		if mode != "service" && mode != "container" {
			break
		}

		next, ok := c.serviceCalled(of)
		if !ok {
			c.addUnsupported("network_mode %s: there is no such service in this project: describe both in one file", owner.NetworkMode)
			return
		}
		owner = next
	}

	switch owner.NetworkMode {
	case "none":
		a.NoNetwork = true
	case "host":
		a.HostNetwork = true
	default:
		if owner.Name != c.service.Name {
			a.NetworkOf = AppName(owner.Name)
			c.service = owner
			a.Networks = c.networks() // so that the app's address is open to nobody else
		}
	}
}

// restartPolicy returns when an instance is started again. A service that doesn't say so may
// complete, as in Compose, but is started again if it fails.
func (c converter) restartPolicy() app.RestartPolicy {
	policy, most, _ := strings.Cut(c.service.Restart, ":")
	if d := c.service.Deploy; d != nil && d.RestartPolicy != nil {
		policy, most = cmp.Or(d.RestartPolicy.Condition, "any"), ""
		if n := d.RestartPolicy.MaxAttempts; n != nil {
			most = strconv.FormatUint(*n, 10)
		}
	}

	switch policy {
	case "no", "none":
		return app.RestartNever
	case "always", "any", "unless-stopped":
		return app.RestartAlways
	case "on-failure", "":
		if n, err := strconv.Atoi(most); err == nil && n > 0 {
			return app.RestartOnFailure.WithLimit(min(n, app.MaxRestarts))
		}
	default:
		c.addUnsupported("restart %s: use no, always, on-failure or unless-stopped", policy)
	}

	return app.RestartOnFailure
}

// pidsLimit returns the limit of processes and threads; 0 is the usual one.
func (c converter) pidsLimit() int {
	limit := c.service.PidsLimit
	if d := c.service.Deploy; d != nil && d.Resources.Limits != nil && d.Resources.Limits.Pids != 0 {
		limit = d.Resources.Limits.Pids
	}
	if limit < 0 { // unlimited
		return app.MaxPIDsLimit
	}
	return int(min(limit, app.MaxPIDsLimit))
}

// cpuLimit returns the limit of CPU time in thousandths of a core; 0 is none.
func (c converter) cpuLimit() int {
	cores := float64(c.service.CPUS)
	quota, period := c.service.CPUQuota, c.service.CPUPeriod
	if quota > 0 {
		cores = float64(quota) / float64(cmp.Or(period, 100_000))
	}
	if d := c.service.Deploy; d != nil && d.Resources.Limits != nil && d.Resources.Limits.NanoCPUs > 0 {
		cores = float64(d.Resources.Limits.NanoCPUs)
	}
	if cores <= 0 {
		return 0
	}
	return int(min(max(10, cores*1000+0.5), app.MaxCPUMilli))
}

func addTmpfs(a *app.App, at, options string) {
	at = path.Clean(at)
	if options != "" {
		at += ":" + options
	}
	a.Tmpfs = append(a.Tmpfs, at)
}

// tmpfsOptions returns the options of a volume of type tmpfs.
func tmpfsOptions(size int64, mode uint32) string {
	var options []string
	if size > 0 {
		options = append(options, fmt.Sprintf("size=%d", size))
	}
	if mode > 0 {
		options = append(options, fmt.Sprintf("mode=%03o", mode))
	}
	return strings.Join(options, ",")
}

func setKey[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}
