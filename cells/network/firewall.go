//go:build linux

package network

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"lattice/internal/backoff"
)

// SetForwardBlocked records whether another firewall on the host may drop packets to and from containers. While blocked
// is true, proxies serve the host ports, which hides the client's address from the container.
func (n *Network) SetForwardBlocked(blocked bool) error {
	n.setupMu.Lock()
	defer n.setupMu.Unlock()

	n.mu.Lock()
	changed := n.blocked != blocked
	n.blocked = blocked
	n.mu.Unlock()
	if !changed {
		return nil
	}
	return n.rewriteTable()
}

// ForwardBlocked returns the value last passed to SetForwardBlocked.
func (n *Network) ForwardBlocked() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.blocked
}

// KeepTable restores the nftables table as soon as another program deletes the table or its rules, until ctx is done.
// Changes by this process are ignored.
func (n *Network) KeepTable(ctx context.Context) error {
	WatchRules(ctx, n.log, func(table string, port uint32) {
		if table != "" && (table != n.table.Name || (port != 0 && port == n.nftPort.Load())) { // a check reads all sets
			return
		}
		n.setupMu.Lock()
		defer n.setupMu.Unlock()
		if err := n.repairTable(); err != nil {
			n.log.Error("can't restore the nftables table, retrying within a minute", "err", err)
		}
	})
	return nil
}

// repairTable rewrites the table after changes by other programs, and then ends the connections between apps that the
// table would have refused. The caller holds n.setupMu.
func (n *Network) repairTable() error {
	err := n.checkTable()
	if err == nil {
		return nil
	}
	n.log.Warn("nftables table was changed, rewriting it", "addr", n.table.Name, "reason", err)
	if err := n.rewriteTable(); err != nil {
		return err
	}
	return n.closeConnections(nil, nil)
}

// WatchRules calls changed after each transaction that has changed the chains or
// rules of an nftables table, until ctx is done. Changes to the elements of sets
// don't count. An empty name means that any table may have changed; that is also
// the first call. port is the netlink port ID of the socket that sent the transaction.
func WatchRules(ctx context.Context, log *slog.Logger, changed func(table string, port uint32)) {
	for {
		err := watchRules(ctx, changed)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, unix.ENOBUFS) { // messages were lost, and a new socket skips the old messages
			continue
		}

		log.Warn("can't watch nftables for changes, retrying in a minute", "err", err)
		if !backoff.Sleep(ctx, time.Minute) {
			return
		}
	}
}

func watchRules(ctx context.Context, changed func(table string, port uint32)) error {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)})
	if err != nil {
		return fmt.Errorf("open nftables socket: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	changed("", 0)
	var tables []string
	for {
		messages, err := conn.Receive()
		if err != nil {
			return err
		}

		for _, m := range messages {
			switch m.Header.Type & 0xff {
			case unix.NFT_MSG_DELTABLE, unix.NFT_MSG_NEWCHAIN, unix.NFT_MSG_DELCHAIN, unix.NFT_MSG_NEWRULE, unix.NFT_MSG_DELRULE:
				if name := tableOf(m); !slices.Contains(tables, name) {
					tables = append(tables, name)
				}
			case unix.NFT_MSG_NEWGEN: // ends a transaction
				for _, name := range tables {
					changed(name, m.Header.PID)
				}
				tables = nil
			}
		}
	}
}

// tableOf returns the table that a message is about, or "" if no table is named.
func tableOf(m netlink.Message) string {
	const header = 4 // struct nfgenmsg
	attributes, _ := netlink.UnmarshalAttributes(m.Data[min(header, len(m.Data)):])
	for _, a := range attributes {
		if a.Type == unix.NFTA_TABLE_NAME { // NFTA_CHAIN_TABLE and NFTA_RULE_TABLE have the same number
			return strings.TrimRight(string(a.Data), "\x00")
		}
	}
	return ""
}
