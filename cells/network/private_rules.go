//go:build linux

package network

import (
	"net/netip"
	"slices"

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
	namesChain    = "name_server"
	floodChain    = "flood"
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
//		iifname LINKS dnat to ip daddr map @former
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
//		ip saddr STANDIN accept # see CheckConnections
//		ip saddr @full goto refuse
//		ip daddr 169.254.169.254 goto refuse
//		ip daddr @machines jump control
//		oifname != LINKS ip daddr != RANGE jump egress
//		oifname != LINKS ip daddr != RANGE accept
//		meta mark set ip saddr map @group meta mark . ip daddr @reach meta mark set 0 accept
//		meta mark set ip saddr map @group meta mark 1 udp dport 53-53 meta mark set 2 meta mark . ip daddr @reach ... # each portGroup
//		goto refuse
//	}
//	chain flood {
//		add @refused { ip saddr . ip daddr . meta l4proto . th dport }
//		drop
//	}
//	chain name_server {
//		meta mark set ip saddr map @project update @questions { meta mark limit rate over 25000/second burst 1000 packets } goto flood
//		ct state new ip saddr @full goto refuse
//		meta mark set 0 accept
//	}
//	chain to_host {
//		type filter hook input priority filter; policy accept;
//		iifname LINKS ip daddr 169.254.1.1 th dport 53 jump name_server
//		iifname LINKS ct state new ip saddr @full goto refuse
//		iifname LINKS ct state new jump control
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
	standIn := n.subnet.Masked().Addr()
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
		fromStranger = []expr.Any{
			ipAddress(sourceOffset, reg1), &expr.Lookup{SourceRegister: reg1, SetName: nodesSet, SetID: setID(nodesSet), Invert: true},
		}
		notFromHost = []expr.Any{
			&expr.Fib{Register: reg1, FlagSADDR: true, ResultADDRTYPE: true},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: reg1, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
		}
		toOthers    = concatExprs(ifname(expr.MetaKeyOIFNAME, expr.CmpOpNeq, n.prefix), inPrefix(destinationOffset, expr.CmpOpNeq, private))
		filter      = nftables.ChainTypeFilter
		nat         = nftables.ChainTypeNAT
		balancers   [][]expr.Any
		notFibLocal = []expr.Any{
			fibLocal()[0], &expr.Cmp{Op: expr.CmpOpNeq, Register: reg1, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
		}
	)

	for _, size := range sizes {
		balancers = append(balancers, n.dnatToInstance(size))
	}

	toEgress := verdict(expr.VerdictJump, egressChain)
	isFull := inSet(sourceOffset, fullSet)
	toNameServer := concatExprs(inPrefix(destinationOffset, expr.CmpOpEq, netip.PrefixFrom(cells.HostAddress, 32)),
		portBetween(nameServerPort, nameServerPort))
	return append(n.egressChains(refuse), []ruleChain{
		{n.regularChain(servicesChain), balancers},
		{n.chain("from_containers", nat, nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest),
			[][]expr.Any{
				concatExprs(fromLinks, translatePair(chosenMap, expr.NATTypeDestNAT)),
				concatExprs(fromLinks, dnatToSuccessor()),
				concatExprs(fromLinks, toPrivate, toServices),
			}},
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
			[][]expr.Any{concatExprs(ifname(expr.MetaKeyIIFNAME, expr.CmpOpNeq, n.prefix),
				inPrefix(sourceOffset, expr.CmpOpEq, private), noRouteBack(), verdict(expr.VerdictDrop, ""))}},
		{n.chain("strangers", filter, nftables.ChainHookPrerouting, nftables.ChainPriorityRaw), [][]expr.Any{concatExprs(
			ifname(expr.MetaKeyIIFNAME, expr.CmpOpNeq, n.prefix), hostPorts, fromStranger,
			fibLocal(), notFromHost, verdict(expr.VerdictDrop, ""),
		)}},
		{n.chain("boundaries", filter, nftables.ChainHookForward, nftables.ChainPriorityFilter), slices.Concat([][]expr.Any{
			concatExprs(known, accept),
			concatExprs(toLo, refuse),
			concatExprs(ifname(expr.MetaKeyIIFNAME, expr.CmpOpNeq, n.prefix), accept),
			concatExprs(inPrefix(sourceOffset, expr.CmpOpEq, netip.PrefixFrom(standIn, 32)), accept),
			concatExprs(isFull, refuse),
			concatExprs(metadata, refuse),
			concatExprs(inSet(destinationOffset, machinesSet), toControl),
			concatExprs(toOthers, toEgress),
			concatExprs(toOthers, accept),
			concatExprs(markBy(groupMap), mayReach(), accept),
		}, n.portRules(), [][]expr.Any{refuse})},
		{n.regularChain(floodChain), [][]expr.Any{remember(), verdict(expr.VerdictDrop, "")}},
		{n.regularChain(namesChain), [][]expr.Any{
			concatExprs(markBy(projectMap), tooManyQuestions(), verdict(expr.VerdictGoto, floodChain)),
			concatExprs(fresh, isFull, refuse),
			concatExprs(setMark(number(0)), accept),
		}},
		{n.chain("to_host", filter, nftables.ChainHookInput, nftables.ChainPriorityFilter),
			[][]expr.Any{
				concatExprs(fromLinks, toNameServer, verdict(expr.VerdictJump, namesChain)),
				concatExprs(fromLinks, fresh, isFull, refuse),
				concatExprs(fromLinks, fresh, toControl),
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
		&expr.Range{
			Op:       expr.CmpOpEq,
			Register: reg1,
			FromData: binaryutil.BigEndian.PutUint16(first),
			ToData:   binaryutil.BigEndian.PutUint16(last),
		},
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

// dnatToSuccessor sends connections to a former address of a Compose service to the container that has taken over.
func dnatToSuccessor() []expr.Any {
	return []expr.Any{
		ipAddress(destinationOffset, reg1),
		&expr.Lookup{SourceRegister: reg1, DestRegister: reg1, IsDestRegSet: true, SetName: formerMap, SetID: setID(formerMap)},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: reg1, RegAddrMax: reg1},
	}
}

// translatePair rewrites an address of a connection, using a map keyed by source and destination.
func translatePair(pairs string, kind expr.NATType) []expr.Any {
	return []expr.Any{
		ipAddress(sourceOffset, reg32First), ipAddress(destinationOffset, reg32Second),
		&expr.Lookup{SourceRegister: reg32First, DestRegister: reg1, IsDestRegSet: true, SetName: pairs, SetID: setID(pairs)},
		&expr.NAT{Type: kind, Family: unix.NFPROTO_IPV4, RegAddrMin: reg1, RegAddrMax: reg1},
	}
}

// markBy sets the mark of a packet from a container to the number that a map has for its address.
func markBy(numbers string) []expr.Any {
	return []expr.Any{
		ipAddress(sourceOffset, reg1),
		&expr.Lookup{SourceRegister: reg1, DestRegister: reg1, IsDestRegSet: true, SetName: numbers, SetID: setID(numbers)},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg1},
	}
}

func setMark(to []byte) []expr.Any {
	return []expr.Any{&expr.Immediate{Register: reg1, Data: to}, &expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg1}}
}

// mayReach matches packets to an address that the group in their mark may connect to, and clears the mark.
func mayReach() []expr.Any {
	return concatExprs([]expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: reg32First},
		ipAddress(destinationOffset, reg32Second),
		&expr.Lookup{SourceRegister: reg32First, SetName: reachSet, SetID: setID(reachSet)},
	}, setMark(number(0)))
}

