//go:build linux

package network

import (
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"lattice/app"
	"lattice/cells"
)

// closedFork stands for all forks without an entry in cells.PrivateNetwork.Egress, in Network.limited. It's always there, so the
// containers of a fork are confined whatever the brain has said, or no longer says.
const closedFork = "!fork"

// groupsOf returns the group of a container, and the groups that may connect to it. The caller must hold n.mu.
func (n *Network) groupsOf(l cells.Attachment) (own string, clients []string) {
	if l.Fork == app.ForkBuild { // it could pass on the fork's connections
		return l.Fork.EgressKey(app.ProjectOf(l.App)), nil
	}
	return n.groups.of(l.App), n.groups.clientsOf(cells.Service{App: l.App})
}

// isSealed reports whether a container belongs to a fork while the cell has no private network to confine it, as after
// a power cut that has damaged privateFile.
func (n *Network) isSealed(l cells.Attachment) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return l.Fork != "" && !n.private.Range.IsValid()
}

// sealedChains returns this chain if any containers are sealed:
//
//	chain sealed {
//		type filter hook prerouting priority filter; policy accept;
//		ip saddr 10.128.1.2 ct state new drop # and so on
//	}
func (n *Network) sealedChains() []ruleChain {
	var rules [][]expr.Any
	for _, l := range n.activeAttachments() {
		if n.isSealed(l) {
			from := inPrefix(sourceOffset, expr.CmpOpEq, netip.PrefixFrom(l.IP, 32))
			fresh := ctBits(expr.CtKeySTATE, expr.CtStateBitNEW, expr.CmpOpNeq)
			rules = append(rules, concatExprs(from, fresh, verdict(expr.VerdictDrop, "")))
		}
	}

	if len(rules) == 0 {
		return nil
	}
	return []ruleChain{{n.chain("sealed", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, nftables.ChainPriorityFilter), rules}}
}
