//go:build linux

package network

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"lattice/cells"
)

// The default range of host ports. The range is above the kernel's range for outgoing connections, so no connection
// uses these ports by chance.
const (
	DefaultFirstPort = 61000
	DefaultLastPort  = 64999
)

// Config configures a Network.
type Config struct {
	Name string // identifies the installation: 8 lower-case hexadecimal digits
	Dir  string // stores the chosen subnet; created if missing
	// Subnet is an IPv4 subnet from /16 to /29; zero means the previous subnet, or else the first free subnet in a list
	// of private ranges.
	Subnet    netip.Prefix
	FirstPort int          // first host port; 0: DefaultFirstPort
	LastPort  int          // last host port; 0: DefaultLastPort
	Log       *slog.Logger // nil: slog.DiscardHandler
}

// A Network connects the containers of an installation, and implements cells.Network. Methods may be called
// concurrently after Restore has returned.
type Network struct {
	cfg       Config
	log       *slog.Logger
	prefix    string // of the names of container links
	table     *nftables.Table
	links     *netlink.Handle // in the host's network namespace; safe for concurrent use
	hostNetNS os.FileInfo     // the host's network namespace
	conntrack conntrackSysctls

	nftMu     sync.Mutex     // guards the next two; held during each batch, about 20 µs
	nft       *nftables.Conn // nil: must be opened
	nftSocket interface{ SetReadDeadline(time.Time) error }

	nftPort atomic.Uint32 // the netlink port ID of nft; 0: none

	refusedMu sync.Mutex               // guards refused
	refused   map[refusedKey]time.Time // refused connections that were returned within refusedTimeout

	checkMu sync.Mutex // held during CheckConnections

	setupMu     sync.Mutex // held during SetPrivateNetwork and Repair; guards the next three
	privateDone bool       // the last call succeeded
	unsaved     bool       // the private network on disk is out of date
	linkless    []string   // the GUIDs of the containers that had no interface at the last Repair

	mu           sync.Mutex // guards the fields below; never held during slow calls
	subnet       netip.Prefix
	mtu          int // of new links; 0: hostMTU
	hostMTU      int // of the default route
	ips          *numberPool
	ports        *numberPool
	allocations  map[string]*allocation // by GUID
	blocked      bool                   // see SetForwardBlocked
	private      cells.PrivateNetwork   // zero: none
	services     elements               // of the private network
	sizes        []int                  // numbers of instances for which the table has a map
	groups       groups                 // of containers
	limited      []string               // the keys of Egress, in order, then closedFork, and then noEgress if it is used
	sources      map[string]string      // elements of sourcesMap
	full         map[string]bool        // projects that may open no more connections, see LimitConnections
	groupNumbers map[string]uint32      // that stand for groups in the table

	chosen map[string]map[netip.Addr]netip.Addr // by project and Service.Addresses: where connections go
	fixed  map[string]map[netip.Addr]netip.Addr // see fixedSources
}

var _ cells.Network = (*Network)(nil)

var validName = regexp.MustCompile(`^[0-9a-f]{8}$`)

// Open returns the Network of an installation. The host is unchanged until Restore is called. The caller must call
// Close.
func Open(cfg Config) (*Network, error) {
	if cfg.FirstPort == 0 {
		cfg.FirstPort = DefaultFirstPort
	}
	if cfg.LastPort == 0 {
		cfg.LastPort = DefaultLastPort
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create network state directory: %w", err)
	}
	return openHere(cfg)
}

// openHere returns a Network for the network namespace of the calling thread.
func openHere(cfg Config) (*Network, error) {
	home, err := os.Stat("/proc/thread-self/ns/net")
	if err != nil {
		return nil, fmt.Errorf("find network namespace of the host: %w", err)
	}

	links, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink socket: %w", err)
	}

	return &Network{
		cfg:          cfg,
		log:          cfg.Log,
		prefix:       "lat-" + cfg.Name,
		table:        &nftables.Table{Name: "lattice-" + cfg.Name, Family: nftables.TableFamilyIPv4},
		links:        links,
		hostNetNS:    home,
		ips:          newNumberPool(0),
		ports:        newNumberPool(cfg.LastPort - cfg.FirstPort + 1),
		allocations:  map[string]*allocation{},
		services:     elements{},
		groups:       newGroups(cells.PrivateNetwork{}),
		groupNumbers: map[string]uint32{},
		refused:      map[refusedKey]time.Time{},
	}, nil
}

func (c Config) validate() error {
	switch {
	case !validName.MatchString(c.Name):
		return fmt.Errorf("network name %q: must be 8 hexadecimal digits in lower case", c.Name)
	case c.Dir == "":
		return errors.New("network state directory: must be set")
	case c.FirstPort < 1 || c.LastPort > 65535 || c.FirstPort > c.LastPort:
		return fmt.Errorf("host ports %d to %d: must be a range within 1 to 65535", c.FirstPort, c.LastPort)
	case c.Subnet != netip.Prefix{} && !validSubnet(c.Subnet):
		return fmt.Errorf("subnet %v: must be an IPv4 network of /16 to /29 such as 172.30.0.0/16", c.Subnet)
	}

	return nil
}

// SetMTU sets the MTU of links to containers that are started from now on. The
// default is the MTU of the host's default route.
func (n *Network) SetMTU(mtu int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mtu = mtu
}

// Close stops the proxies and closes the sockets. No other method may be running or called afterwards. Containers stay
// connected, because the kernel's state is kept.
func (n *Network) Close() error {
	n.clearAllocations()
	n.links.Close()
	n.conntrack.close()
	n.nftMu.Lock()
	defer n.nftMu.Unlock()

	if n.nft == nil {
		return nil
	}

	err := n.nft.CloseLasting()
	n.nft = nil
	return err
}

// clearAllocations removes all allocations and stops their proxies.
func (n *Network) clearAllocations() {
	n.mu.Lock()
	held := n.allocations
	n.allocations = map[string]*allocation{}
	n.mu.Unlock()
	for _, h := range held {
		closeProxies(h.proxies)
		h.held.Close() // fails if there is none
	}
}

// Destroy removes everything that the installation created on this host: table, veth pairs, addresses and the saved
// subnet. Running containers lose their network. Destroy works without Restore; afterwards, only Close may be called.
// net.ipv4.ip_forward stays on, since other software may rely on forwarding.
func (n *Network) Destroy(ctx context.Context) error {
	n.clearAllocations()
	if s, err := n.loadState(); err == nil && s.IPForwardBefore == "0" {
		n.log.Info("net.ipv4.ip_forward stays on although it was off before", "reason", "other software may need it")
	}

	errs := []error{n.deleteTable(), n.SetGates(nil), n.deleteLinks(ctx), n.deleteAddresses(), n.deleteAnswerRoutes()}
	for _, file := range []string{stateFile, privateFile} {
		if err := os.Remove(filepath.Join(n.cfg.Dir, file)); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, fmt.Errorf("delete the saved subnet: %w", err))
		}
	}
	return errors.Join(errs...)
}
