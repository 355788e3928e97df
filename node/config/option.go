package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// A role is a way to run lattice. Roles can be combined with |.
type role uint8

const (
	roleBrain role = 1 << iota
	roleCell
	roleUp

	roleAll = roleBrain | roleCell | roleUp
)

const (
	apiPort       = "7443"
	maxContainers = 250

	maxStartsPerCell = 64

	// DefaultLayers is the default of CellConfig.Layers.
	DefaultLayers = ":7947"
)

// An option is a single setting. The key is the name of the flag and the key in the configuration file; the environment
// variable is LATTICE_KEY in upper case.
type option struct {
	key          string
	roles        role
	defaultValue any    // string, int, bool or []string; a zero value means detected or disabled
	defaultText  string // describes what a zero default means, for the help text
	usage        string
	secret       bool
}

// options returns all settings in the order of the help text. They are defined
// here and nowhere else.
func options() []option {
	return slices.Concat(mainOptions(), routerOptions(), logOptions())
}

func mainOptions() []option {
	return []option{
		{key: "data-dir", roles: roleAll, defaultValue: "/var/lib/lattice", usage: "`directory` for persistent data"},
		{
			key:          "state-dir",
			roles:        roleAll,
			defaultValue: "",
			defaultText:  "/run/lattice/HASH, with a hash of the data directory",
			usage:        "`directory` for sockets and other state that is lost on reboot",
		},
		{
			key:          "advertise",
			roles:        roleAll,
			defaultValue: "",
			defaultText:  "the current address of the default route's interface",
			usage:        "`IP` address that other nodes use to reach this one",
		},
		{key: "gossip", roles: roleAll, defaultValue: ":7946", usage: "gossip with other nodes on `[IP]:PORT`, over TCP and UDP"},

		{
			key:          "bind",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			defaultText:  "as before; only this machine for a new 'lattice up'",
			usage:        "let other machines connect at `ADDRESS`: 0.0.0.0 for all of this machine's, or 127.0.0.1 for none",
		},
		{key: "api", roles: roleBrain | roleUp, defaultValue: ":" + apiPort, usage: "serve the API on `[IP]:PORT`"},
		{
			key:          "peer",
			roles:        roleBrain | roleUp,
			defaultValue: ":7444",
			usage:        "exchange the store's changes with other brains on `[IP]:PORT`; a single brain doesn't open it",
		},
		{key: "domain", roles: roleBrain | roleUp, defaultValue: "lattice.localhost", usage: "serve apps at NAME.`DOMAIN`"},
		{
			key:          "dashboard-host",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			defaultText:  "dashboard.DOMAIN",
			usage:        "serve the dashboard at `HOST`, on the API's port, with your own certificate or one from ACME",
		},
		{
			key:          "api-allow",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			defaultText:  "everybody",
			usage:        "admit only the cluster's machines and these comma-separated `NETWORKS` to the API, the dashboard and SSH",
		},
		{
			key:          "proxies",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			usage:        "let all routers trust the proxies in these comma-separated `NETWORKS`; localhost and cloudflare stand for theirs",
		},
		{
			key:          "network",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			defaultText:  "a free part of 10.0.0.0/8, chosen at the first start",
			usage:        "private `range` for apps and containers, /8 to /18; it can't be changed later",
		},
		{
			key:          "ssh",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			defaultText:  ":2222 if it is free, otherwise off",
			usage:        "accept ssh, scp and sftp into containers on `[IP]:PORT`, or off",
		},
		{
			key:          "certificate-life",
			roles:        roleBrain | roleUp,
			defaultValue: "720h",
			usage:        "`lifetime` of cell certificates, which are renewed when a third of it is left",
		},
		{
			key:          "renew-expired",
			roles:        roleBrain | roleUp,
			defaultValue: true,
			usage:        "let cells renew a certificate that expired less than a year ago, without a new join token",
		},
		{
			key:          "placement",
			roles:        roleBrain | roleUp,
			defaultValue: "spread",
			usage: "placement `strategy`: " +
				"spread (use all cells evenly) or pack (fill one cell after the other); instances of the same app are always spread",
		},
		{
			key:          "max-starts",
			roles:        roleBrain | roleUp,
			defaultValue: 0,
			defaultText:  "no limit",
			usage:        "maximum `number` of instances starting at the same time; others are queued",
		},
		{
			key:          "max-starts-per-cell",
			roles:        roleBrain | roleUp,
			defaultValue: maxStartsPerCell,
			usage:        "maximum `number` of instances starting on each cell; 0 means no limit",
		},
		{key: "rebalance", roles: roleBrain | roleUp, defaultValue: false, usage: "when a cell joins, move instances to it, one at a time"},
		{
			key:          "overcommit",
			roles:        roleBrain | roleUp,
			defaultValue: false,
			usage:        "count sleeping instances with the memory that they use now, so that more fit than could be awake at once",
		},

		{
			key:          "cloudfoundry",
			roles:        roleBrain | roleUp,
			defaultValue: true,
			usage:        "also serve Cloud Foundry's API on the API's port, for the cf command line",
		},
		{
			key:          "cf-builder",
			roles:        roleBrain | roleUp,
			defaultValue: "auto",
			usage:        "`image` with the buildpacks for cf push; auto chooses one by language and architecture",
		},
		{
			key:          "cf-run-image",
			roles:        roleBrain | roleUp,
			defaultValue: "paketobuildpacks/run-jammy-base",
			usage:        "`image` on which cf push runs droplet files and apps with binary_buildpack",
		},
		{key: "receptor", roles: roleBrain | roleUp, defaultValue: false, usage: "serve Diego's Receptor API at receptor.DOMAIN"},
		{key: "max-build-source-mb", roles: roleBrain | roleUp, defaultValue: 2048, usage: "size limit of a compressed build context, in `MiB`"},

		{key: "log-retention", roles: roleBrain | roleUp, defaultValue: "168h", usage: "keep app logs for this `duration`"},
		{key: "log-app-mb", roles: roleBrain | roleUp, defaultValue: 256, usage: "size limit of each app's compressed log, in `MiB`"},
		{
			key:          "log-total-mb",
			roles:        roleBrain | roleUp,
			defaultValue: 1024,
			usage:        "size limit of all logs together, in `MiB`; unless set, at most 5 % of the disk",
		},
		{
			key:          "volume-backups",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			defaultText:  "volume-backups in the data directory",
			usage:        "`directory`, s3://BUCKET/PREFIX or sftp://USER@HOST/PATH for backups",
		},
		{
			key:          "s3-endpoint",
			roles:        roleBrain | roleUp,
			defaultValue: "https://s3.amazonaws.com",
			usage:        "`URL` of the S3 service for --volume-backups",
		},
		{
			key:          "s3-credentials",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			defaultText:  "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, ~/.aws/credentials, or the machine's role",
			usage:        "`file` with the S3 access key, in the format of ~/.aws/credentials",
		},
		{
			key:          "sftp-key",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			defaultText:  "~/.ssh/id_ed25519",
			usage:        "`file` with the private SSH key for --volume-backups",
		},
		{
			key:          "sftp-known-hosts",
			roles:        roleBrain | roleUp,
			defaultValue: "",
			defaultText:  "~/.ssh/known_hosts",
			usage:        "`file` with the host key of the server for --volume-backups",
		},

		{key: "join", roles: roleAll, defaultValue: "", usage: "join the brain whose API is at `HOST[:PORT]`"},
		{
			key:          "token",
			roles:        roleAll,
			defaultValue: "",
			usage:        "join `token`; visible in the process list, so prefer --token-file or LATTICE_TOKEN",
			secret:       true,
		},
		{key: "token-file", roles: roleAll, defaultValue: "", usage: "`file` that contains the join token"},

		{
			key:          "cell-id",
			roles:        roleCell | roleUp,
			defaultValue: "",
			defaultText:  "the one it had before, or the host's short name",
			usage:        "`name` of this cell, unique in the cluster",
		},
		{
			key:          "zone",
			roles:        roleCell | roleUp,
			defaultValue: "z1",
			usage:        "`name` of this cell's failure zone; instances are spread across zones",
		},
		{
			key:          "label",
			roles:        roleCell | roleUp,
			defaultValue: []string(nil),
			usage:        "give this cell the label `KEY=VALUE`, for placement rules; may be repeated",
		},
		{
			key:          "memory-mb",
			roles:        roleCell | roleUp,
			defaultValue: 0,
			defaultText:  "the host's memory, less 256 MiB and 5 %",
			usage:        "memory for all instances together in `MiB`",
		},
		{
			key:          "disk-mb",
			roles:        roleCell | roleUp,
			defaultValue: 0,
			defaultText:  "free space in the data directory",
			usage:        "disk space for instances in `MiB`",
		},
		{
			key:          "cpus",
			roles:        roleCell | roleUp,
			defaultValue: 0,
			defaultText:  "all the host's cores",
			usage:        "CPU `cores` that instances can reserve",
		},
		{key: "max-containers", roles: roleCell | roleUp, defaultValue: maxContainers, usage: "maximum `number` of instances"},
		{
			key:          "allow-privileged",
			roles:        roleCell | roleUp,
			defaultValue: false,
			usage:        "accept apps created with --privileged, which have full root access to this host",
		},
		{
			key:          "allow-path",
			roles:        roleCell | roleUp,
			defaultValue: []string(nil),
			usage: "let apps use this host `path` " +
				"and everything below it, such as /srv/media, or /dev/dri for devices; add :ro for read-only, or " +
				":shared if other cells have the same files there; may be repeated",
		},
		{
			key:          "allow-host-network",
			roles:        roleCell | roleUp,
			defaultValue: false,
			usage:        "accept apps that run in the host's network, where they can open and reach any of its ports",
		},
		{
			key:          "drain-on-stop",
			roles:        roleCell | roleUp,
			defaultValue: false,
			usage:        "drain this cell before stopping, which moves its instances to other cells",
		},
		{
			key:          "drain-on-stop-timeout",
			roles:        roleCell | roleUp,
			defaultValue: "5m",
			usage:        "stop draining after this `duration`; the remaining instances keep running on this cell",
		},
		{
			key:          "layers",
			roles:        roleCell | roleUp,
			defaultValue: DefaultLayers,
			usage:        "serve image layers, copies of volumes and leases to other cells on `[IP]:PORT`, or off",
		},
		{
			key:          "router",
			roles:        roleCell,
			defaultValue: false,
			usage:        "also run a router on this cell, which keeps working while the brain is down",
		},
		{
			key:          "build-cache-mb",
			roles:        roleCell | roleUp,
			defaultValue: 10240,
			usage:        "size limit of the Dockerfile build cache, and of all projects' caches, in `MiB`; unless set, at most 10 % of the disk",
		},
		{
			key:          "containerd-address",
			roles:        roleCell | roleUp,
			defaultValue: "",
			defaultText:  "the built-in containerd",
			usage:        "`socket` of an external containerd",
		},
	}
}

