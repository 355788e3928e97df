//go:build linux

package network

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/atomicfile"
)

// privateFile is the file in Config.Dir that contains the private network, so
// that Restore can set it up before the brain is heard of again.
const privateFile = "private.json"

// SetPrivateNetwork connects containers with the apps of the cluster, and from then on restricts each container to the
// permitted apps. Only the differences from the last call are applied. New containers get addresses from p.Subnet;
// existing containers keep theirs. After an error, the next call sets up everything.
func (n *Network) SetPrivateNetwork(ctx context.Context, p cells.PrivateNetwork) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := validatePrivateNetwork(p); err != nil {
		return err
	}

	p.Services = n.usableServices(p)
	n.setupMu.Lock()
	defer n.setupMu.Unlock()

	n.mu.Lock()
	old := n.private
	oldGroups := n.groups
	n.mu.Unlock()
	if n.privateDone && reflect.DeepEqual(p, old) {
		return nil
	}

	regrouped := !reflect.DeepEqual(newGroups(p), oldGroups)
	otherEgress := !reflect.DeepEqual(p.Egress, old.Egress) || !maps.Equal(p.NoEgress, old.NoEgress)
	rewrite := !n.privateDone || p.Range != old.Range || p.Subnet != old.Subnet || p.NoHostPorts != old.NoHostPorts || regrouped || otherEgress
	rewrite = n.findSources(p.Machines) || rewrite
	n.privateDone = false
	n.savePrivateNetwork(p)
	if err := n.changeSubnet(p.Subnet); err != nil {
		return err
	}

	removed, err := n.updateServices(p, rewrite)
	if err != nil {
		return err
	}

	if rewrite {
		n.fitHostPorts()
		if err := n.ensureAddresses(); err != nil {
			return err
		}
		if old.Range.IsValid() && old.Range != p.Range {
			_ = n.links.RouteDel(privateRoute(old.Range)) // it may be gone
		}
	}

	redirected := changedSuccessors(old, p)
	if regrouped || len(removed[reachSet]) > 0 || otherEgress || len(redirected) > 0 {
		if err := n.closeConnections(removed, redirected); err != nil {
			return err
		}
	}

	n.privateDone = true
	return nil
}

func validatePrivateNetwork(p cells.PrivateNetwork) error {
	if !p.Range.IsValid() || !validSubnet(p.Subnet) || !p.Range.Overlaps(p.Subnet) || p.Range.Bits() > p.Subnet.Bits() {
		return app.Invalid("private network %v with subnet %v: the subnet must be an IPv4 network of /16 to /29 in it", p.Range, p.Subnet)
	}
	return nil
}

// usableServices returns the services of p except for services with impossible addresses.
func (n *Network) usableServices(p cells.PrivateNetwork) []cells.Service {
	return slices.DeleteFunc(slices.Clone(p.Services), func(s cells.Service) bool {
		bad := !p.Range.Contains(s.Address) || slices.ContainsFunc(s.Instances, func(in cells.ServiceInstance) bool { return !in.IP.Is4() })
		if bad {
			n.log.Error("an app can't be reached by its name: its addresses must be IPv4 addresses of the private network",
				"app", s.App, "addr", s.Address, "network", p.Range)
		}
		return bad
	})
}

// savePrivateNetwork only logs a failure, because a full disk must not keep old addresses and
// permissions in force. Repair tries again. The caller holds n.setupMu.
func (n *Network) savePrivateNetwork(p cells.PrivateNetwork) {
	err := writePrivateNetwork(filepath.Join(n.cfg.Dir, privateFile), p)
	if err != nil {
		n.log.Error("can't save the private network: after a restart without the brain, an older one would be used", "err", err)
	}
	n.unsaved = err != nil
}

func writePrivateNetwork(file string, p cells.PrivateNetwork) error {
	b, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return atomicfile.WriteFileNoSync(file, b)
}

// loadPrivateNetwork returns the network that SetPrivateNetwork saved. Without a usable file, the result is the zero
// value: the next call will bring everything.
func (n *Network) loadPrivateNetwork() cells.PrivateNetwork {
	var p cells.PrivateNetwork
	err := atomicfile.ReadJSON(filepath.Join(n.cfg.Dir, privateFile), &p)
	if err == nil && (p.Range.IsValid() || p.Subnet.IsValid()) {
		err = validatePrivateNetwork(p)
	}
	if err != nil {
		n.log.Warn("saved private network is unreadable", "err", err)
		return cells.PrivateNetwork{}
	}
	return p
}

