//go:build linux

package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"lattice/app"
	"lattice/cells"
)

// Restore implements cells.Network. It chooses the subnet and creates the nftables table. If a container's address or
// port is already in use, Restore completes all other work and returns app.ErrConflict; the Network can then be used
// without that container. If an interface is gone or another program uses a host port, this is logged and the
// reservation is kept.
func (n *Network) Restore(ctx context.Context, attachments []cells.Attachment) error {
	s, err := n.loadState()
	if err != nil {
		return err
	}

	private := n.loadPrivateNetwork()
	subnet := private.Subnet
	if !subnet.IsValid() {
		if subnet, err = n.chooseSubnet(s); err != nil {
			return err
		}
	}

	before, err := n.enableIPForward()
	if err != nil {
		return err
	}
	if s.IPForwardBefore == "" {
		s.IPForwardBefore = before
	}
	s.Subnet = subnet
	if err := n.saveState(s); errors.Is(err, syscall.ENOSPC) { // only a running Lattice lets the user remove what fills the disk
		n.log.Warn("can't save the subnet, will retry at the next start", "err", err)
	} else if err != nil {
		return err
	}

	mtu := n.defaultRouteMTU()
	n.mu.Lock()
	n.subnet = subnet
	n.ips = newNumberPool(capacity(subnet))
	n.hostMTU = mtu
	n.mu.Unlock()

	if private.Range.IsValid() {
		n.setServices(private)
		n.findSources(private.Machines)
	}

	conflicts := n.restoreAttachments(attachments)
	lost, err := n.repairLinks(ctx)
	if err != nil {
		return err
	}

	for _, l := range lost {
		n.log.Warn("container lost its network interface and must be replaced", "instance", l.GUID, "addr", l.IP)
	}
	return errors.Join(n.rewriteTable(), conflicts)
}

// restoreAttachments allocates the existing attachments again. The error lists the attachments that failed.
func (n *Network) restoreAttachments(attachments []cells.Attachment) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	var errs []error
	for _, l := range attachments {
		if err := n.reserveNumbers(l); err != nil {
			errs = append(errs, err)
			continue
		}
		h := &allocation{attachment: cloneAttachment(l), proxies: make([]*proxy, len(l.Ports)), attached: true}
		if n.hasHostPorts(l) {
			n.openHostPorts(h)
		}
		n.allocations[l.GUID] = h
	}

	return errors.Join(errs...)
}

// reserveNumbers reserves the address and the ports of an attachment, or nothing. The
// caller must hold n.mu.
func (n *Network) reserveNumbers(l cells.Attachment) error {
	i := containerNumber(n.subnet, l.IP)
	outside := i < 0 || i >= n.ips.size // the address is from an earlier subnet
	if n.allocations[l.GUID] != nil || l.IP == cellIP(n.subnet) || (!outside && !n.ips.reserve(i)) {
		return fmt.Errorf("%w: container %s has address %v, which is already in use: remove the container", app.ErrConflict, l.GUID, l.IP)
	}

	for i, p := range l.Ports {
		at := p.Host - n.cfg.FirstPort
		if at < 0 || at >= n.ports.size { // outside of a changed port range, which does no harm
			continue
		}
		if !n.ports.reserve(at) {
			n.releaseNumbers(&allocation{attachment: cells.Attachment{IP: l.IP, Ports: l.Ports[:i]}})
			return fmt.Errorf("%w: container %s has host port %d, which is already in use: remove one of the two containers",
				app.ErrConflict, l.GUID, p.Host)
		}
	}

	return nil
}

// Repair checks interfaces, routes and the nftables table, and undoes changes by other programs, such as a flush of the
// nftables ruleset. Repair is cheap enough to run every minute. The error lists the containers that must be
// replaced, because they have had no interface since the previous call.
func (n *Network) Repair(ctx context.Context) error {
	n.setupMu.Lock()
	defer n.setupMu.Unlock()

	if n.unsaved && n.privateDone {
		n.savePrivateNetwork(n.private)
	}
	if _, err := n.enableIPForward(); err != nil {
		return err
	}

	lost, err := n.repairLinks(ctx)
	if err != nil {
		return err
	}

	repair := n.repairTable
	if n.findSources(n.private.Machines) {
		repair = n.rewriteTable
	}
	if err := repair(); err != nil {
		return err
	}

	// A container that ends takes its interface with it, a moment before its address is released.
	var errs []error
	before := n.linkless
	n.linkless = nil
	for _, l := range lost {
		n.linkless = append(n.linkless, l.GUID)
		if slices.Contains(before, l.GUID) {
			errs = append(errs, fmt.Errorf("container %s has lost its network interface: replace it", l.GUID))
		}
	}
	return errors.Join(errs...)
}
