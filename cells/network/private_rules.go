//go:build linux

package network

import (
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"lattice/cells"
)

// Chains without a hook, which others jump to.
const (
	servicesChain = "services"
	controlChain  = "control"
	refuseChain   = "refuse"
)

// privateChains returns the chains for a private network. In the syntax of nft:
//
//	chain services {
//		dnat to ip daddr . numgen random mod 1 map @i1
//		dnat to ip daddr . numgen random mod 2 map @i2 # and so on
//	}
//	chain from_containers {
//		type nat hook prerouting priority dstnat; policy accept;
//		iifname LINKS dnat to ip saddr . ip daddr map @chosen
//		iifname LINKS ip daddr RANGE jump services
//	}
//	chain from_host {
//		type nat hook output priority -100; policy accept;
//		ip daddr RANGE jump services
//	}
//	chain refuse {
//		meta l4proto tcp reject with tcp reset
//		reject
//	}
//	chain control {
//		tcp dport HOSTPORTS goto refuse
//		tcp dport @control goto refuse
//		udp dport @control goto refuse
//	}
//	chain foreign {
//		type filter hook prerouting priority raw; policy accept;
//		iifname != LINKS ip saddr RANGE fib saddr . iif oif missing drop
//	}
//	chain strangers {
//		type filter hook prerouting priority raw; policy accept;
//		iifname != LINKS tcp dport HOSTPORTS ip saddr != @nodes fib daddr type local fib saddr type != local drop
//	}
//	chain boundaries {
//		type filter hook forward priority filter; policy accept;
//		ct state established,related accept
//		oifname "lo" goto refuse
//		iifname != LINKS accept
//		ip daddr 169.254.169.254 goto refuse
//		ip daddr @machines jump control
//		oifname != LINKS ip daddr != RANGE jump egress
//		oifname != LINKS ip daddr != RANGE accept
//		meta mark set ip saddr map @group meta mark . ip daddr @reach meta mark set 0 accept
//		goto refuse
//	}
//	chain to_host {
//		type filter hook input priority filter; policy accept;
//		iifname LINKS ct state new jump control
//		iifname LINKS ct state new ip daddr 169.254.1.1 th dport 53 accept
//		iifname LINKS ct state new jump egress
//	}
//	chain from_host_to_nobody {
//		type filter hook output priority filter; policy accept;
//		oifname "lo" ip daddr RANGE ct state new ct status ! dnat fib daddr type != local goto refuse
//	}
//
// Host ports are for routers on other nodes, so everybody else gets no answer.
// That includes the containers of these nodes, which would arrive with their address.
// Packets to an address that nobody has are routed to lo. The mark only carries
// the group's number from one lookup to the next.
func (n *Network) privateChains(private netip.Prefix) []ruleChain {
	n.mu.Lock()
	sizes := n.sizes
	n.mu.Unlock()
	var (
		refuse       = verdict(expr.VerdictGoto, refuseChain)
		accept       = verdict(expr.VerdictAccept, "")
		toControl    = verdict(expr.VerdictJump, controlChain)
		toServices   = verdict(expr.VerdictJump, servicesChain)
		fromLinks    = ifname(expr.MetaKeyIIFNAME, expr.CmpOpEq, n.prefix)
		toLo         = ifname(expr.MetaKeyOIFNAME, expr.CmpOpEq, "lo\x00")
		toPrivate    = inPrefix(destinationOffset, expr.CmpOpEq, private)
		known        = ctBits(expr.CtKeySTATE, expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED, expr.CmpOpNeq)
		fresh        = ctBits(expr.CtKeySTATE, expr.CtStateBitNEW, expr.CmpOpNeq)
		straight     = ctBits(expr.CtKeySTATUS, ctStatusDNAT, expr.CmpOpEq)
		metadata     = inPrefix(destinationOffset, expr.CmpOpEq, netip.PrefixFrom(netip.AddrFrom4([4]byte{169, 254, 169, 254}), 32))
		hostPorts    = concatExprs(protocol(unix.IPPROTO_TCP), portBetween(uint16(n.cfg.FirstPort), uint16(n.cfg.LastPort)))
		fromStranger = []expr.Any{ipAddress(sourceOffset, reg1), &expr.Lookup{SourceRegister: reg1, SetName: nodesSet, SetID: setID(nodesSet), Invert: true}}
		notFromHost  = []expr.Any{
			&expr.Fib{Register: reg1, FlagSADDR: true, ResultADDRTYPE: true},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: reg1, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
		}
		toOthers    = concatExprs(ifname(expr.MetaKeyOIFNAME, expr.CmpOpNeq, n.prefix), inPrefix(destinationOffset, expr.CmpOpNeq, private))
		filter      = nftables.ChainTypeFilter
		nat         = nftables.ChainTypeNAT
		balancers   [][]expr.Any
		notFibLocal = []expr.Any{fibLocal()[0], &expr.Cmp{Op: expr.CmpOpNeq, Register: reg1, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)}}
	)
	for _, size := range sizes {
		balancers = append(balancers, n.dnatToInstance(size))
	}
	toEgress := verdict(expr.VerdictJump, egressChain)
	return append(n.egressChains(refuse), []ruleChain{
		{n.regularChain(servicesChain), balancers},
		{n.chain("from_containers", nat, nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest),
			[][]expr.Any{concatExprs(fromLinks, dnatToChosen()), concatExprs(fromLinks, toPrivate, toServices)}},
		{n.chain("from_host", nat, nftables.ChainHookOutput, nftables.ChainPriorityNATDest),
			[][]expr.Any{concatExprs(toPrivate, toServices)}},
		{n.regularChain(refuseChain), [][]expr.Any{
			concatExprs(protocol(unix.IPPROTO_TCP), []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}}),
			{&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: icmpPortUnreachable}},
		}},
		{n.regularChain(controlChain), [][]expr.Any{
			concatExprs(hostPorts, refuse),
			concatExprs(protocol(unix.IPPROTO_TCP), toControlPort(), refuse),
			concatExprs(protocol(unix.IPPROTO_UDP), toControlPort(), refuse),
		}},
		{n.chain("foreign", filter, nftables.ChainHookPrerouting, nftables.ChainPriorityRaw),
			[][]expr.Any{concatExprs(ifname(expr.MetaKeyIIFNAME, expr.CmpOpNeq, n.prefix), inPrefix(sourceOffset, expr.CmpOpEq, private), noRouteBack(), verdict(expr.VerdictDrop, ""))}},
		{n.chain("strangers", filter, nftables.ChainHookPrerouting, nftables.ChainPriorityRaw), [][]expr.Any{concatExprs(
			ifname(expr.MetaKeyIIFNAME, expr.CmpOpNeq, n.prefix), hostPorts, fromStranger,
			fibLocal(), notFromHost, verdict(expr.VerdictDrop, ""),
		)}},
		{n.chain("boundaries", filter, nftables.ChainHookForward, nftables.ChainPriorityFilter), [][]expr.Any{
			concatExprs(known, accept),
			concatExprs(toLo, refuse),
			concatExprs(ifname(expr.MetaKeyIIFNAME, expr.CmpOpNeq, n.prefix), accept),
			concatExprs(metadata, refuse),
			concatExprs(inSet(destinationOffset, machinesSet), toControl),
			concatExprs(toOthers, toEgress),
			concatExprs(toOthers, accept),
			concatExprs(mayReach(), accept),
			refuse,
		}},
		{n.chain("to_host", filter, nftables.ChainHookInput, nftables.ChainPriorityFilter),
			[][]expr.Any{
				concatExprs(fromLinks, fresh, toControl),
				concatExprs(fromLinks, fresh, inPrefix(destinationOffset, expr.CmpOpEq, netip.PrefixFrom(cells.HostAddress, 32)), portBetween(nameServerPort, nameServerPort), accept),
				concatExprs(fromLinks, fresh, toEgress),
			}},
		{n.chain("from_host_to_nobody", filter, nftables.ChainHookOutput, nftables.ChainPriorityFilter),
			[][]expr.Any{concatExprs(toLo, toPrivate, fresh, straight, notFibLocal, refuse)}},
	}...)
}

// inSet matches packets whose address at the offset is in a set.
func inSet(offset uint32, set string) []expr.Any {
	return []expr.Any{ipAddress(offset, reg1), &expr.Lookup{SourceRegister: reg1, SetName: set, SetID: setID(set)}}
}

const icmpPortUnreachable = 3

func (n *Network) regularChain(name string) *nftables.Chain {
	return &nftables.Chain{Name: name, Table: n.table}
}

func verdict(kind expr.VerdictKind, chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: kind, Chain: chain}}
}

func protocol(p byte) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: reg1, Data: []byte{p}},
	}
}

// portBetween matches packets to a range of ports.
func portBetween(first, last uint16) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: reg1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		&expr.Range{Op: expr.CmpOpEq, Register: reg1, FromData: binaryutil.BigEndian.PutUint16(first), ToData: binaryutil.BigEndian.PutUint16(last)},
	}
}

func toControlPort() []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: reg1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		&expr.Lookup{SourceRegister: reg1, SetName: controlSet, SetID: setID(controlSet)},
	}
}

// dnatToInstance sends connections to the virtual address of an app with size
// instances to a random one.
func (n *Network) dnatToInstance(size int) []expr.Any {
	return []expr.Any{
		ipAddress(destinationOffset, reg32First),
		&expr.Numgen{Register: reg32Second, Modulus: uint32(size), Type: unix.NFT_NG_RANDOM},
		&expr.Lookup{SourceRegister: reg32First, DestRegister: reg1, IsDestRegSet: true, SetName: sizeMap(size), SetID: setID(sizeMap(size))},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: reg1, RegAddrMax: reg1},
	}
}

