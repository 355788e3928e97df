package config

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/internal/safefs"
	"lattice/internal/usertext"
	"lattice/node/host/address"
)

const (
	maxTokenFile = 4 << 10 // bytes

	MaxEvacuateTimeout = time.Hour // upper limit of CellConfig.EvacuateTimeout

	maxInFlight = 1_000_000 // upper limit of max-starts
	maxCPUs     = 10_000

	maxImageAge = 10 * 365 * 24 * time.Hour

	minCertificateLife = 5 * time.Second
	maxCertificateLife = 365 * 24 * time.Hour
)

// stateDir returns the directory of an installation in dir. The directory's name, eight hexadecimal digits, also names
// the installation's interfaces and cgroups, and `lattice down` deletes the directory. If dir has such a name, dir
// itself is returned.
func stateDir(dir, dataDir string) string {
	if name := filepath.Base(dir); len(name) == 8 && strings.Trim(name, "0123456789abcdef") == "" {
		return dir
	}
	hash := sha256.Sum256([]byte(dataDir))
	return filepath.Join(dir, fmt.Sprintf("%x", hash[:4]))
}

func (r *reader) common() Common {
	c := Common{
		DataDir: r.dir("data-dir"),
		Gossip:  r.listenAddr("gossip", false),
	}
	given := r.dir("state-dir")
	c.StateDir = stateDir(cmp.Or(given, "/run/lattice"), c.DataDir)
	if given == "" {
		r.setDetected("state-dir", c.StateDir)
	}

	c.Advertise, c.FollowAddress = r.advertise(c.Gossip)
	c.ImageAge = r.duration("image-age", time.Minute, maxImageAge)
	c.ImageDisk = r.number("image-disk", 100)
	if c.ImageDisk == 0 {
		r.invalid("image-disk", "must be a percentage from 1 to 100")
	}
	if err := c.LogLevel.UnmarshalText([]byte(r.text("log-level"))); err != nil {
		c.LogLevel = slog.LevelInfo
		r.invalid("log-level", "%q is not debug, info, warn or error", r.values["log-level"])
	}

	c.LogFormat = r.text("log-format")
	if c.LogFormat != "text" && c.LogFormat != "json" {
		r.invalid("log-format", "%q is not text or json", c.LogFormat)
	}
	return c
}

