//go:build linux

package network

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
)

const (
	egressChain    = "egress"
	refusedTimeout = time.Minute // a refused connection is reported once in this time
	nameServerPort = 53
)

var protocolNames = map[uint8]string{unix.IPPROTO_TCP: "tcp", unix.IPPROTO_UDP: "udp", unix.IPPROTO_ICMP: "icmp"}

// egressChains returns the chains that limit where containers may connect to
// outside of the private network:
//
//	chain egress {
//		ip saddr @limited0 goto egress0 # and so on
//	}
//	chain egress0 {
//		ip daddr 10.0.0.0-10.255.255.255 meta l4proto tcp th dport 5432-5432 accept # and so on
//		meta l4proto tcp add @refused { ip saddr . ip daddr . meta l4proto . th dport }
//		meta l4proto udp add @refused { ip saddr . ip daddr . meta l4proto . th dport }
//		goto refuse
//	}
func (n *Network) egressChains(refuse []expr.Any) []ruleChain {
	n.mu.Lock()
	defer n.mu.Unlock()

	first := ruleChain{chain: n.regularChain(egressChain)}
	all := []ruleChain{}
	for i, project := range n.limited {
		name := fmt.Sprintf("%s%d", egressChain, i)
		first.rules = append(first.rules, concatExprs(inSet(sourceOffset, limitedSet(i)), verdict(expr.VerdictGoto, name)))
		e := n.private.Egress[project]
		var rules [][]expr.Any
		for _, r := range e.Allow {
			rules = append(rules, allowed(r)...)
		}

		if e.LogRefused || project == closedFork {
			rules = append(rules, concatExprs(protocol(unix.IPPROTO_TCP), remember()), concatExprs(protocol(unix.IPPROTO_UDP), remember()))
		}
		all = append(all, ruleChain{n.regularChain(name), append(rules, refuse)})
	}

	return append(all, first)
}

// noEgress stands for all of cells.PrivateNetwork.NoEgress in Network.limited. No project has this name, so the Egress
// allows nothing.
const noEgress = "!"

// limitOf returns what stands for a container in n.limited, if anything does. The caller must hold n.mu.
func (n *Network) limitOf(l cells.Attachment) string {
	if n.private.NoEgress[l.App] {
		return noEgress
	}

	key := l.Fork.EgressKey(app.ProjectOf(l.App))
	if _, isListed := n.private.Egress[key]; l.Fork != "" && !isListed {
		return closedFork
	}
	return key
}

// allowed returns the rules that accept what r allows.
func allowed(r app.EgressRule) (rules [][]expr.Any) {
	var kinds [][]expr.Any // of protocols and ports
	for _, number := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_ICMP} {
		if r.Protocol != "" && r.Protocol != protocolNames[number] {
			continue
		}
		for _, p := range r.Ports {
			if number != unix.IPPROTO_ICMP {
				kinds = append(kinds, concatExprs(protocol(number), portBetween(p.First, p.Last)))
			}
		}

		if len(r.Ports) == 0 && r.Protocol != "" {
			kinds = append(kinds, protocol(number))
		}
	}

	if len(kinds) == 0 {
		kinds = [][]expr.Any{nil}
	}

	for _, a := range r.Addresses() {
		to := []expr.Any{
			ipAddress(destinationOffset, reg1), &expr.Range{Op: expr.CmpOpEq, Register: reg1, FromData: a.First.AsSlice(), ToData: a.Last.AsSlice()},
		}
		for _, kind := range kinds {
			rules = append(rules, concatExprs(to, kind, verdict(expr.VerdictAccept, "")))
		}
	}
	return rules
}

// remember adds a refused connection to refusedSet, unless that is full.
func remember() []expr.Any {
	return []expr.Any{
		ipAddress(sourceOffset, reg32First), ipAddress(destinationOffset, reg32Second),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: unix.NFT_REG32_02},
		&expr.Payload{DestRegister: unix.NFT_REG32_03, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		&expr.Dynset{SrcRegKey: reg32First, SetName: refusedSet, SetID: setID(refusedSet), Operation: unix.NFT_DYNSET_OP_ADD},
	}
}

// refusedKey is a key of refusedSet: two addresses, protocol and port.
type refusedKey [16]byte

// RefusedConnections returns connections that a logged Egress has refused since the last call, and connections to the
// name server whose packets were dropped. Attempts that are repeated are returned once a minute.
func (n *Network) RefusedConnections() ([]cells.RefusedConnection, error) {
	n.mu.Lock()
	hasSet := n.private.Range.IsValid()
	n.mu.Unlock()
	if !hasSet {
		return nil, nil
	}

	var list []nftables.SetElement
	err := n.nftBatch(func(conn *nftables.Conn) (err error) {
		list, err = conn.GetSetElements(n.set(refusedSet))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list refused connections: %w", err)
	}

	n.refusedMu.Lock()
	defer n.refusedMu.Unlock()

	now := time.Now()
	for key, at := range n.refused {
		if now.Sub(at) >= refusedTimeout {
			delete(n.refused, key)
		}
	}

	var all []cells.RefusedConnection
	for _, e := range list {
		if len(e.Key) != len(refusedKey{}) {
			return nil, fmt.Errorf("list refused connections: a key has %d bytes", len(e.Key))
		}

		key := refusedKey(e.Key)
		if _, known := n.refused[key]; known {
			continue
		}

		n.refused[key] = now
		all = append(all, cells.RefusedConnection{
			From:     netip.AddrFrom4([4]byte(key[:4])),
			To:       netip.AddrPortFrom(netip.AddrFrom4([4]byte(key[4:8])), binaryutil.BigEndian.Uint16(key[12:14])),
			Protocol: protocolNames[key[8]],
		})
	}

	return all, nil
}
