package appdiff

import (
	"fmt"

	"lattice/app"
	"lattice/app/human"
)

// A Field is a row in the table of an app's settings, from which flags, diffs, 'ltc status' and the dashboard are made.
type Field struct {
	Name string // of the field of App, such as MemoryMB or PlacementRules.Zones
	Unit Unit

	Label string // shown in diffs and lists of settings; empty if the enclosing field's row shows the value
	Zero  string // how the zero value is shown; empty: "none", "0" or "false"

	Flag  string // the flag of create and update, without dashes; empty if no flag is generated
	Short string // the flag's one-letter form
	Help  string // the flag's help; a word in backquotes names the value

	always  bool                      // Settings shows the field even at the default value
	also    []string                  // further fields of App that the row stands for
	text    func(app.App) string      // nil: formatted by its type and Unit
	parts   func(app.App) []part      // splits the field into separately labeled values; nil for a single value
	live    func(app.Status) []string // replaces the text in Settings; without lines, it's left out
	note    string                    // follows "yes" in Settings
	unshown string                    // names a change that doesn't show in the text; empty: "details"
	derived bool                      // the brain adds and removes parts because of other fields
}

// A Unit specifies how a field's value is entered and displayed, where the Go type isn't enough.
type Unit int

// Units of fields.
const (
	MiB        Unit = iota + 1 // an int, also written as 512M or 1G
	Millicores                 // an int, written as cores
	CommaList                  // a []string, written as a comma-separated list
	Labels                     // a map, in which a key without a value stands for AnyLabelValue
	Hosts                      // a map, written as NAME:IP or NAME=IP
)

