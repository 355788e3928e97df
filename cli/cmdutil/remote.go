package cmdutil

import (
	"maps"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// RemoteCluster names the cluster of the current target for a sentence, as in "the cluster prod (lattice.example.com:7443)". It returns
// "" if that cluster is on this machine, or there is no target.
func RemoteCluster() string {
	t, err := CurrentTarget()
	if err != nil {
		return ""
	}

	// Without these, the address alone names the cluster, and more clusters count as remote.
	saved, _ := LoadTargets()
	own, _ := net.InterfaceAddrs()
	return describeRemote(t, saved, own)
}

// describeRemote is RemoteCluster for a target, the saved targets, and the addresses of this machine.
func describeRemote(t Target, saved targetConfig, own []net.Addr) string {
	u, err := url.Parse(t.URL)
	if err != nil || t.StartCommand != "" || isThisMachine(u.Hostname(), own) {
		return ""
	}

	for _, name := range slices.Concat([]string{saved.Current}, slices.Sorted(maps.Keys(saved.Targets))) {
		if name != DefaultTarget && saved.Targets[name].URL == t.URL {
			return "the cluster " + name + " (" + u.Host + ")"
		}
	}
	return "the cluster at " + u.Host
}

func isThisMachine(host string, own []net.Addr) bool {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return host == "localhost" || strings.HasSuffix(host, ".localhost")
	}

	return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == ip
	})
}

// InCluster returns the words that say in which remote cluster a command deletes something, with a space before them, or "".
func (st *Streams) InCluster() string {
	if st.Cluster == "" {
		return ""
	}
	return " in " + st.Cluster
}
