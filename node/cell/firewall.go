package cell

import (
	"context"
	"log/slog"
	"net"
	"strconv"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells/network"
	"lattice/node/config"
	"lattice/node/host/firewall"
	"lattice/node/host/install"
	"lattice/node/host/systemd"
	"lattice/node/routing/ingress"
	"lattice/node/run"
)

// OpenFirewall is NewFirewall, or nil for a node that must leave the firewalls of the machine alone.
type OpenFirewall func(config.Common, *slog.Logger) *firewall.Keeper

// Open calls f, unless f is nil.
func (f OpenFirewall) Open(c config.Common, log *slog.Logger) *firewall.Keeper {
	if f == nil {
		return nil
	}
	return f(c, log)
}

// NewFirewall returns a Keeper that lets Lattice's traffic through the other firewalls of this machine. The result is
// nil if this process may not change firewalls, except in a service, which delegates the changes to another service.
func NewFirewall(c config.Common, log *slog.Logger) *firewall.Keeper {
	// A sandboxed brain delegates even if it has the right to hold a floating address.
	return newFirewall(c, !hasCapability(unix.CAP_NET_ADMIN) || (systemd.IsService() && !hasCapability(unix.CAP_SYS_ADMIN)), log)
}

// NewDelegateFirewall is NewFirewall for the service to which a brain delegates. The result is nil without
// CAP_NET_ADMIN.
func NewDelegateFirewall(c config.Common, log *slog.Logger) *firewall.Keeper {
	if !hasCapability(unix.CAP_NET_ADMIN) {
		return nil
	}
	return newFirewall(c, false, log)
}

func newFirewall(c config.Common, delegate bool, log *slog.Logger) *firewall.Keeper {
	cfg := firewall.Config{Name: installationID(c), Dir: c.StateDir, Log: log.With("part", "firewall"), Delegate: delegate}
	switch {
	case cfg.Delegate && !systemd.IsService():
		return nil
	case !cfg.Delegate && systemd.IsService():
		cfg.Restore = install.RestoreFirewall
	}
	return firewall.New(cfg)
}

// hasCapability reports whether the process has one of the first 32 capabilities.
func hasCapability(number int) bool {
	var caps [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &caps[0])
	return err == nil && caps[0].Effective&(1<<number) != 0
}

// removeFirewallRules undoes what the Keeper of NewFirewall did.
func removeFirewallRules(ctx context.Context, c config.Common, log *slog.Logger) error {
	if !hasCapability(unix.CAP_NET_ADMIN) {
		return nil
	}
	return firewall.Remove(ctx, installationID(c), log)
}

// UseFirewall registers the cell's needs with k, which may be nil. Call UseFirewall after Connect.
func (c *Cell) UseFirewall(k *firewall.Keeper) {
	c.firewall = k
	k.Add(func() firewall.Needs {
		n := NodeNeeds(c.cfg.Common, c.routes.Ingress)
		n.Containers = true
		n.Members = c.routes.Network.Nodes()
		n.Cluster = append(n.Cluster, firewall.Port{Protocol: "tcp", First: network.DefaultFirstPort, Last: network.DefaultLastPort})
		if c.layersLn != nil {
			n.Cluster = append(n.Cluster, firewall.TCP(run.Port(c.layersLn)))
		}
		return n
	})

	k.OnChange(func(f app.Firewall) {
		if err := c.net.SetForwardBlocked(f.Problem != ""); err != nil {
			c.log.Warn("can't repair the cell's network", "err", err)
		}
		c.agent.ReportSoon()
	})
}

// NodeNeeds returns the ports that every node needs: for gossip, the tunnel and the router. router may be nil.
func NodeNeeds(c config.Common, router *ingress.Ingress) firewall.Needs {
	_, text, _ := net.SplitHostPort(c.Gossip) // validated by config
	gossip, _ := strconv.Atoi(text)
	n := firewall.Needs{Cluster: []firewall.Port{firewall.TCP(gossip), firewall.UDP(gossip), firewall.UDP(app.TunnelPort)}}
	if router == nil {
		return n
	}

	web := router.RouterPorts()
	ports := []firewall.Port{firewall.TCP(web.HTTP), firewall.TCP(web.HTTPS)}
	router.L4.EachPublicPort(func(protocol app.Transport, first, last int) {
		port := firewall.TCP(first)
		if protocol == app.UDP {
			port = firewall.UDP(first)
		}
		port.Last = uint16(last)
		ports = append(ports, port)
	})
	n.Public = []firewall.Public{{For: "apps", Ports: ports}}
	return n
}
