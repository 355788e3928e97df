package brain

import (
	"crypto/tls"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/internal/keyfile"
	"lattice/node/replica/peer"
	"lattice/node/replica/state"
	"lattice/store"
)

// newPeers returns what serves the API and SSH ports, which must be open.
func (b *brain) newPeers() *peer.Ports {
	return peer.New(peer.Config{
		Name:           b.node,
		Net:            b.cfg.Net,
		API:            b.apiLn,
		SSH:            b.sshLn,
		Log:            b.log.With("part", "ports"),
		Brains:         func() ([]app.Brain, <-chan struct{}) { return b.quorum.Brains() },
		Announced:      b.announcedLeader,
		TLS:            sync.OnceValues(b.peerTLS),
		Certificate:    b.leaderlessCertificate(),
		AwaitedUpgrade: func() time.Time { return b.quorum.AwaitedUpgrade() },
		Cells: func() int {
			if l := b.leader.Load(); l != nil {
				return l.secrets.CellCount()
			}
			return 0
		},
	})
}

// announcedLeader is peer.Config.Announced.
func (b *brain) announcedLeader() (name string, changed <-chan struct{}) {
	changed = b.members.Changed()
	var latest uint64
	for _, m := range b.members.Members() {
		if m.Meta.Term > latest && m.State == app.CellAlive {
			name = m.Name
			latest = m.Meta.Term
		}
	}
	return name, changed
}

// leaderlessCertificate returns a peer.Config.Certificate that uses this brain's copy of the CA.
func (b *brain) leaderlessCertificate() func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	var config atomic.Pointer[tls.Config]
	return func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if config.Load() == nil {
			copied, err := state.ReadCopy(b.dir)
			if err != nil {
				return nil, err
			}
			ca, err := auth.ReadCA(copied)
			if err != nil {
				return nil, err
			}
			config.Store(ca.TLSConfig(b.serverNames))
		}

		return config.Load().GetCertificate(hello)
	}
}

// peerTLS returns how this brain and the others authenticate each other.
func (b *brain) peerTLS() (*tls.Config, error) {
	key, err := keyfile.Read(filepath.Join(b.dir, store.KeyFile))
	if err != nil {
		return nil, err
	}
	self, err := auth.NewPeer(key, b.node)
	if err != nil {
		return nil, err
	}
	return self.TLSConfig()
}

// serverNames returns the names and addresses in the API's certificate for browsers, which may use any brain. Our own
// clients expect auth.ServerName.
func (b *brain) serverNames() ([]string, []net.IP) {
	names := []string{"localhost"}
	ips := []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback, b.members.Host().AsSlice()}
	if host, err := os.Hostname(); err == nil {
		names = append(names, strings.ToLower(host))
	}

	all, _ := b.quorum.Brains()
	for _, other := range all {
		if host, _, err := net.SplitHostPort(other.API); err == nil && other.Name != b.node && net.ParseIP(host) != nil {
			names = append(names, strings.TrimPrefix(strings.ToLower(other.Name), "brain-"))
			ips = append(ips, net.ParseIP(host))
		}
	}

	floating := slices.Clone(b.cfg.Router.FloatingAddresses)
	for _, m := range b.members.Members() { // a brain passes connections at its floating address on to the leader
		if len(m.Meta.Floating) > 0 && slices.ContainsFunc(all, func(x app.Brain) bool { return x.Name == m.Name }) {
			floating = slices.AppendSeq(floating, maps.Keys(m.Meta.Floating))
		}
	}

	slices.SortFunc(floating, netip.Addr.Compare)
	for _, ip := range slices.Compact(floating) {
		ips = append(ips, ip.AsSlice())
	}
	return names, ips
}
