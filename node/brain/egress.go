package brain

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"lattice/app"
	"lattice/cluster"
	"lattice/internal/egress"
	"lattice/node/cell"
)

// perimeter returns the addresses and ports that belong to the cluster now. Besides the nodes' reports, the result
// covers the brain's IPv6 addresses, and the known addresses of nodes that have not reported yet.
func (l *leader) perimeter() (app.Perimeter, error) {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return app.Perimeter{}, fmt.Errorf("list the addresses of the brain's machine: %w", err)
	}

	hosts := []string{l.members.Host().String()}
	ports := []int{app.TunnelPort}
	for _, f := range cluster.FloatingAddresses(l.members.Members()) {
		hosts = append(hosts, f.Address.String())
	}

	for _, a := range own {
		if n, ok := a.(*net.IPNet); ok {
			hosts = append(hosts, n.IP.String())
		}
	}

	for port := range l.reservedPorts() {
		ports = append(ports, port)
	}

	for _, c := range l.sched.Cells() {
		hosts = append(hosts, c.Address)
		if c.HostStatus != nil {
			ports = append(ports, c.HostStatus.LayersPort)
		}
	}

	hostPorts := cell.AppPorts()
	p := l.sched.Perimeter()
	p.Ports = append(p.Ports, app.PortRange{First: uint16(hostPorts[0]), Last: uint16(hostPorts[1])})

	for _, host := range hosts {
		if ip, err := netip.ParseAddr(host); err == nil {
			p.Machines = append(p.Machines, ip)
		}
	}

	for _, port := range ports {
		p.Ports = append(p.Ports, app.PortRange{First: uint16(port), Last: uint16(port)})
	}
	return p, nil
}

// checkDestination returns an error unless the brain may connect to an address for a restricted user of a project.
func (l *leader) checkDestination(p app.Project, protocol string, to netip.AddrPort) error {
	perimeter, err := l.perimeter()
	if err != nil {
		return err
	}
	return perimeter.Check(p, protocol, to)
}

// rulesForDownloads returns the project whose rules apply when the brain gets images and commits for a project. A fork has no outgoing
// connections, but needs the same code as its parent.
func (l *leader) rulesForDownloads(project string) app.Project {
	p := l.sched.Project(project)
	if p.Fork != nil {
		return l.sched.Project(p.Fork.Parent)
	}
	return p
}

// senderDialer returns the dialer for the callback of a task or for a log drain, by unique name. For a sender set up by
// a restricted user, each connection follows the project's current rules.
func (l *leader) senderDialer(name string, restricted bool) egress.Dialer {
	if !restricted {
		return egress.Dialer{Net: l.cfg.Net}
	}
	project := app.ProjectOf(name)
	return egress.Dialer{
		Net: l.cfg.Net,
		Check: func(protocol string, to netip.AddrPort) error {
			p := l.sched.Project(project)
			if err := p.Check(app.PermissionHostNetwork, "the brain's network"); err != nil {
				return err
			}
			return l.checkDestination(p, protocol, to)
		},
	}
}

const nfsPort = 2049

// checkNFSServers returns an error if the user of ctx adds a volume to an app whose server is off limits for the
// project. It is checked here because the kernel of the cell makes the connection.
func (l *leader) checkNFSServers(ctx context.Context, name string, before, after []app.Volume) error {
	if app.PrincipalFromContext(ctx).IsAdmin() {
		return nil
	}

	project := app.ProjectOf(name)
	d := egress.Dialer{Check: func(protocol string, to netip.AddrPort) error {
		p := l.sched.Project(project)
		if !app.IsLoopback(to.Addr()) { // the permission for NFS is enough for what a machine of the cluster offers to the network
			p = p.WithPermissions([]app.Permission{app.PermissionHostNetwork}, nil)
		}
		return l.checkDestination(p, protocol, to)
	}}

	for _, v := range after {
		host, port, _, notNFS := v.NFS()
		if notNFS != nil || slices.ContainsFunc(before, func(had app.Volume) bool { return had.Source == v.Source }) {
			continue
		}
		number, _ := strconv.ParseUint(port, 10, 16) // 0 if there is none
		if _, err := d.Resolve(ctx, "tcp", host, uint16(cmp.Or(number, nfsPort))); err != nil {
			return app.Forbidden("can't use the NFS server of %s: %v", v.Source, err)
		}
	}

	return nil
}
