package message

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"strconv"
)

const (
	maxProxyV1Size = 107     // bytes, as specified
	maxProxyV2Body = 2 << 10 // bytes after the fixed part; our own limit
)

// proxyV2Signature is the start of every version 2 header.
const proxyV2Signature = "\r\n\r\n\x00\r\nQUIT\n"

// ParseProxyHeader parses a PROXY protocol header, version 1 or 2, from the start of p, and returns the client's
// address and the length of the header. The address is invalid if the proxy itself opened the connection (a health
// check) or if the client didn't use TCP. The error is ErrIncomplete if p ends before the header does.
func ParseProxyHeader(p []byte) (src netip.AddrPort, n int, err error) {
	switch {
	case len(p) < len(proxyV2Signature) && bytes.HasPrefix([]byte(proxyV2Signature), p):
		return src, 0, ErrIncomplete
	case bytes.HasPrefix(p, []byte(proxyV2Signature)):
		return parseProxyV2(p)
	}
	return parseProxyV1(p)
}

// parseProxyV1 parses "PROXY TCP4 SOURCE DESTINATION PORT PORT\r\n".
func parseProxyV1(p []byte) (src netip.AddrPort, n int, err error) {
	const begin = "PROXY "
	if !bytes.HasPrefix(p[:min(len(p), len(begin))], []byte(begin)[:min(len(p), len(begin))]) {
		return src, 0, malformed("the connection does not begin with a PROXY protocol header")
	}

	end := bytes.Index(p[:min(len(p), maxProxyV1Size)], []byte("\r\n"))
	if end < 0 {
		if len(p) >= maxProxyV1Size {
			return src, 0, malformed("the PROXY protocol header is longer than 107 bytes")
		}
		return src, 0, ErrIncomplete
	}

	words := bytes.Split(p[:end], []byte(" "))
	if string(words[1]) == "UNKNOWN" {
		return src, end + 2, nil
	}
	if len(words) != 6 || (string(words[1]) != "TCP4" && string(words[1]) != "TCP6") {
		return src, 0, malformed("the PROXY protocol header must be PROXY TCP4 or TCP6, two addresses and two ports")
	}

	from, err1 := parseProxyAddr(words[2], words[4])
	to, err2 := parseProxyAddr(words[3], words[5])
	is4 := string(words[1]) == "TCP4"
	if err1 != nil || err2 != nil || from.Addr().Is4() != is4 || to.Addr().Is4() != is4 {
		return src, 0, malformed("the PROXY protocol header has an invalid address or port")
	}
	return from, end + 2, nil
}

func parseProxyAddr(ip, port []byte) (netip.AddrPort, error) {
	a, err := netip.ParseAddr(string(ip))
	if err != nil || a.Zone() != "" {
		return netip.AddrPort{}, malformed("invalid address")
	}
	n, err := strconv.ParseUint(string(port), 10, 16)
	if err != nil {
		return netip.AddrPort{}, malformed("invalid port")
	}
	return netip.AddrPortFrom(a, uint16(n)), nil
}

// parseProxyV2 parses the binary header. Everything after the addresses is skipped.
func parseProxyV2(p []byte) (src netip.AddrPort, n int, err error) {
	const fixed = len(proxyV2Signature) + 4
	if len(p) < fixed {
		return src, 0, ErrIncomplete
	}

	command, family := p[12], p[13]
	size := int(binary.BigEndian.Uint16(p[14:16]))
	switch {
	case command != 0x20 && command != 0x21:
		return src, 0, malformed("the PROXY protocol header has an unknown version or command")
	case size > maxProxyV2Body:
		return src, 0, malformed("the PROXY protocol header is longer than 2 KiB")
	case len(p) < fixed+size:
		return src, 0, ErrIncomplete
	case command == 0x20: // opened by the proxy itself
		return src, fixed + size, nil
	}

	body := p[fixed : fixed+size]
	width := 0
	switch family {
	case 0x11:
		width = 4
	case 0x21:
		width = 16
	default: // UDP, a Unix socket or unspecified
		return src, fixed + size, nil
	}
	if size < 2*width+4 {
		return src, 0, malformed("the PROXY protocol header is too short for its addresses")
	}

	a, _ := netip.AddrFromSlice(body[:width])
	return netip.AddrPortFrom(a, binary.BigEndian.Uint16(body[2*width:])), fixed + size, nil
}
