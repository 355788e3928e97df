// Package sockets lists the listening sockets and the connections of this machine or of a network namespace. The
// package is independent of Lattice.
package sockets

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Host is the directory with the tables of this process's network namespace. For another process's namespace, use
// /proc/PID/net.
const Host = "/proc/net"

// Networks that Waiting can read.
const (
	TCP  = "tcp"
	UDP  = "udp"
	Unix = "unix"
)

// A Socket describes a socket that waits for connections or packets.
type Socket struct {
	Network string
	Address netip.AddrPort // zero for Unix sockets
	Path    string         // the path of a Unix socket; abstract names begin with @
	Inode   string         // identifies the socket for Programs
}

// Waiting returns the sockets of a network that wait for connections or packets, according to the tables in dir.
// IPv4-mapped IPv6 addresses are returned as IPv4 addresses.
func Waiting(dir, network string) ([]Socket, error) {
	if network != Unix {
		if all, err := queryListeners(dir, network); err == nil { // not all kernels can
			return all, nil
		}
	}
	return readTables(dir, network)
}

func readTables(dir, network string) ([]Socket, error) {
	tables := []string{network, network + "6"}
	parse := parseSocket(network)
	if network == Unix {
		tables = []string{network}
		parse = parseUnixSocket
	}

	var all []Socket
	for _, name := range tables {
		found, err := readTable(filepath.Join(dir, name), network == TCP, parse)
		if errors.Is(err, fs.ErrNotExist) && name != network {
			continue // no IPv6
		}
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}

	return all, nil
}

// readTable reads a table of /proc/net. With waitingFirst, reading stops at the first socket that doesn't wait: there
// may be many such sockets.
func readTable(path string, waitingFirst bool, parse func([]string) (Socket, bool, error)) ([]Socket, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	var all []Socket
	lines := bufio.NewScanner(f)
	lines.Scan() // the header

	for lines.Scan() {
		s, waits, err := parse(strings.Fields(lines.Text()))
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		if waits {
			all = append(all, s)
		} else if waitingFirst {
			break
		}
	}

	return all, lines.Err()
}

func parseSocket(network string) func([]string) (Socket, bool, error) {
	waiting := "0A" // LISTEN
	if network == UDP {
		waiting = "07" // not connected
	}

	return func(fields []string) (Socket, bool, error) {
		if len(fields) < 10 {
			return Socket{}, false, fmt.Errorf("got %d fields, want 10 at least", len(fields))
		}
		if fields[3] != waiting {
			return Socket{}, false, nil
		}
		at, err := parseAddress(fields[1])
		return Socket{Network: network, Address: at, Inode: fields[9]}, true, err
	}
}

// acceptsConnections is a flag in the table of Unix sockets.
const acceptsConnections = 1 << 16

func parseUnixSocket(fields []string) (Socket, bool, error) {
	if len(fields) < 7 {
		return Socket{}, false, fmt.Errorf("got %d fields, want 7 at least", len(fields))
	}
	flags, err := strconv.ParseUint(fields[3], 16, 32)
	if err != nil || flags&acceptsConnections == 0 || len(fields) == 7 { // without a name
		return Socket{}, false, err
	}
	return Socket{Network: Unix, Path: strings.Join(fields[7:], " "), Inode: fields[6]}, true, nil
}

// parseAddress parses an address such as 0100007F:0035. It consists of 32-bit numbers in the
// machine's byte order.
func parseAddress(text string) (netip.AddrPort, error) {
	host, port, _ := strings.Cut(text, ":")
	b, err := hex.DecodeString(host)
	if err != nil {
		return netip.AddrPort{}, err
	}

	for i := 0; i+4 <= len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}

	n, err := strconv.ParseUint(port, 16, 16)
	if err != nil {
		return netip.AddrPort{}, err
	}

	ip, ok := netip.AddrFromSlice(b)
	if !ok {
		return netip.AddrPort{}, fmt.Errorf("%q is not an address", text)
	}
	return netip.AddrPortFrom(ip.Unmap(), uint16(n)), nil
}

// A Program is a process that has a socket.
type Program struct {
	PID  int
	Name string // as in ps, at most 15 bytes; chosen by the program
}

// maxFiles is the maximum number of open files that Programs looks at.
const maxFiles = 200_000

// Programs returns the processes that own the given sockets, by inode, as far as permissions allow. pids lists the
// processes to examine; nil means all.
func Programs(inodes map[string]bool, pids []int) map[string]Program {
	if pids == nil {
		dirs, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
		for _, dir := range dirs {
			if pid, err := strconv.Atoi(filepath.Base(dir)); err == nil {
				pids = append(pids, pid)
			}
		}
	}

	found := make(map[string]Program, len(inodes))
	files := 0
	for _, pid := range pids {
		if len(found) == len(inodes) || files > maxFiles {
			break
		}

		dir := filepath.Join("/proc", strconv.Itoa(pid))
		open, err := os.ReadDir(filepath.Join(dir, "fd"))
		if err != nil {
			continue // it has ended
		}

		files += len(open)
		for _, fd := range open {
			link, err := os.Readlink(filepath.Join(dir, "fd", fd.Name()))
			inode, isSocket := strings.CutPrefix(link, "socket:[")
			inode = strings.TrimSuffix(inode, "]")
			if _, known := found[inode]; err != nil || !isSocket || !inodes[inode] || known {
				continue
			}
			if name, err := os.ReadFile(filepath.Join(dir, "comm")); err == nil {
				found[inode] = Program{pid, strings.TrimSpace(string(name))}
			}
		}
	}

	return found
}