// Fields returns the table of an app's settings, in display order. A test ensures that the table covers every field of
// App outside AppStatus.
func Fields() []Field {
	const many = "; may be repeated"
	return []Field{
		{Name: "Name", Label: "Name", live: hidden},
		{
			Name:    "Image",
			Label:   "Image",
			always:  true,
			unshown: "content",
			also:    []string{"Digest", "ImageVolumes", "ImagePlatforms", "ImageCheck"},
		},
		{Name: "Follow", Label: "Follow", live: liveFollow, unshown: "source"},
		{Name: "Command", Label: "Command", Zero: "the image's", text: func(a app.App) string { return human.Command(a.Command) }},
		{Name: "Args", Label: "Arguments", text: func(a app.App) string { return human.Command(a.Args) }},
		{
			Name:  "Dir",
			Label: "Working dir",
			Zero:  "the image's",
			Flag:  "working-dir",
			Short: "w",
			Help:  "run in the directory `DIR` (default: the image's working directory)",
		},
		{Name: "User", Label: "User", Zero: "the image's", Flag: "user", Short: "u", Help: "run as `USER` (default: the image's user)"},
		{
			Name:    "Instances",
			Label:   "Instances",
			always:  true,
			also:    []string{"Global"},
			text:    instancesText,
			unshown: "number",
			Flag:    "instances",
			Short:   "i",
			Help:    "run `N` instances",
		},
		{Name: "Global", Flag: "global", Help: "run one instance on each cell, including cells that join later"},
		{
			Name:   "MemoryMB",
			Unit:   MiB,
			Label:  LabelMemory,
			Zero:   "no limit",
			always: true,
			Flag:   "memory-mb",
			Short:  "m",
			Help:   "memory limit per instance, in MiB or with a unit, such as 512M or 1G (default: no limit)",
		},
		{
			Name:   "DiskMB",
			Unit:   MiB,
			Label:  "Disk",
			Zero:   "no limit",
			always: true,
			Flag:   "disk-mb",
			Short:  "d",
			Help:   "disk limit per instance, in MiB or with a unit, such as 512M or 1G; 0 means no limit",
		},
		{Name: "CPUWeight", Label: "CPU weight", always: true, Flag: "cpu-weight", Short: "c", Help: "relative `WEIGHT` for CPU time, 1 to 100"},
		{
			Name:  "CPUMilli",
			Unit:  Millicores,
			Label: "CPU reserved",
			Flag:  "cpus",
			Help:  "reserve `CORES` for each instance, such as 0.5; 0 reserves none",
		},

		{Name: "PlacementRules", Label: "Rules", Zero: "any cell"},
		{
			Name: "PlacementRules.Require",
			Unit: Labels,
			Flag: "require",
			Help: "only run on cells with the label `KEY=VALUE`, or KEY with any value" + many,
		},
		{Name: "PlacementRules.Prefer", Unit: Labels, Flag: "prefer", Help: "prefer cells with the label `KEY=VALUE`" + many},
		{Name: "PlacementRules.Zones", Flag: "zone", Help: "only run in `ZONE`" + many + " to allow several"},
		{
			Name: "PlacementRules.Platform",
			Flag: "platform",
			Help: "only run on cells of `PLATFORM`, such as linux/arm64 (default: any that the image is built for)",
		},
		{Name: "PlacementRules.Avoid", Flag: "avoid", Help: "never run on the same cell as `APP`" + many},
		{Name: "PlacementRules.Cell"},
		{Name: "PlacementRules.OnePerCell", Flag: "one-per-cell", Help: "never run two instances on the same cell"},

		{
			Name:  "Ports",
			Label: "Ports",
			Zero:  "the image's",
			live:  livePorts,
			Flag:  "ports",
			Short: "p",
			Help:  "TCP `PORTS` the app listens on, primary port first (default: the image's ports, or 8080)",
		},
		{Name: "Check", Label: "Check", always: true},
		{Name: "Startup", Label: "Startup check"},
		{Name: "Readiness", Label: "Readiness check", Zero: "the image's", live: liveReadiness},
		{Name: "PreStart", Label: "Before start"},
		{Name: "PostStart", Label: "After start"},
		{Name: "PreStop", Label: "Before stop"},
		{
			Name:  "PreSnapshot",
			Label: "Before snapshots",
			Flag:  "pre-snapshot",
			Help:  "run `COMMAND` in each instance before a snapshot or backup of its data; a JSON array runs without a shell",
		},

		{Name: "Routes", Label: "Routes", also: []string{"NoRoutes"}, text: app.App.RoutesText, unshown: "secrets"},
		{Name: "Access", Label: "Access", unshown: "passwords"},
		{Name: "PortRoutes", Label: "TCP and UDP routes", parts: portRouteParts},
		{Name: "Aliases", Label: "Aliases"},
		{Name: "AliasNetworks", Label: "Alias networks"},
		{Name: "Links", Label: "Links"},
		{
			Name:  "Addresses",
			Unit:  CommaList,
			Label: "Addresses",
			Flag:  "ip",
			Help:  "also let the project's other apps reach this app at the fixed `ADDRESS`" + many,
		},
		{Name: "Clients", Label: "Clients"},
		{
			Name:  "Networks",
			Unit:  CommaList,
			Label: "Networks",
			Zero:  "its project's",
			Flag:  "network",
			Help:  "join a shared `NETWORK`, where apps from any project can reach each other by name" + many,
		},
		{Name: "Isolated", Label: "Isolated", note: "it only reaches apps in its networks"},
		{Name: "NoEgress", Label: "No egress", note: "it reaches nothing outside of the private network"},

		{
			Name:  "Volumes",
			Label: "Volumes",
			parts: volumeParts,
			live:  liveVolumes,
			Flag:  "volume",
			Short: "v",
			Help: "mount a persistent volume: `NAME:PATH[:ro]`, NAME:PATH:shared to share it in the project, ./DIR:PATH to seed it from " +
				"a local directory, nfs://HOST/PATH:PATH[:ro], or /HOST-PATH:PATH on cells with --allow-path" + many,
		},
		{Name: "VolumeSettings", Label: "Volume settings", text: volumeSettingsText},
		{
			Name:  "Secrets",
			Label: "Secrets",
			Flag:  "secret",
			Help:  "mount one of the project's secrets as a file: `NAME[:PATH]` (default path: /run/secrets/NAME)" + many,
		},
		{Name: "Services", Label: "Services"},
		{
			Name:  "ConfigFiles",
			Label: "Config files",
			parts: configFileParts,
			Flag:  "config-file",
			Help:  "copy a local file or directory into each container: `FILE:PATH[:MODE]`" + many,
		},

		{
			Name:  "Privileged",
			Label: "Privileged",
			note:  "it has full access to its cell",
			Flag:  "privileged",
			Help:  "run without a user namespace and with all capabilities; needs cells with --allow-privileged",
		},
		{
			Name:  "HostNetwork",
			Label: "Host network",
			Flag:  "host-network",
			Help:  "run in the cell's own network; needs cells with --allow-host-network",
		},
		{
			Name:  "NetworkOf",
			Label: "Network of",
			Zero:  "its own",
			Flag:  "network-of",
			Help:  "share the network of another `APP` in the project, such as a VPN client, and run on its cell",
		},
		{
			Name:  "Devices",
			Label: "Devices",
			Flag:  "device",
			Help:  "use one of the cell's devices; `DEVICE` is gpu=N or gpu=all, a path such as /dev/ttyUSB0, or a CDI name" + many,
		},

		{
			Name:  "ExtraHosts",
			Unit:  Hosts,
			Label: "Extra hosts",
			Flag:  "add-host",
			Help:  "add `NAME:IP` to /etc/hosts; use host-gateway as the IP for the cell's address" + many,
		},
		{
			Name:  "StopSignal",
			Label: "Stop signal",
			Zero:  "the image's",
			Flag:  "stop-signal",
			Help:  "`SIGNAL` that stops the app (default: the image's stop signal, or SIGTERM)",
		},
		{
			Name:  "ShmMB",
			Unit:  MiB,
			Label: "Shared memory",
			Zero:  "up to the memory limit",
			Flag:  "shm-size",
			Help:  "size of /dev/shm, in MiB or with a unit; it counts towards the memory limit (default: the memory limit)",
		},
		{Name: "Tmpfs", Label: "Tmpfs", Flag: "tmpfs", Help: "mount an empty directory in memory at `PATH[:OPTIONS]`" + many},
		{
			Name:  "Ulimits",
			Label: "Ulimits",
			Flag:  "ulimit",
			Help:  fmt.Sprintf("set the limit `NAME=SOFT[:HARD]`%s (default: nofile=%d:%d)", many, app.DefaultOpenFiles, app.DefaultMaxOpenFiles),
		},
		{Name: "ReadOnly", Label: "Read-only", Flag: "read-only", Help: "make everything read-only except volumes and --tmpfs"},
		{Name: "Sysctls", Label: "Sysctls", Flag: "sysctl", Help: "set a kernel parameter in the container: `NAME=VALUE`" + many},
		{Name: "CapAdd", Label: "Added capabilities", Flag: "cap-add", Help: "add a Linux `CAPABILITY`" + many},
		{Name: "CapDrop", Label: "Dropped capabilities", Flag: "cap-drop", Help: "drop a Linux `CAPABILITY`, or ALL" + many},
		{
			Name:  "AppArmor",
			Label: "AppArmor profile",
			Zero:  "Lattice's own",
			Flag:  "apparmor",
			Help:  "run with an AppArmor `PROFILE` that is loaded on the cell, or unconfined (default: Lattice's profile)",
		},
		{
			Name:  "Hostname",
			Label: "Hostname",
			Zero:  "APP-INDEX",
			Flag:  "hostname",
			Help:  "the container's host `NAME` (default: APP-INDEX)",
		},
		{Name: "DomainName", Label: "Domain name"},
		{
			Name:  "DNS",
			Label: "DNS servers",
			Zero:  "the cell's",
			Flag:  "dns",
			Help:  "resolve external names with the DNS server at `IP` (default: the cell's DNS servers)" + many,
		},
		{Name: "DNSSearch", Label: "Search domains", Flag: "dns-search", Help: "also look up short names in `DOMAIN`" + many},
		{Name: "DNSOptions", Label: "DNS options"},
		{Name: "GroupAdd", Label: "Added groups", Flag: "group-add", Help: "add the user to `GROUP`" + many},
		{
			Name:  "PIDsLimit",
			Label: "Process limit",
			Zero:  fmt.Sprint(app.MaxPIDs),
			Flag:  "pids-limit",
			Help:  fmt.Sprintf("allow `N` processes and threads (default: %d)", app.MaxPIDs),
		},
		{
			Name:  "CPULimit",
			Unit:  Millicores,
			Label: "CPU limit",
			Flag:  "cpu-limit",
			Help:  "limit each instance to `N` CPU cores, such as 0.5 (default: no limit)",
		},
		{Name: "CPUSet", Label: "CPU set", Zero: "all"},
		{Name: "OOMScoreAdj", Label: "OOM score"},
		{Name: "LogRateLimit", Label: "Log bytes a second", Zero: "no limit"},
		{
			Name:  "NoNetwork",
			Label: "Network",
			text:  func(a app.App) string { return fmt.Sprint(!a.NoNetwork) },
			live:  liveNetwork,
			Flag:  "no-network",
			Help:  "disable networking, except for loopback",
		},
		{
			Name:  "Init",
			Label: "Init process",
			Zero:  "unless the image has one",
			Flag:  "init",
			Help:  "run an init process that forwards signals and reaps zombies (default: on, unless the image has one)",
		},
		{Name: "StdinOpen", Label: "Open input", Flag: "stdin-open", Help: "keep the app's standard input open"},
		{Name: "TTY", Label: "Terminal", Flag: "tty", Help: "give the app a terminal"},

		{
			Name:  "Restart",
			Label: LabelRestart,
			Zero:  "always",
			Flag:  "restart",
			Help:  "restart `POLICY` for instances that exit: always, on-failure, on-failure:N (at most N times in a row), or no",
		},
		{
			Name:  "SleepAfter",
			Label: "Sleep after",
			Zero:  "as set by its project",
			Flag:  "sleep-after",
			live:  liveSleepAfter,
			Help:  "let the app sleep when it has been idle for `DURATION`; the next request wakes it (default: the project's setting, or never)",
		},
		{
			Name:  "SleepMode",
			Label: "Sleep mode",
			Zero:  "as set by its project",
			Flag:  "sleep-mode",
			Help:  "`MODE` of sleep: freeze, stop (for cells without swap), or never (default: the project's setting, or freeze)",
		},
		{
			Name:  "SleepPaths",
			Label: "Sleep paths",
			Flag:  "sleep-path",
			Help:  "let the router answer GET and HEAD for `PATH` itself, so that uptime checks don't wake the app" + many,
		},
		{Name: "StartTimeout", Label: "Start timeout", Flag: "start-timeout", Help: "give an instance `DURATION` to become healthy"},
		{
			Name:  "AutoRestoreData",
			Label: "Auto-restore data",
			Flag:  "auto-restore-data",
			Help:  "if a failed update has changed volumes that have snapshots, roll them back without asking",
		},
		{
			Name:  "AllowOverlap",
			Label: "Allow overlap",
			note:  "old and new containers may write to its data at once",
			Flag:  "allow-overlap",
			Help:  "start a new container before the old one stops, although both write to the same data; never use it for a database",
		},
		{
			Name:  "NoImpliedChecks",
			Label: "No implied checks",
			Flag:  "no-implied-checks",
			Help:  "keep a new version even if it doesn't open the ports or answer HTTP as the old one did, or crashes in its first minute",
		},
		{Name: "StopGrace", Label: "Stop grace", Flag: "stop-grace", Help: "kill an instance `DURATION` after the stop signal"},
		{
			Name:  "StopBefore",
			Unit:  CommaList,
			Label: "Stop before",
			Flag:  "stop-before",
			Help:  "when the machine shuts down, stop this app before `APP`, such as its database" + many,
		},
		{
			Name:  "DrainTimeout",
			Label: "Drain timeout",
			Zero:  "depends on open connections",
			Flag:  "drain-timeout",
			Help: "let a draining instance finish its open requests for up to `DURATION` (default: 5m; 30s if only WebSockets, " +
				"event streams and TCP connections are open; 10s if its replacement needs its volume)",
		},
		{Name: "ProcessOf", Label: "Process of"},
		{Name: "ApplySet", Label: "Set"},
		{Name: "AppliedFrom", Label: LabelAppliedFrom},
		{Name: "Declared"}, // not a setting; see ByHand
		{Name: "DataPeers", Label: "Data peers", live: hidden},
		{Name: "Origin", Label: "Compose service", text: func(a app.App) string { return a.Origin.String() }, unshown: "labels or depends_on"},
		{Name: "Compose", Label: "Like Docker", note: "its containers behave as with Docker Compose"},
		{Name: "RemoveEnv", Label: "Removed variables"},
		{Name: "Env", Label: "Env", parts: envParts, live: hidden}, // listed by the callers, which may reveal the values
		{Name: "SecretVersions", Label: "Secret versions", parts: secretParts, live: hidden, derived: true},
	}
}
