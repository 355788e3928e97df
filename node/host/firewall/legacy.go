package firewall

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The kernel doesn't announce changes to the rules of iptables-legacy, so they are polled, without starting a
// program. The layouts below come from linux/netfilter_ipv4/ip_tables.h.
const (
	soGetInfo     = 64  // IPT_SO_GET_INFO
	soGetEntries  = 65  // IPT_SO_GET_ENTRIES
	entriesOffset = 40  // in struct ipt_get_entries
	sizeOffset    = 90  // of next_offset in struct ipt_entry
	counterOffset = 96  // in struct ipt_entry, which ends with them
	entrySize     = 112 // of struct ipt_entry
	verdictOffset = 144 // in struct ipt_standard
	verdictDrop   = -1  // -NF_DROP - 1
)

// legacyInfo is struct ipt_getinfo.
type legacyInfo struct {
	Name       [32]byte
	ValidHooks uint32
	HookEntry  [unix.NF_INET_NUMHOOKS]uint32
	Underflow  [unix.NF_INET_NUMHOOKS]uint32
	NumEntries uint32
	Size       uint32
}

// hasLegacyTable reports whether iptables-legacy has a filter table for the family ip or ip6. Reading the table would
// load it as a side effect.
func hasLegacyTable(family string) bool {
	names, _ := os.ReadFile("/proc/thread-self/net/" + family + "_tables_names") // missing: never used
	return slices.Contains(strings.Fields(string(names)), "filter")
}

// legacyState sums up the filter table of iptables-legacy for IPv4. The zero value means that there is no table.
type legacyState struct {
	checksum   uint32 // of the rules
	dropPolicy bool   // of any chain
}

func readLegacyState() (s legacyState, err error) {
	if !hasLegacyTable("ip") {
		return s, nil
	}

	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return s, err
	}
	defer unix.Close(fd)

	var info legacyInfo
	copy(info.Name[:], "filter")
	if err := getsockopt(fd, soGetInfo, unsafe.Pointer(&info), unsafe.Sizeof(info)); err != nil {
		return s, fmt.Errorf("get the size of iptables-legacy's table: %w", err)
	}

	buf := make([]byte, entriesOffset+int(info.Size))
	copy(buf, "filter")
	binary.NativeEndian.PutUint32(buf[len(info.Name):], info.Size)
	if err := getsockopt(fd, soGetEntries, unsafe.Pointer(&buf[0]), uintptr(len(buf))); err != nil {
		return s, fmt.Errorf("get the rules of iptables-legacy: %w", err)
	}

	entries := buf[entriesOffset:]
	for rest := entries; len(rest) >= entrySize; {
		clear(rest[counterOffset:entrySize])
		rest = rest[min(len(rest), max(entrySize, int(binary.NativeEndian.Uint16(rest[sizeOffset:])))):]
	}

	for _, hook := range []int{unix.NF_INET_LOCAL_IN, unix.NF_INET_FORWARD, unix.NF_INET_LOCAL_OUT} {
		at := int(info.Underflow[hook]) + verdictOffset
		s.dropPolicy = s.dropPolicy || (at+4 <= len(entries) && int32(binary.NativeEndian.Uint32(entries[at:])) == verdictDrop)
	}

	s.checksum = crc32.ChecksumIEEE(entries)
	return s, nil
}

func getsockopt(fd, opt int, p unsafe.Pointer, size uintptr) error {
	length := uint32(size)
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_IP, uintptr(opt), uintptr(p), uintptr(unsafe.Pointer(&length)), 0)
	if errno != 0 {
		return errno
	}
	return nil
}
