// Package config reads the settings of a brain or a cell from flags, LATTICE_* environment variables, a configuration
// file and defaults, in this order of precedence. The results are plain structs that are complete and validated, and
// record where each value came from. Only this package uses viper.
//
// To see which settings exist, begin with option.go and router.go; to see how settings are read, with Brain and Cell.
package config

import (
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"lattice/app"
	"lattice/internal/netstack"
)

// Common holds the settings that all roles share.
type Common struct {
	DataDir   string        // absolute path; survives a reboot
	StateDir  string        // absolute path for sockets and other state that is lost on reboot
	Advertise string        // the initial IP address at which other nodes reach this node
	Gossip    string        // "ip:port" to gossip on; without an IP, all interfaces
	ImageAge  time.Duration // unused images are deleted after this time
	ImageDisk int           // disk usage in percent above which unused images are deleted earlier
	LogLevel  slog.Level
	LogFormat string // "text" or "json"

	FollowAddress bool // Advertise was detected, and changes with the address of the machine

	ProbeInterval time.Duration // cluster.Config.ProbeInterval; for tests
	AfterCommit   func() error  `json:"-"` // store.Store.AfterCommit; for tests
	CopyInterval  time.Duration // replication.Config.Interval, and volumes.Volumes.Interval; for tests
	LeaseDuration time.Duration // lease.Config.Duration; for tests
	AlertSpeed    int           // alerts.Config.Speed; for tests

	Net           netstack.Network `json:"-"` // opens the node's sockets; only tests set it
	SharesProcess bool             // other nodes run in this process, so don't tune or profile it; for tests

	Settings []Setting // all values, in the order of the help text
}

// BrainConfig holds the settings of a brain.
type BrainConfig struct {
	Common
	API    string // "ip:port" of the API; without an IP, all interfaces
	SSH    string // "ip:port" of the SSH server; empty: port 2222 if free; SSHOff: disabled
	Domain string // apps are served at NAME.Domain

	Bind netip.Addr // see StartBinding; zero unless it is set

	DashboardHost string         // see Dashboard; empty: the default
	Proxies       app.Proxies    // trusted by all routers, besides each one's own RouterConfig.TrustedProxies
	APIAllow      []netip.Prefix // who may connect to the API and SSH ports, besides the cluster's machines; empty: everybody

	Router RouterConfig

	Peer            string // "ip:port" for other brains; without an IP, all interfaces
	Join            string // the "host:port" of the API of a brain in the cluster to join, if any
	Token           Secret // join token; optional if the brain has already joined
	TokenIsFromFile bool

	Network netip.Prefix // the range of the private network; if zero, chosen at the first start

	CertificateLife time.Duration // lifetime of cell certificates
	RenewExpired    bool          // cells can renew a certificate for a year after expiry

	Pack             bool // fill each cell in turn instead of spreading evenly
	MaxStarts        int  // instances that may be starting at the same time; 0: no limit
	MaxStartsPerCell int  // the same limit for each cell
	Rebalance        bool // move instances to cells that join
	Overcommit       bool // sleeping instances count with their current memory usage

	CloudFoundry     bool   // also serve Cloud Foundry's API
	CFBuilder        string // image with the buildpacks for cf push, or buildpacks.AutoBuilder
	CFRunImage       string // the base image for files that cf pushes without a build
	Receptor         bool   // serve Diego's Receptor API
	MaxBuildSourceMB int    // size limit of an uploaded build context, compressed

	LogRetention         time.Duration // how long lines of apps are kept
	LogAppMB, LogTotalMB int           // size limits of logs on disk, in MiB

	VolumeBackups string // directory, s3://BUCKET/PREFIX or sftp://USER@HOST/PATH
	S3Endpoint    string // URL of the S3 service
	S3Credentials string // a file in the format of ~/.aws/credentials; defaults to the credentials of AWS's own tools

	SFTPKey, SFTPKnownHosts string // file paths; default to the files in ~/.ssh
}

// SSHOff is the value of BrainConfig.SSH that disables the SSH server.
const SSHOff = "off"