// dnatToChosen sends connections to an address that a user has chosen for an app.
func dnatToChosen() []expr.Any {
	return []expr.Any{
		ipAddress(sourceOffset, reg32First), ipAddress(destinationOffset, reg32Second),
		&expr.Lookup{SourceRegister: reg32First, DestRegister: reg1, IsDestRegSet: true, SetName: chosenMap, SetID: setID(chosenMap)},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: reg1, RegAddrMax: reg1},
	}
}

// mayReach matches packets from a container to an address that its group may
// connect to.
func mayReach() []expr.Any {
	return []expr.Any{
		ipAddress(sourceOffset, reg1),
		&expr.Lookup{SourceRegister: reg1, DestRegister: reg1, IsDestRegSet: true, SetName: groupMap, SetID: setID(groupMap)},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg1},
		&expr.Meta{Key: expr.MetaKeyMARK, Register: reg32First},
		ipAddress(destinationOffset, reg32Second),
		&expr.Lookup{SourceRegister: reg32First, SetName: reachSet, SetID: setID(reachSet)},
		&expr.Immediate{Register: reg1, Data: make([]byte, 4)},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg1},
	}
}

// inPrefix matches packets whose address at the offset is in the prefix
// (CmpOpEq) or not (CmpOpNeq).
func inPrefix(offset uint32, op expr.CmpOp, p netip.Prefix) []expr.Any {
	match := []expr.Any{ipAddress(offset, reg1)}
	if !p.IsSingleIP() {
		match = append(match, &expr.Bitwise{SourceRegister: reg1, DestRegister: reg1, Len: 4, Mask: ipNet(p.Addr(), p.Bits()).Mask, Xor: make([]byte, 4)})
	}
	return append(match, &expr.Cmp{Op: op, Register: reg1, Data: p.Masked().Addr().AsSlice()})
}