// changeSubnet makes new containers get addresses from the subnet.
func (n *Network) changeSubnet(subnet netip.Prefix) error {
	n.mu.Lock()
	same := subnet == n.subnet
	n.mu.Unlock()
	if same {
		return nil
	}

	s, err := n.loadState()
	if err != nil {
		return err
	}

	s.Subnet = subnet
	if err := n.saveState(s); err != nil {
		return err
	}
	if err := n.addAddress(cellIP(subnet), n.addressLabel()); err != nil { // first, because routes to new containers use it
		return err
	}

	n.mu.Lock()
	defer n.mu.Unlock()

	ips := newNumberPool(capacity(subnet))
	for _, h := range n.allocations {
		if h.attachment.IP == cellIP(subnet) {
			return fmt.Errorf("%w: container %s has address %v, which is the cell's in the new subnet",
				app.ErrConflict, h.attachment.GUID, h.attachment.IP)
		}
		ips.reserve(containerNumber(subnet, h.attachment.IP))
	}

	n.subnet = subnet
	n.ips = ips
	return nil
}

// updateServices replaces the private network and updates the nftables table, in a single batch, and returns the
// elements that were removed.
func (n *Network) updateServices(p cells.PrivateNetwork, rewrite bool) (removed elements, err error) {
	err = n.nftBatch(func(conn *nftables.Conn) error {
		var added elements
		var newSizes []int
		before := n.containerElements().only(chosenMap, fixedMap)
		removed, added, newSizes = n.setServices(p)
		containers := n.containerElements()
		now := containers.only(chosenMap, fixedMap)
		removed = removed.without(containers)
		added = added.without(containers)
		maps.Copy(removed, before.without(now))
		maps.Copy(added, now.without(before))
		if rewrite {
			return nil
		}

		for _, size := range newSizes {
			if err := n.addSet(conn, sizeMap(size), len(added[sizeMap(size)])); err != nil {
				return err
			}
			conn.AddRule(&nftables.Rule{Table: n.table, Chain: n.regularChain(servicesChain), Exprs: n.dnatToInstance(size)})
		}

		if err := n.changeElements(removed, conn.SetDeleteElements); err != nil {
			return err
		}
		if err := n.changeElements(added, conn.SetAddElements); err != nil {
			return err
		}
		return conn.Flush()
	})
	if err != nil {
		n.log.Warn("nftables table was changed, rewriting it", "addr", n.table.Name, "reason", err)
		return removed, n.rewriteTable()
	}
	if rewrite {
		err = n.refillTable()
	}
	return removed, err
}

// setServices stores the private network. It returns the elements that differ,
// and the numbers of instances that no app had before.
func (n *Network) setServices(p cells.PrivateNetwork) (removed, added elements, newSizes []int) {
	n.mu.Lock()
	defer n.mu.Unlock()

	before, after := elements{}, elements{}
	old := make(map[string]cells.Service, len(n.private.Services))
	for _, s := range n.private.Services {
		old[s.App] = s
	}

	n.chosen = chosenAddresses(p.Services)
	n.fixed = fixedSources(p.Services)
	groups := newGroups(p)
	regrouped := !reflect.DeepEqual(groups, n.groups)
	var changed []cells.Service

	for _, s := range p.Services {
		if o, ok := old[s.App]; ok && !regrouped && sameConnections(o, s) {
			delete(old, s.App)
			continue
		}
		changed = append(changed, s)
	}

	for _, s := range old {
		n.addService(before, s)
	}

	n.groups = groups
	n.limited = append(slices.Sorted(maps.Keys(p.Egress)), closedFork)
	if len(p.NoEgress) > 0 {
		n.limited = append(n.limited, noEgress)
	}
	if regrouped && len(groups.overLimit) > 0 {
		n.log.Error("projects have too many clients for single ports, so some of these stay closed: use ranges of ports",
			"reason", fmt.Sprintf("%v have more than %d", groups.overLimit, maxPortGroups))
	}

	for _, s := range changed {
		n.addService(after, s)
	}

	addControl(before, n.private)
	addControl(after, p)
	addSuccessors(before, n.private)
	addSuccessors(after, p)
	removed, added = before.without(after), after.without(before)
	n.keepShared(removed, p.Services)

	for name, values := range removed {
		for k := range values {
			delete(n.services[name], k)
		}
	}

	for name, values := range added {
		for k, v := range values {
			n.services.add(name, []byte(k), []byte(v))
		}
	}

	for _, s := range p.Services {
		if size := len(readyInstances(s)); size > 0 && !slices.Contains(n.sizes, size) {
			n.sizes = append(n.sizes, size)
			newSizes = append(newSizes, size)
		}
	}

	n.private = p
	return removed, added, newSizes
}