func (r *reader) brain(common Common) BrainConfig {
	b := BrainConfig{
		Common: common,
		API:    r.listenAddr("api", false),
		Domain: strings.ToLower(r.text("domain")),

		DashboardHost: strings.ToLower(r.text("dashboard-host")),

		Router: r.router(),

		CertificateLife: r.duration("certificate-life", minCertificateLife, maxCertificateLife),

		RenewExpired: r.boolean("renew-expired"),

		MaxStarts:        r.number("max-starts", maxInFlight),
		MaxStartsPerCell: r.number("max-starts-per-cell", maxInFlight),
		Rebalance:        r.boolean("rebalance"),
		Overcommit:       r.boolean("overcommit"),

		CloudFoundry:     r.boolean("cloudfoundry"),
		CFBuilder:        r.text("cf-builder"),
		CFRunImage:       r.text("cf-run-image"),
		Receptor:         r.boolean("receptor"),
		MaxBuildSourceMB: r.number("max-build-source-mb", 1<<20),

		LogRetention:   r.duration("log-retention", time.Hour, 10*365*24*time.Hour),
		LogAppMB:       r.numberFrom("log-app-mb", 1, math.MaxInt32),
		LogTotalMB:     r.numberFrom("log-total-mb", 1, math.MaxInt32),
		VolumeBackups:  r.text("volume-backups"),
		S3Endpoint:     r.text("s3-endpoint"),
		S3Credentials:  r.text("s3-credentials"),
		SFTPKey:        r.text("sftp-key"),
		SFTPKnownHosts: r.text("sftp-known-hosts"),
	}

	b.LogTotalMB = r.diskShare("log-total-mb", b.LogTotalMB, common.DataDir, 5)
	if b.VolumeBackups == "" {
		b.VolumeBackups = filepath.Join(common.DataDir, "volume-backups")
		r.setDetected("volume-backups", b.VolumeBackups)
	}
	if !filepath.IsAbs(b.VolumeBackups) && !strings.HasPrefix(b.VolumeBackups, "s3://") && !isSFTPLocation(b.VolumeBackups) {
		r.invalid("volume-backups", "use an absolute path, s3://BUCKET/PREFIX, or sftp://USER@HOST[:PORT]/PATH without a password")
	}

	switch how := r.text("placement"); how {
	case "spread", "pack":
		b.Pack = how == "pack"
	default:
		r.invalid("placement", "%q is not spread or pack", how)
	}

	if text := r.text("network"); text != "" {
		var err error
		if b.Network, err = netip.ParsePrefix(text); err == nil {
			err = app.ValidateNetworkRange(b.Network)
		}
		if err != nil {
			r.invalid("network", "%q is not an IPv4 network of /8 to /18, such as 10.192.0.0/11", text)
		}
	}

	if !isDomain(b.Domain) {
		r.invalid("domain", "%q is not a domain name; use one like apps.example.com", b.Domain)
	}
	if host := b.DashboardHost; host != "" && (!isDomain(host) || strings.HasSuffix(host, ".lattice.internal")) { // cells use those names
		r.invalid("dashboard-host", "%q can't be the dashboard's host name; use one like lattice.example.com", host)
	}
	for text := range strings.FieldsFuncSeq(r.text("api-allow"), func(c rune) bool { return c == ',' || c == ' ' }) {
		network, err := app.ParsePrefix(text)
		if err != nil {
			r.invalid("api-allow", "%s", err)
		}
		b.APIAllow = append(b.APIAllow, network)
	}
	proxies, err := app.ParseProxies(r.text("proxies"))
	if err != nil {
		r.invalid("proxies", "%s", err)
	}
	b.Proxies = proxies

	r.otherBrains(&b)
	b.Bind = r.bind(b)
	r.requireDistinctPorts("api", b.API, "gossip", b.Gossip)
	r.requireDistinctPorts("api", b.API, "http", b.Router.HTTP)
	r.requireDistinctPorts("gossip", b.Gossip, "http", b.Router.HTTP)
	r.requireDistinctPorts("https", b.Router.HTTPS, "api", b.API)
	b.SSH = r.text("ssh")
	if b.SSH != "" && b.SSH != SSHOff {
		b.SSH = r.listenAddr("ssh", true)
		r.requireDistinctPorts("ssh", b.SSH, "api", b.API)
		r.requireDistinctPorts("ssh", b.SSH, "gossip", b.Gossip)
		r.requireDistinctPorts("ssh", b.SSH, "http", b.Router.HTTP)
		r.requireDistinctPorts("ssh", b.SSH, "https", b.Router.HTTPS)
	}
	return b
}

