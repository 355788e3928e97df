//go:build linux

package network

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"lattice/app"
)

// The router of this host connects to Compose services from their clients' addresses, as a transparent proxy. The
// answers are addressed to the clients, and so must be kept on this host, for the router's sockets:
//
//	ip rule add priority 100 from RANGE fwmark 0x2071 lookup TABLE protocol kernel
//	ip route add local default dev lo table TABLE
const (
	toRouterMark     = 0x2071 // has none of the bits that Kubernetes and Tailscale look at
	toRouterPriority = 100
)

// toRouterChain marks these answers. Nothing else from outside of the private network reaches a container without DNAT.
//
//	chain to_router {
//		type filter hook prerouting priority filter; policy accept;
//		iifname LINKS ip daddr != RANGE ct direction reply ct status ! dnat meta mark set 0x2071
//	}
func (n *Network) toRouterChain(private netip.Prefix) ruleChain {
	const reply = 1 // IP_CT_DIR_REPLY
	isAnswer := []expr.Any{
		&expr.Ct{Key: expr.CtKeyDIRECTION, Register: reg1}, &expr.Cmp{Op: expr.CmpOpEq, Register: reg1, Data: []byte{reply}},
	}
	return ruleChain{
		n.chain("to_router", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, nftables.ChainPriorityFilter),
		[][]expr.Any{concatExprs(ifname(expr.MetaKeyIIFNAME, expr.CmpOpEq, n.prefix), inPrefix(destinationOffset, expr.CmpOpNeq, private),
			isAnswer, ctBits(expr.CtKeySTATUS, ctStatusDNAT, expr.CmpOpEq), setMark(number(toRouterMark)))},
	}
}

// remoteClientRule is for the chain postrouting. Routers of other machines can't use their clients' addresses, and
// their own addresses are private, so these routers ask for app.RemoteClient:
//
//	iifname != LINKS oifname LINKS ip dscp 11 snat to 240.0.0.1
func (n *Network) remoteClientRule() []expr.Any {
	asks := []expr.Any{
		&expr.Payload{DestRegister: reg1, Base: expr.PayloadBaseNetworkHeader, Offset: 1, Len: 1},
		&expr.Bitwise{SourceRegister: reg1, DestRegister: reg1, Len: 1, Mask: []byte{0xfc}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpEq, Register: reg1, Data: []byte{app.RemoteClientTOS}},
	}
	return concatExprs(ifname(expr.MetaKeyIIFNAME, expr.CmpOpNeq, n.prefix), ifname(expr.MetaKeyOIFNAME, expr.CmpOpEq, n.prefix),
		asks, snat(app.RemoteClient))
}

// toRouterRoute returns the only route of the installation's routing table.
func (n *Network) toRouterRoute() *netlink.Route {
	id, _ := strconv.ParseUint(n.cfg.Name, 16, 32) // validated
	return &netlink.Route{
		LinkIndex: loIndex,
		Dst:       ipNet(netip.IPv4Unspecified(), 0),
		Type:      unix.RTN_LOCAL,
		Scope:     netlink.SCOPE_HOST,
		Table:     int(id>>2 | 1<<30), // far from the numbers that people choose
	}
}

// routeAnswersToRouter adds the route and the rule if missing. A failure is only logged, because everything else still
// works.
func (n *Network) routeAnswersToRouter(private netip.Prefix) {
	route := n.toRouterRoute()
	rule := netlink.NewRule()
	rule.Family = unix.AF_INET
	rule.Priority = toRouterPriority
	rule.Table = route.Table
	rule.Src = ipNet(private.Masked().Addr(), private.Bits())
	rule.Mark = toRouterMark
	rule.Protocol = unix.RTPROT_KERNEL // systemd-networkd deletes all other rules that it doesn't know

	if err := n.replaceAnswerRule(route, rule); err != nil && !errors.Is(err, unix.EEXIST) {
		n.log.Error("other machines can't reach the published ports of Compose services: the kernel needs policy routing", "err", err)
	}
}

func (n *Network) replaceAnswerRule(route *netlink.Route, rule *netlink.Rule) error {
	if err := n.links.RouteReplace(route); err != nil {
		return err
	}
	if err := n.deleteAnswerRules(rule.Src.String()); err != nil {
		return err
	}
	return n.links.RuleAdd(rule)
}

// deleteAnswerRules deletes the rules for the installation's routing table, except the rule for the source network
// keep.
func (n *Network) deleteAnswerRules(keep string) error {
	rules, err := retryDump(func() ([]netlink.Rule, error) { return n.links.RuleList(unix.AF_INET) })
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT) {
		return nil
	}

	for _, r := range rules {
		if r.Table == n.toRouterRoute().Table && r.Src.String() != keep {
			err = errors.Join(err, n.links.RuleDel(&r))
		}
	}
	return err
}

// deleteAnswerRoutes undoes routeAnswersToRouter.
func (n *Network) deleteAnswerRoutes() error {
	_ = n.links.RouteDel(n.toRouterRoute()) // it may not be there
	if err := n.deleteAnswerRules(""); err != nil {
		return fmt.Errorf("delete the routing rule for the router's connections: %w", err)
	}
	return nil
}
