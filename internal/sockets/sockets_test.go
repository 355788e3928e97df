//go:build linux

package sockets_test

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"lattice/internal/sockets"
)

// TestWaiting checks that real sockets of all kinds are found, with this process as their owner.
func TestWaiting(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a socket")
	var open []interface{ Close() error }
	listen := func(network, address string) string {
		ln, err := net.Listen(network, address)
		if err != nil {
			t.Skip(err) // without IPv6
		}
		open = append(open, ln)
		return ln.Addr().String()
	}
	defer func() {
		for _, s := range open {
			s.Close()
		}
	}()

	v4 := listen("tcp", "127.0.0.1:0")
	v6 := listen("tcp", "[::1]:0")
	all := listen("tcp", ":0")
	listen("unix", path)

	conn, err := net.Dial("tcp", v4) // is no socket that waits
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer packets.Close()

	for network, want := range map[string][]string{
		sockets.TCP: {v4, v6, all}, sockets.UDP: {packets.LocalAddr().String()}, sockets.Unix: {path},
	} {
		found, err := sockets.Waiting(sockets.Host, network)
		if err != nil {
			t.Fatal(err)
		}

		inodes := map[string]bool{}
		for _, s := range found {
			inodes[s.Inode] = true
		}

		by := sockets.Programs(inodes, []int{os.Getpid()})
		for _, address := range want {
			i := slices.IndexFunc(found, func(s sockets.Socket) bool {
				at, err := netip.ParseAddrPort(address)
				return (s.Path == address && err != nil) || (err == nil && s.Address == at)
			})
			if i < 0 || by[found[i].Inode].PID != os.Getpid() || by[found[i].Inode].Name == "" {
				t.Errorf("%s %s: not found among %v with the programs %v", network, address, found, by)
			}
		}

		if network == sockets.TCP &&
			slices.ContainsFunc(found, func(s sockets.Socket) bool { return s.Address.String() == conn.LocalAddr().String() }) {
			t.Error("a connection counts as a socket that waits")
		}
	}
}
