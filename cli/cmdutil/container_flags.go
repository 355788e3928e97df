package cmdutil

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"lattice/app"
)

// containerFlags are the flags for app.ContainerOptions and the restart policy. They are called as
// in `docker run`.
type containerFlags struct {
	hosts, ulimits, sysctls []string // as NAME:VALUE or NAME=VALUE
	shm                     megabytes
	cpuLimit                float64 // cores
	restart                 string
	options                 app.ContainerOptions // all others
}

func (f *containerFlags) register(fl *pflag.FlagSet) {
	o := &f.options
	fl.StringVar(&f.restart, "restart", "always", "start an instance again whose process has ended: `WHEN` is always, on-failure, on-failure:N for at most N times in a row, or no")
	fl.StringVar(&o.Hostname, "hostname", "", "host `NAME` inside the container [APP-INDEX]")
	fl.StringArrayVar(&f.hosts, "add-host", nil, "add `NAME:IP` to /etc/hosts; the IP host-gateway is the cell; may be repeated")
	fl.StringArrayVar(&o.DNS, "dns", nil, "ask the DNS server at `IP` for names outside of the cluster [the cell's]; may be repeated")
	fl.StringArrayVar(&o.DNSSearch, "dns-search", nil, "also look up short names in `DOMAIN`; may be repeated")
	fl.StringArrayVar(&o.GroupAdd, "group-add", nil, "add the user to `GROUP`; may be repeated")
	fl.StringArrayVar(&o.CapAdd, "cap-add", nil, "add the `CAPABILITY`; may be repeated")
	fl.StringArrayVar(&o.CapDrop, "cap-drop", nil, "take away the `CAPABILITY`, or ALL; may be repeated")
	fl.StringVar(&o.AppArmor, "apparmor", "", "run with the AppArmor `PROFILE` of the cell, or unconfined [Lattice's own]")
	fl.StringArrayVar(&f.sysctls, "sysctl", nil, "set the kernel parameter `NAME=VALUE` of the container; may be repeated")
	fl.StringArrayVar(&f.ulimits, "ulimit", nil, fmt.Sprintf("set the limit `NAME=SOFT[:HARD]`; may be repeated [nofile=%d:%d]", app.DefaultOpenFiles, app.DefaultMaxOpenFiles))
	fl.IntVar(&o.PIDsLimit, "pids-limit", 0, fmt.Sprintf("allow `N` processes and threads [%d]", app.MaxPIDs))
	fl.Float64Var(&f.cpuLimit, "cpu-limit", 0, "give an instance at most the time of `N` cores, like 0.5 [no limit]")
	fl.Var(&f.shm, "shm-size", "size of /dev/shm, in MiB or like 512M [the memory limit, towards which it counts]")
	fl.StringArrayVar(&o.Tmpfs, "tmpfs", nil, "mount an empty folder in memory at `PATH[:OPTIONS]`; may be repeated")
	fl.BoolVar(&o.ReadOnly, "read-only", false, "make everything read-only except volumes and --tmpfs")
	fl.StringVar(&o.StopSignal, "stop-signal", "", "`SIGNAL` that asks the app to end [the image's, else SIGTERM]")
	fl.BoolVar(&o.NoNetwork, "no-network", false, "let the app reach nothing but itself")
	fl.Var(optionalBool{&o.Init}, "init", "start a small process before the app, which passes signals on and collects orphans [unless the image has one]")
	fl.Lookup("init").NoOptDefVal = "true"
	fl.BoolVar(&o.StdinOpen, "stdin-open", false, "keep the app's standard input open")
	fl.BoolVar(&o.TTY, "tty", false, "give the app a terminal")
}

func (f *containerFlags) apply(a *app.App) (err error) {
	o := f.options
	o.Devices = a.Devices // of a flag of its own
	o.DNS, o.DNSSearch, o.GroupAdd, o.CapAdd, o.CapDrop, o.Tmpfs = nonEmpty(o.DNS), nonEmpty(o.DNSSearch), nonEmpty(o.GroupAdd), nonEmpty(o.CapAdd), nonEmpty(o.CapDrop), nonEmpty(o.Tmpfs)
	o.ShmMB, o.CPULimit = int(f.shm), int(f.cpuLimit*1000+0.5)
	if o.ExtraHosts, err = settings("add-host", f.hosts, ":="); err != nil {
		return err
	}
	if o.Sysctls, err = settings("sysctl", f.sysctls, "="); err != nil {
		return err
	}
	limits, err := settings("ulimit", f.ulimits, "=")
	if err != nil {
		return err
	}
	for name, text := range limits {
		soft, hard, two := strings.Cut(text, ":")
		if !two {
			hard = soft
		}
		s, err1 := strconv.ParseInt(soft, 10, 64)
		h, err2 := strconv.ParseInt(hard, 10, 64)
		if err1 != nil || err2 != nil {
			return fmt.Errorf("--ulimit %s=%s: write NAME=SOFT or NAME=SOFT:HARD", name, text)
		}
		if o.Ulimits == nil {
			o.Ulimits = map[string]app.Ulimit{}
		}
		o.Ulimits[name] = app.Ulimit{Soft: s, Hard: h}
	}
	a.ContainerOptions, a.Restart = o, app.RestartPolicy(f.restart)
	return nil
}

// settings parses pairs of a name and a value with one of the separators between them.
func settings(flag string, pairs []string, separators string) (map[string]string, error) {
	var all map[string]string
	for _, pair := range nonEmpty(pairs) {
		i := strings.IndexAny(pair, separators)
		if i <= 0 {
			return nil, fmt.Errorf("--%s %s: write NAME%cVALUE", flag, pair, separators[0])
		}
		if all == nil {
			all = map[string]string{}
		}
		all[pair[:i]] = pair[i+1:]
	}
	return all, nil
}

// ContainerSetters are like appSetters for the flags of containers.
func ContainerSetters(a *app.App, asked app.App) map[string]func() {
	to, from := &a.ContainerOptions, asked.ContainerOptions
	return map[string]func(){
		"restart":     func() { a.Restart = asked.Restart },
		"hostname":    func() { to.Hostname = from.Hostname },
		"add-host":    func() { to.ExtraHosts = from.ExtraHosts },
		"dns":         func() { to.DNS = from.DNS },
		"dns-search":  func() { to.DNSSearch = from.DNSSearch },
		"group-add":   func() { to.GroupAdd = from.GroupAdd },
		"cap-add":     func() { to.CapAdd = from.CapAdd },
		"cap-drop":    func() { to.CapDrop = from.CapDrop },
		"apparmor":    func() { to.AppArmor = from.AppArmor },
		"sysctl":      func() { to.Sysctls = from.Sysctls },
		"ulimit":      func() { to.Ulimits = from.Ulimits },
		"pids-limit":  func() { to.PIDsLimit = from.PIDsLimit },
		"cpu-limit":   func() { to.CPULimit = from.CPULimit },
		"shm-size":    func() { to.ShmMB = from.ShmMB },
		"tmpfs":       func() { to.Tmpfs = from.Tmpfs },
		"read-only":   func() { to.ReadOnly = from.ReadOnly },
		"stop-signal": func() { to.StopSignal = from.StopSignal },
		"no-network":  func() { to.NoNetwork = from.NoNetwork },
		"init":        func() { to.Init = from.Init },
		"stdin-open":  func() { to.StdinOpen = from.StdinOpen },
		"tty":         func() { to.TTY = from.TTY },
	}
}