// portRules returns the rules that accept connections to apps of which a group only reaches some ports.
func (n *Network) portRules() (rules [][]expr.Any) {
	n.mu.Lock()
	defer n.mu.Unlock()

	for _, g := range n.groups.ports {
		inGroup := []expr.Any{
			&expr.Meta{Key: expr.MetaKeyMARK, Register: reg1}, &expr.Cmp{Op: expr.CmpOpEq, Register: reg1, Data: n.groupNumber(g.group)},
		}
		kind := protocol(unix.IPPROTO_TCP)
		if g.protocol == "udp" {
			kind = protocol(unix.IPPROTO_UDP)
		}
		rules = append(rules, concatExprs(markBy(groupMap), inGroup, kind, portBetween(g.ports.First, g.ports.Last),
			setMark(n.groupNumber(g.name())), mayReach(), verdict(expr.VerdictAccept, "")))
	}

	return rules
}

// inPrefix matches packets whose address at the offset is in the prefix
// (CmpOpEq) or not (CmpOpNeq).
func inPrefix(offset uint32, op expr.CmpOp, p netip.Prefix) []expr.Any {
	match := []expr.Any{ipAddress(offset, reg1)}
	if !p.IsSingleIP() {
		match = append(match, &expr.Bitwise{
			SourceRegister: reg1,
			DestRegister:   reg1,
			Len:            4,
			Mask:           ipNet(p.Addr(), p.Bits()).Mask,
			Xor:            make([]byte, 4),
		})
	}
	return append(match, &expr.Cmp{Op: op, Register: reg1, Data: p.Masked().Addr().AsSlice()})
}
