//go:build linux

package network

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// A ruleChain is a chain with its rules.
type ruleChain struct {
	chain *nftables.Chain
	rules [][]expr.Any
}

// chains returns the chains of our nftables table. In the syntax of nft:
//
//	chain spoofed {
//		type filter hook prerouting priority raw; policy accept;
//		iifname LINKS fib saddr . iif oif missing drop
//	}
//	chain prerouting {
//		type nat hook prerouting priority dstnat; policy accept;
//		fib daddr type local dnat ip to tcp dport map @ports
//	}
//	chain output {
//		type nat hook output priority -100; policy accept;
//		ip daddr != 127.0.0.0/8 fib daddr type local dnat ip to tcp dport map @ports
//	}
//	chain postrouting {
//		type nat hook postrouting priority srcnat; policy accept;
//		ip saddr . ip daddr @containers snat to CELL
//		ip saddr . ip saddr @containers oifname != LINKS masquerade
//	}
//	chain forward {
//		type filter hook forward priority filter; policy accept;
//		iifname != LINKS oifname LINKS ct state new ct status ! dnat drop
//	}
//
// The set of containers holds each address twice, so a packet's source and destination can be looked up together: the
// pair is in the set if a container connects to itself, which needs another source address for the response to take the
// same route back. The drop rule in the last chain prevents other hosts from connecting to containers except through
// host ports.
//
// With a private network, the last two rules only apply to addresses outside of that network, and there are also the
// sourcePortRules, the privateChains and the rules of client_addresses.go. Before all of these, postrouting then has
//
//	snat to ip saddr . ip daddr map @fixed
func (n *Network) chains() []ruleChain {
	n.mu.Lock()
	cell := cellIP(n.subnet)
	private := n.private.Range
	n.mu.Unlock()

	var (
		local     = fibLocal()
		toPort    = n.dnatByPort()
		container = n.inContainers(sourceOffset, sourceOffset)
		itself    = n.inContainers(sourceOffset, destinationOffset)
		in        = func(op expr.CmpOp) []expr.Any { return ifname(expr.MetaKeyIIFNAME, op, n.prefix) }
		out       = func(op expr.CmpOp) []expr.Any { return ifname(expr.MetaKeyOIFNAME, op, n.prefix) }
		masq      = []expr.Any{&expr.Masq{}}
		straight  = ctBits(expr.CtKeySTATUS, ctStatusDNAT, expr.CmpOpEq)
		fresh     = ctBits(expr.CtKeySTATE, expr.CtStateBitNEW, expr.CmpOpNeq)
		drop      = []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	)

	var toOutside, fromOutside []expr.Any
	if private.IsValid() {
		toOutside = inPrefix(destinationOffset, expr.CmpOpNeq, private)
		fromOutside = inPrefix(sourceOffset, expr.CmpOpNeq, private)
	}

	postrouting := [][]expr.Any{concatExprs(itself, snat(cell)), concatExprs(container, out(expr.CmpOpNeq), toOutside, masq)}
	if private.IsValid() {
		postrouting = append(slices.Insert(postrouting, 1, n.sourcePortRules(private)...), n.remoteClientRule())
		postrouting = slices.Insert(postrouting, 0, translatePair(fixedMap, expr.NATTypeSourceNAT))
	}

	chains := []ruleChain{
		{n.chain("spoofed", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, nftables.ChainPriorityRaw),
			[][]expr.Any{concatExprs(in(expr.CmpOpEq), noRouteBack(), drop)}},
		{n.chain("prerouting", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest),
			[][]expr.Any{concatExprs(local, toPort)}},
		{n.chain("output", nftables.ChainTypeNAT, nftables.ChainHookOutput, nftables.ChainPriorityNATDest),
			[][]expr.Any{concatExprs(notLoopback(), local, toPort)}},
		{n.chain("postrouting", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, nftables.ChainPriorityNATSource),
			postrouting},
		{n.chain("forward", nftables.ChainTypeFilter, nftables.ChainHookForward, nftables.ChainPriorityFilter),
			[][]expr.Any{concatExprs(in(expr.CmpOpNeq), out(expr.CmpOpEq), fromOutside, fresh, straight, drop)}},
	}

	if private.IsValid() {
		return append(append(chains, n.privateChains(private)...), n.toRouterChain(private))
	}
	return append(chains, n.sealedChains()...)
}