// chosenAddresses returns where the addresses lead that users have chosen for apps, by project: to the first
// instance, or to the virtual address, which refuses connections if there is none.
func chosenAddresses(services []cells.Service) map[string]map[netip.Addr]netip.Addr {
	chosen := map[string]map[netip.Addr]netip.Addr{}
	for _, s := range services {
		to := s.Address
		if ready := readyInstances(s); len(ready) > 0 {
			to = ready[0].IP
		}

		for _, at := range s.Addresses {
			project := app.ProjectOf(s.App)
			if chosen[project] == nil {
				chosen[project] = map[netip.Addr]netip.Addr{}
			}
			chosen[project][at] = to
		}
	}

	return chosen
}

// keepShared removes from es what containers need that have instances of several apps. The caller must
// hold n.mu.
func (n *Network) keepShared(es elements, services []cells.Service) {
	gone := map[string]bool{}
	for key := range es[reachSet] {
		gone[key[4:]] = true
	}

	if len(gone) == 0 {
		return
	}

	needed := elements{}
	for _, s := range services {
		for _, in := range s.Instances {
			if gone[string(in.IP.AsSlice())] {
				n.addReach(needed, n.groups.clientsOf(s), in.IP)
			}
		}
	}
	maps.DeleteFunc(es[reachSet], func(key, _ string) bool { _, ok := needed[reachSet][key]; return ok })
}

// sameConnections reports whether two states of an app have the same elements.
func sameConnections(a, b cells.Service) bool {
	return a.Address == b.Address && slices.Equal(a.Instances, b.Instances) && slices.Equal(a.Clients, b.Clients) &&
		slices.Equal(a.PortClients, b.PortClients) && slices.Equal(a.Networks, b.Networks)
}

// addService adds the elements of an app. The caller must hold n.mu.
func (n *Network) addService(es elements, s cells.Service) {
	ready := readyInstances(s)
	for i, in := range ready {
		es.add(sizeMap(len(ready)), append(s.Address.AsSlice(), number(uint32(i))...), in.IP.AsSlice())
	}
	clients := n.groups.clientsOf(s)
	for _, in := range s.Instances {
		n.addReach(es, clients, in.IP)
	}
}

func readyInstances(s cells.Service) []cells.ServiceInstance {
	if !slices.ContainsFunc(s.Instances, unready) {
		return s.Instances
	}
	return slices.DeleteFunc(slices.Clone(s.Instances), unready)
}

func unready(in cells.ServiceInstance) bool { return in.Unready }

// addControl adds the ports and addresses that containers can't connect to.
func addControl(es elements, p cells.PrivateNetwork) {
	for _, port := range p.ControlPorts {
		es.add(controlSet, binaryutil.BigEndian.PutUint16(port), nil)
	}

	for set, addresses := range map[string][]netip.Addr{nodesSet: p.Nodes, machinesSet: p.Machines} {
		for _, ip := range addresses {
			if ip.Is4() {
				es.add(set, ip.AsSlice(), nil)
			}
		}
	}
}

// groupNumber returns the number that stands for a group of containers in the
// table. The caller must hold n.mu.
func (n *Network) groupNumber(group string) []byte {
	if n.groupNumbers[group] == 0 {
		n.groupNumbers[group] = uint32(len(n.groupNumbers) + 1)
	}
	return number(n.groupNumbers[group])
}

// reachKey returns the element that lets a group of containers connect to ip. The
// caller must hold n.mu.
func (n *Network) reachKey(group string, ip netip.Addr) []byte {
	return append(n.groupNumber(group), ip.AsSlice()...)
}

// addReach adds the elements that let groups of containers connect to ip. The
// caller must hold n.mu.
func (n *Network) addReach(es elements, groups []string, ip netip.Addr) {
	for _, group := range groups {
		es.add(reachSet, n.reachKey(group, ip), nil)
	}
}

// number encodes a number as nftables expects it in keys and marks.
func number(i uint32) []byte { return binaryutil.NativeEndian.PutUint32(i) }

// mayUseHostPort reports whether a connection from the address may pass a proxy. The table keeps
// containers and strangers away, but only knows IPv4.
func (n *Network) mayUseHostPort(from netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.private.Range.IsValid() || from.Is4() || from.IsLoopback() || slices.Contains(n.private.Nodes, from)
}

func ipString(ip net.IP) string { return string(ip.To4()) }

// only returns the elements of some sets.
func (es elements) only(names ...string) elements {
	some := elements{}
	for _, name := range names {
		some[name] = es[name]
	}
	return some
}

// without returns the elements of es that other lacks or has another value for.
func (es elements) without(other elements) elements {
	diff := elements{}
	for name, values := range es {
		for k, v := range values {
			if w, ok := other[name][k]; !ok || v != w {
				diff.add(name, []byte(k), []byte(v))
			}
		}
	}
	return diff
}
