//go:build linux

package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Gates cut containers off when their time is up, also if this process is dead by then. Gates have a separate table,
// which only exists while there are any, and which rewriteTable leaves alone. In the syntax of nft:
//
//	set gated { type ifname; }
//	set open { type ifname; flags timeout; }
//	chain from {
//		type filter hook prerouting priority raw; policy accept;
//		iifname @gated iifname != @open drop
//	}
//	chain to {
//		type filter hook postrouting priority raw; policy accept;
//		oifname @gated oifname != @open drop
//	}
//
// All packets to and from a container pass through the container's link, even local packets, and no other rule can
// accept a packet that these rules drop.

// minGateTime is the shortest time for which a gate is opened. The kernel rounds down to its ticks, and 0 would mean forever.
const minGateTime = 50 * time.Millisecond

func (n *Network) gateTable() *nftables.Table {
	return &nftables.Table{Name: n.table.Name + "-gates", Family: nftables.TableFamilyIPv4}
}

func (n *Network) gateSets() (gated, open *nftables.Set) {
	return &nftables.Set{Table: n.gateTable(), ID: 1, Name: "gated", KeyType: nftables.TypeIFName},
		&nftables.Set{Table: n.gateTable(), ID: 2, Name: "open", KeyType: nftables.TypeIFName, HasTimeout: true}
}

func (n *Network) gateChains() []ruleChain {
	gated, open := n.gateSets()
	chain := func(name string, hook *nftables.ChainHook, link expr.MetaKey) ruleChain {
		c := n.chain(name, nftables.ChainTypeFilter, hook, nftables.ChainPriorityRaw)
		c.Table = n.gateTable()
		return ruleChain{c, [][]expr.Any{{
			&expr.Meta{Key: link, Register: reg1},
			&expr.Lookup{SourceRegister: reg1, SetName: gated.Name, SetID: gated.ID},
			&expr.Lookup{SourceRegister: reg1, SetName: open.Name, SetID: open.ID, Invert: true},
			&expr.Verdict{Kind: expr.VerdictDrop},
		}}}
	}

	return []ruleChain{
		chain("from", nftables.ChainHookPrerouting, expr.MetaKeyIIFNAME), chain("to", nftables.ChainHookPostrouting, expr.MetaKeyOIFNAME),
	}
}

// gateKey returns the element of the sets that stands for a container.
func (n *Network) gateKey(ip netip.Addr) []byte { return append([]byte(n.linkName(ip)), 0) }

// SetGates implements cells.Gates, and also restores the nftables table after changes by other programs.
func (n *Network) SetGates(until map[netip.Addr]time.Time) error {
	table := n.gateTable()
	gated, open := n.gateSets()
	err := n.nftBatch(func(conn *nftables.Conn) error {
		intact := len(until) > 0 && !slices.ContainsFunc(n.gateChains(), func(c ruleChain) bool {
			rules, err := conn.GetRules(table, c.chain)
			return err != nil || len(rules) != len(c.rules)
		})
		if intact {
			conn.FlushSet(gated)
			conn.FlushSet(open)
		} else if err := n.replaceGateTable(conn, len(until) > 0); err != nil {
			return err
		}

		lists := map[*nftables.Set][]nftables.SetElement{}
		for ip, end := range until {
			lists[gated] = append(lists[gated], nftables.SetElement{Key: n.gateKey(ip)})
			if left := time.Until(end); left >= minGateTime {
				lists[open] = append(lists[open], nftables.SetElement{Key: n.gateKey(ip), Timeout: left})
			}
		}

		for set, list := range lists {
			for c := range slices.Chunk(list, chunkSize) {
				if err := conn.SetAddElements(set, c); err != nil {
					return err
				}
			}
		}
		return conn.Flush()
	})
	if err != nil {
		return fmt.Errorf("write nftables table %s: %w", table.Name, err)
	}
	return nil
}

// replaceGateTable adds the deletion of the table to a batch, and if needed, a new table with empty sets.
func (n *Network) replaceGateTable(conn *nftables.Conn, needed bool) error {
	table := n.gateTable()
	conn.AddTable(table) // so that deleting it can't fail
	conn.DelTable(table)
	if !needed {
		return nil
	}

	conn.AddTable(table)
	gated, open := n.gateSets()
	if err := errors.Join(conn.AddSet(gated, nil), conn.AddSet(open, nil)); err != nil {
		return err
	}

	for _, c := range n.gateChains() {
		conn.AddRule(&nftables.Rule{Table: table, Chain: conn.AddChain(c.chain), Exprs: c.rules[0]})
	}
	return nil
}

// Gates implements cells.Gates.
func (n *Network) Gates(of []netip.Addr) (left map[netip.Addr]time.Duration, err error) {
	byKey := map[string]time.Duration{}
	err = n.nftBatch(func(conn *nftables.Conn) error {
		tables, err := conn.ListTablesOfFamily(unix.NFPROTO_IPV4)
		if err != nil || !slices.ContainsFunc(tables, func(t *nftables.Table) bool { return t.Name == n.gateTable().Name }) {
			return err
		}

		left = map[netip.Addr]time.Duration{}
		gated, open := n.gateSets()
		for _, set := range []*nftables.Set{gated, open} {
			list, err := conn.GetSetElements(set)
			if err != nil {
				return err
			}
			for _, e := range list {
				byKey[string(e.Key)] = e.Expires
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read nftables table %s: %w", n.gateTable().Name, err)
	}

	for _, ip := range of {
		if !ip.Is4() { // the container is gone, or has the network of a host with IPv6
			continue
		}
		if d, ok := byKey[string(n.gateKey(ip))]; ok {
			left[ip] = d
		}
	}
	return left, nil
}