// CellConfig holds the settings of a cell.
type CellConfig struct {
	Common
	ID              string
	Platform        string // of this binary, such as linux/arm64; not a setting
	Zone            string
	Labels          map[string]string
	MemoryMB        int // MiB available to instances; never 0
	MaxMemoryMB     int // MiB that the machine can really give them, whatever MemoryMB says; 0 if unknown
	DiskMB          int // MiB available to instances; never 0
	CPUs            int // cores available to instances; never 0
	MaxContainers   int
	Join            string // "host:port" of the brain's API; empty with Up, or if the cell has already joined
	Token           Secret // join token; empty if Join is, and optional if the cell has already joined
	TokenIsFromFile bool

	AllowPrivileged  bool     // accept privileged apps, which have full access to the host
	AllowPaths       []string // see app.HostResources.Paths
	SharedPaths      []string // see app.HostResources.Shared
	AllowHostNetwork bool

	EvacuateOnStop  bool          // move instances to other cells before stopping
	EvacuateTimeout time.Duration // time limit for the evacuation

	Layers string        // "ip:port" that serves image layers to other cells; without an IP, all interfaces; Off: disabled
	Router *RouterConfig // nil if the cell has no router, or shares the router of a brain in the same process

	BuildCacheMB int // size limit of the Dockerfile build cache

	Containerd string // socket of an external containerd; empty for the built-in containerd
}

// UpConfig configures a process that is both brain and cell. Their Common
// parts are equal.
type UpConfig struct {
	Brain BrainConfig
	Cell  CellConfig
}

// A Setting is a configuration value and its origin.
type Setting struct {
	Key         string `json:"key"`            // key in the configuration file; the flag is --Key
	Value       string `json:"value"`          // masked if secret
	DefaultText string `json:"auto,omitempty"` // describes the meaning of an empty Value
	Origin      string `json:"origin"`         // "flag --api", "environment LATTICE_API", "file PATH", "default", "detected"
}

// Explicit reports whether the value was set by the user.
func (s Setting) Explicit() bool { return s.Origin != originDefault && s.Origin != originDetected }

// IsFromFile reports whether the value comes from the configuration file.
func (s Setting) IsFromFile() bool { return strings.HasPrefix(s.Origin, "file ") }

// Brain reads the configuration of a brain. flags must be parsed and have been set up by AddBrainFlags; file may be
// empty. The error has a line for every invalid setting; each is an app.ErrInvalid.
func Brain(flags *pflag.FlagSet, file string) (BrainConfig, error) {
	r, err := newReader(roleBrain, flags, file)
	if err != nil {
		return BrainConfig{}, err
	}
	b := r.brain(r.common())
	b.Settings = r.settings()
	return b, errors.Join(r.errs...)
}

// Cell is like Brain, but reads the configuration of a cell, with flags set up by AddCellFlags.
func Cell(flags *pflag.FlagSet, file string) (CellConfig, error) {
	r, err := newReader(roleCell, flags, file)
	if err != nil {
		return CellConfig{}, err
	}
	c := r.cell(r.common())
	r.join(&c)
	r.cellRouter(&c)
	c.Settings = r.settings()
	return c, errors.Join(r.errs...)
}

// Up is like Brain, but reads the configuration of a process that is both brain and cell, with flags set up by
// AddUpFlags.
func Up(flags *pflag.FlagSet, file string) (UpConfig, error) {
	r, err := newReader(roleUp, flags, file)
	if err != nil {
		return UpConfig{}, err
	}
	common := r.common()
	u := UpConfig{Brain: r.brain(common), Cell: r.cell(common)}
	u.Brain.Settings = r.settings()
	u.Cell.Settings = u.Brain.Settings
	return u, errors.Join(r.errs...)
}

// A Secret is a string that is masked when printed. Use string(s) to get the value.
type Secret string

const masked = "****"

// String returns a mask, or "" if the secret is empty.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return masked
}

// GoString is the same as String.
func (s Secret) GoString() string { return s.String() }

// LogValue is the same as String.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// MarshalText is the same as String.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }
