package address

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"lattice/internal/backoff"
)

const (
	settleTime    = 100 * time.Millisecond // after a change, for related changes such as the routes of a new address
	checkInterval = 10 * time.Second       // without any news from the kernel
)

// A Node is a member of the cluster whose address can change.
type Node interface {
	Host() netip.Addr // the address that the node currently advertises
	Peers() []string  // "ip:port" of other nodes
	IsFloating(netip.Addr) bool
	Move(ctx context.Context, to netip.Addr) error
}

// Follow moves n to the address of this machine whenever the address changes, until ctx is done. Changes are noticed at
// once, so that other nodes learn the new address before declaring this node dead.
func Follow(ctx context.Context, n Node, log *slog.Logger) error {
	news, err := subscribe()
	if err != nil {
		return err
	}
	defer news.Close()
	defer context.AfterFunc(ctx, func() { news.Close() })()

	for ; ctx.Err() == nil; await(news) {
		if last, now := n.Host(), current(n.Host(), n.Peers()); now != last && !n.IsFloating(now) {
			log.Info("this machine has a new address", "addr", now, "before", last)
			if err := n.Move(ctx, now); err != nil {
				log.Error("can't use the new address, retrying", "addr", now, "err", err)
			}
		}
	}
	return nil
}

// subscribe returns a socket that gets a message for each change of an IPv4 address or route.
func subscribe() (*os.File, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, os.NewSyscallError("open a netlink socket", err)
	}

	groups := uint32(unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV4_ROUTE)
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups}); err != nil {
		unix.Close(fd)
		return nil, os.NewSyscallError("subscribe to changes of addresses", err)
	}
	return os.NewFile(uintptr(fd), "netlink"), nil
}

// await waits for a message, at most checkInterval, and discards that message and any that follow at once. The content
// doesn't matter, and neither do errors, which mean that there were too many messages, or that the socket is closed.
func await(news *os.File) {
	var message [1]byte
	_ = news.SetReadDeadline(time.Now().Add(backoff.Aligned(checkInterval)))
	_, err := news.Read(message[:])
	_ = news.SetReadDeadline(time.Now().Add(settleTime))
	for err == nil {
		_, err = news.Read(message[:])
	}
}