func (r *reader) cell(common Common) CellConfig {
	c := CellConfig{
		Common:        common,
		ID:            r.text("cell-id"),
		Platform:      "linux/" + runtime.GOARCH,
		Zone:          r.text("zone"),
		Labels:        r.labels(),
		MemoryMB:      r.number("memory-mb", math.MaxInt32),
		DiskMB:        r.number("disk-mb", math.MaxInt32),
		CPUs:          r.number("cpus", maxCPUs),
		MaxContainers: r.number("max-containers", 10_000),

		AllowPrivileged:  r.boolean("allow-privileged"),
		AllowPaths:       r.allowedPaths(),
		SharedPaths:      r.sharedPaths(),
		AllowHostNetwork: r.boolean("allow-host-network"),

		EvacuateOnStop:  r.boolean("drain-on-stop"),
		EvacuateTimeout: r.duration("drain-on-stop-timeout", time.Second, MaxEvacuateTimeout),

		BuildCacheMB: r.number("build-cache-mb", math.MaxInt32),
		Containerd:   r.text("containerd-address"),
	}

	c.Layers = r.text("layers")
	if c.Layers != Off {
		c.Layers = r.listenAddr("layers", false)
		r.requireDistinctPorts("layers", c.Layers, "gossip", c.Gossip)
	}

	if c.ID == "" {
		before := joinedID(common.DataDir)
		if r.role == roleUp {
			before = cmp.Or(ReadNames(common.DataDir).Cell, before) // a cell that becomes a brain keeps the same ID
		}
		c.ID = cmp.Or(before, hostID())
		r.setDetected("cell-id", c.ID)
	}
	if !isID(c.ID) {
		r.invalid("cell-id", "%q is not a valid name; use up to 63 lower-case letters, digits and hyphens", c.ID)
	}
	if !isLabel(c.Zone) {
		r.invalid("zone", "%q is not a valid name; use up to 63 letters, digits, dots, underscores and hyphens", c.Zone)
	}
	r.capacity(&c)
	return c
}

// cellRouter reads the router settings of a cell whose brain runs elsewhere.
func (r *reader) cellRouter(c *CellConfig) {
	router := r.router()
	if r.boolean("router") {
		r.requireDistinctPorts("gossip", c.Gossip, "http", router.HTTP)
		c.Router = &router
		return
	}

	for _, o := range routerOptions() {
		if o.roles&roleCell != 0 && r.flags.Changed(o.key) {
			r.invalid(o.key, "has no effect without --router: add --router or remove --%s", o.key)
		}
	}
}

// withoutReserve returns the MiB that a machine can give to containers. The rest is kept for the system and for Lattice: 256 MiB and
// a twentieth of the memory, but at most half of it.
func withoutReserve(totalMB int) int { return totalMB - min(256+totalMB/20, totalMB/2) }

// capacity detects the resources that were not configured.
func (r *reader) capacity(c *CellConfig) {
	c.MaxMemoryMB = withoutReserve(totalMemoryMB())
	if c.MemoryMB == 0 {
		c.MemoryMB = c.MaxMemoryMB
		r.setDetected("memory-mb", strconv.Itoa(c.MemoryMB))
	}
	if c.DiskMB == 0 {
		c.DiskMB = freeDiskMB(c.DataDir)
		r.setDetected("disk-mb", strconv.Itoa(c.DiskMB))
	}

	c.BuildCacheMB = r.diskShare("build-cache-mb", c.BuildCacheMB, c.DataDir, 10)
	if c.CPUs == 0 {
		c.CPUs = runtime.NumCPU()
		r.setDetected("cpus", strconv.Itoa(c.CPUs))
	}

	for key, mb := range map[string]int{"memory-mb": c.MemoryMB, "disk-mb": c.DiskMB} {
		if mb == 0 {
			r.invalid(key, "can't be detected on this host; set it explicitly")
		}
	}

	if c.MaxContainers == 0 {
		r.invalid("max-containers", "must be at least 1")
	}
}

// join reads the brain's address and the join token. A cell that has already
// joined needs neither.
func (r *reader) join(c *CellConfig) {
	c.Join = r.joinAddress()
	c.Token = r.secret("token")
	path := r.text("token-file")
	switch {
	case c.Token != "" && path != "":
		r.invalid("token", "token and token-file are mutually exclusive; remove one of them")
	case path != "":
		c.Token = r.tokenFile(path)
		c.TokenIsFromFile = true
	case c.Token == "" && c.Join != "" && joinedID(c.DataDir) == "":
		r.invalid("token", "a cell needs a join token to join; set --token-file FILE, LATTICE_TOKEN or --token TOKEN")
	}

	if c.Join == "" && (c.Token != "" || path != "") {
		r.invalid("join", "a cell needs the address of its brain; set --join HOST")
	}
}

