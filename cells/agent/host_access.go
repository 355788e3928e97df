package agent

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"lattice/app"
	"lattice/cells"
)

// hostMounts returns the files and directories of the host that a mounts. The error says what the
// cell doesn't let apps use: the brain may not know yet that its settings have changed.
func hostMounts(a app.App, allowed app.HostResources) ([]cells.HostMount, error) {
	if lack := a.UnmetHostResource(allowed); lack != "" {
		return nil, fmt.Errorf("this cell lacks %s", lack)
	}

	var mounts []cells.HostMount
	for _, v := range a.Volumes {
		if v.IsHostPath() {
			mounts = append(mounts, cells.HostMount{
				Dir:      v.Source,
				Root:     allowed.AllowedPath(v.Source, !v.ReadOnly),
				Writable: allowed.WritablePaths(),
				Path:     v.Path,
				ReadOnly: v.ReadOnly,
				Grant:    v.Grant,
			})
		}
	}

	slices.SortFunc(mounts, func(x, y cells.HostMount) int { return strings.Compare(x.Path, y.Path) })
	return mounts, nil
}

// reserveNetwork reserves an address and host ports for a container. In the host's network, it
// uses the host's address and ports.
func (in *instance) reserveNetwork(ctx context.Context, guid string, ports []int) (cells.Attachment, error) {
	a := in.assignment().App
	cfg := in.agent.cfg
	if a.NetworkOf != "" {
		return in.joinNetwork(ctx, guid, ports)
	}
	if !a.HostNetwork {
		return cfg.Network.Reserve(guid, a.Name, ports)
	}

	ip, err := netip.ParseAddr(in.agent.host())
	if err != nil {
		return cells.Attachment{}, err
	}

	l := cells.Attachment{GUID: guid, App: a.Name, IP: ip, Ports: []app.PortMapping{}, HostNetwork: true}
	for _, port := range ports {
		l.Ports = append(l.Ports, app.PortMapping{Container: port, Host: port})
	}
	return l, nil
}

// nameserver returns the name server for a container, or zero to use the host's name servers.
func (a *Agent) nameserver(of app.App) netip.Addr {
	if of.HostNetwork {
		return netip.Addr{}
	}
	return a.cfg.PrivateNetwork.Nameserver()
}