func (n *Network) chain(name string, t nftables.ChainType, hook *nftables.ChainHook, prio *nftables.ChainPriority) *nftables.Chain {
	accept := nftables.ChainPolicyAccept
	return &nftables.Chain{Name: name, Table: n.table, Type: t, Hooknum: hook, Priority: prio, Policy: &accept}
}

func concatExprs(parts ...[]expr.Any) []expr.Any {
	var all []expr.Any
	for _, p := range parts {
		all = append(all, p...)
	}
	return all
}

const (
	reg1         = unix.NFT_REG_1    // 16 bytes; holds the address to translate to
	reg32First   = unix.NFT_REG32_00 // the first 4 bytes of reg1
	reg32Second  = unix.NFT_REG32_01 // the second 4 bytes of reg1
	ctStatusDNAT = 1 << 5            // IPS_DST_NAT in linux/netfilter/nf_conntrack_common.h
)

// dnatByPort redirects TCP packets according to the port map. Other packets,
// and ports that are not in the map, pass unchanged.
func (n *Network) dnatByPort() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: reg1, Data: []byte{unix.IPPROTO_TCP}},
		&expr.Payload{DestRegister: reg1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		&expr.Lookup{SourceRegister: reg1, DestRegister: reg1, IsDestRegSet: true, SetName: portsMap, SetID: setID(portsMap)},
		&expr.NAT{
			Type:        expr.NATTypeDestNAT,
			Family:      unix.NFPROTO_IPV4,
			RegAddrMin:  reg1,
			RegAddrMax:  reg1,
			RegProtoMin: reg32Second,
			RegProtoMax: reg32Second,
			Specified:   true,
		},
	}
}

// fibLocal matches packets to addresses of this host.
func fibLocal() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: reg1, FlagDADDR: true, ResultADDRTYPE: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: reg1, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
	}
}

// notLoopback matches packets to all destinations except 127.0.0.0/8. Loopback packets can't leave lo, whatever the new
// address is, so the proxy handles them.
func notLoopback() []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: reg1, Base: expr.PayloadBaseNetworkHeader, Offset: 16, Len: 1},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: reg1, Data: []byte{127}},
	}
}

// noRouteBack matches packets whose source address is routed to another
// interface than they came from.
func noRouteBack() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: reg1, FlagSADDR: true, FlagIIF: true, ResultOIF: true, FlagPRESENT: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: reg1, Data: make([]byte, 4)},
	}
}

// Offsets of addresses in the IPv4 header.
const (
	sourceOffset      = 12
	destinationOffset = 16
)

func ipAddress(offset, register uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: 4}
}

// inContainers looks two addresses of the packet up in the set of containers.
func (n *Network) inContainers(a, b uint32) []expr.Any {
	return []expr.Any{
		ipAddress(a, reg32First), ipAddress(b, reg32Second),
		&expr.Lookup{SourceRegister: reg32First, SetName: containersSet, SetID: setID(containersSet)},
	}
}

// snat changes the source address.
func snat(to netip.Addr) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: reg1, Data: to.AsSlice()},
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: reg1, RegAddrMax: reg1},
	}
}

// ifname matches packets by the beginning of an interface's name. If prefix ends
// with a zero byte, it is the whole name.
func ifname(key expr.MetaKey, op expr.CmpOp, prefix string) []expr.Any {
	data := []byte(prefix)
	if strings.HasSuffix(prefix, "\x00") {
		data = append(data, make([]byte, unix.IFNAMSIZ-len(data))...)
	}
	return []expr.Any{&expr.Meta{Key: key, Register: reg1}, &expr.Cmp{Op: op, Register: reg1, Data: data}}
}

// ctBits matches packets whose connection has any of the bits set (CmpOpNeq) or all of the bits clear (CmpOpEq).
func ctBits(key expr.CtKey, bits uint32, op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: key, Register: reg1},
		&expr.Bitwise{SourceRegister: reg1, DestRegister: reg1, Len: 4, Mask: binaryutil.NativeEndian.PutUint32(bits), Xor: make([]byte, 4)},
		&expr.Cmp{Op: op, Register: reg1, Data: make([]byte, 4)},
	}
}