// otherBrains reads how a brain joins others, and the address for other brains. Cells can have the same file and
// environment, so a join address from these sources counts only with a token for a brain.
func (r *reader) otherBrains(b *BrainConfig) {
	b.Peer = r.listenAddr("peer", false)
	before := len(r.errs)
	join := r.joinAddress()
	token := r.secret("token")
	path := r.text("token-file")
	switch {
	case token != "" && path != "" && r.flags.Changed("token"):
		r.invalid("token", "token and token-file are mutually exclusive; remove one of them")
	case join == "" && ((r.flags.Changed("token") && token != "") || (r.flags.Changed("token-file") && path != "")):
		r.invalid("join", "a token is for joining other brains; set --join HOST")
		return
	case join != "" && path != "":
		_, err := os.Stat(path)
		if _, noData := os.Stat(filepath.Join(b.DataDir, "brain")); err == nil || noData != nil { // it can be deleted after joining
			token = r.tokenFile(path)
		}
	}
	if join == "" || (!r.flags.Changed("join") && !auth.IsBrainToken(string(token))) {
		r.errs = r.errs[:before]
		return
	}

	b.Join = join
	b.Token = token
	b.TokenIsFromFile = path != "" && token != ""
}

// joinAddress returns the "host:port" to join, or "".
func (r *reader) joinAddress() string {
	text := r.text("join")
	if text == "" {
		return ""
	}

	host, port, ok := hostPort(text)
	if !ok {
		r.invalid("join", "%q is not an address; use host or host:port", text)
	}
	r.values["join"] = net.JoinHostPort(host, port)
	return r.values["join"]
}

func (r *reader) tokenFile(path string) Secret {
	token, err := readToken(path)
	if err != nil {
		r.invalid("token-file", "can't read the join token: %v", err)
	}
	return Secret(token)
}

func readToken(path string) (string, error) {
	data, err := readWithin(path, maxTokenFile)
	if err != nil {
		return "", err
	}

	token, err := usertext.Token(path, data)
	if err == nil && token == "" {
		return "", errors.New("file is empty")
	}
	return token, err
}

// readWithin returns the content of a file or pipe, or safefs.ErrTooLarge.
func readWithin(path string, limit int64) ([]byte, error) {
	f := os.Stdin // stdin may be a socket, which can't be opened by name
	if path != "/dev/stdin" {
		var err error
		if f, err = os.Open(path); err != nil {
			return nil, err
		}
		defer f.Close()
	}
	return safefs.ReadAll(path, f, limit)
}

// advertise returns the address announced to other nodes: the configured address, else the address that gossip is bound
// to, else the address of the default route. Only the last can change.
func (r *reader) advertise(gossip string) (ip string, follow bool) {
	if s := r.text("advertise"); s != "" {
		if ip, err := netip.ParseAddr(s); err != nil || ip.IsUnspecified() {
			r.invalid("advertise", "%q is not the IP address of an interface", s)
		}
		return s, false
	}

	ip = address.Detect().String()
	follow = true
	if host, _, err := net.SplitHostPort(gossip); err == nil {
		if bound, err := netip.ParseAddr(host); err == nil && !bound.IsUnspecified() {
			ip = host
			follow = false
		}
	}

	r.setDetected("advertise", ip)
	return ip, follow
}

func (r *reader) dir(key string) string {
	s := r.text(key)
	if s == "" {
		if key == "data-dir" {
			r.invalid(key, "must not be empty")
		}
		return ""
	}

	abs, err := filepath.Abs(s)
	if err != nil {
		r.invalid(key, "%q: %v", s, err)
	}
	r.values[key] = abs
	return abs
}

func isSFTPLocation(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	_, hasPassword := u.User.Password()
	return strings.HasPrefix(text, "sftp://") && u.User.Username() != "" && !hasPassword && u.Hostname() != "" && u.Path != ""
}