func logOptions() []option {
	return []option{
		{
			key:          "image-age",
			roles:        roleAll,
			defaultValue: "720h",
			usage:        "delete images from this node when they have been unused for this `duration`",
		},
		{
			key:          "image-disk",
			roles:        roleAll,
			defaultValue: 85,
			usage:        "delete unused images early when the disk is more than this `percent` full, least recently used first",
		},
		{key: "log-level", roles: roleAll, defaultValue: "info", usage: "log `level`: debug, info, warn or error"},
		{key: "log-format", roles: roleAll, defaultValue: "text", usage: "log `format`: text or json"},
	}
}

func (o option) env() string {
	return "LATTICE_" + strings.ToUpper(strings.ReplaceAll(o.key, "-", "_"))
}

// AddBrainFlags registers the flags of a brain.
func AddBrainFlags(fs *pflag.FlagSet) { addFlags(fs, roleBrain) }

// AddCellFlags registers the flags of a cell.
func AddCellFlags(fs *pflag.FlagSet) { addFlags(fs, roleCell) }

// AddUpFlags registers the flags of a process that is both brain and cell.
func AddUpFlags(fs *pflag.FlagSet) { addFlags(fs, roleUp) }

func addFlags(fs *pflag.FlagSet, r role) {
	fs.SortFlags = false // options returns them by topic
	for _, o := range options() {
		if o.roles&r == 0 {
			continue
		}

		usage := o.usage
		if o.defaultText != "" {
			usage += fmt.Sprintf(" (default: %s)", o.defaultText)
		}

		switch def := o.defaultValue.(type) {
		case string:
			fs.String(o.key, def, usage)
		case int:
			fs.Int(o.key, def, usage)
		case bool:
			fs.Bool(o.key, def, usage)
		case []string:
			fs.StringSlice(o.key, def, usage)
		}
	}
}
