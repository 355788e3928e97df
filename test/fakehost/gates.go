package fakehost

import (
	"net/netip"
	"time"
)

// SetGates implements cells.Gates.
func (h *Host) SetGates(until map[netip.Addr]time.Time) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.gates = until
	return nil
}

// Gates implements cells.Gates.
func (h *Host) Gates(of []netip.Addr) (map[netip.Addr]time.Duration, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	left := map[netip.Addr]time.Duration{}
	for _, ip := range of {
		if until, ok := h.gates[ip]; ok {
			left[ip] = max(0, time.Until(until))
		}
	}
	return left, nil
}

// CutOff reports whether the kernel would now drop the container's packets, because the lease of a volume has ended.
// Programs have to ask: nothing keeps a program from answering.
func (p *Process) CutOff() bool {
	left, _ := p.host.Gates([]netip.Addr{p.Spec.Attachment.IP})
	d, gated := left[p.Spec.Attachment.IP]
	return gated && d == 0
}
