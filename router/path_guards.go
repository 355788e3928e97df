package router

import (
	"encoding/hex"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The router forwards paths byte for byte, and servers disagree about their meaning: nginx merges slashes and decodes
// %2f before resolving "..", Tomcat drops ";params", Express ignores case and resolves nothing, and Node's URL parser
// takes "\" for "/" and the x in "//x/y" for a host. So a request has to pass the access rules of every route that some
// server could read the path as, in addition to the rules of the serving route.

// maxSegments is how many segments of a path are compared. It bounds the work for each guarded route.
const maxSegments = 32

// A guardedRoute is a route with access rules or a password.
type guardedRoute struct {
	*Route
	segments []string // of its Path, as in a pathReading
}

// otherGuards returns the guarded routes, besides the serving route, that a request could be meant for. rawPath is the
// path as forwarded.
func (t *Table) otherGuards(host, rawPath string, serving *Route) []*Route {
	if t.guardedCount == 0 {
		return nil
	}

	var buf [maxHostLen]byte
	name := normalizeHost(&buf, host)
	guards, done := t.exactHosts.get(t.seed, name).appendGuards(nil, rawPath, serving)
	for i := 1; i < len(name) && !done && t.wildcardHosts != nil; i++ { // in the order of Lookup
		if name[i] == '.' {
			guards, done = t.wildcardHosts.get(t.seed, name[i+1:]).appendGuards(guards, rawPath, serving)
		}
	}
	return guards
}

// appendGuards is otherGuards for the routes of a single host. done is true if these routes cover every reading of the
// path.
func (h *hostRoutes) appendGuards(guards []*Route, rawPath string, serving *Route) (_ []*Route, done bool) {
	if h == nil {
		return guards, false
	}
	if h.catchAll != nil && (len(h.guarded) == 0 || (len(h.guarded) == 1 && h.guarded[0].Route == serving)) {
		return guards, true
	}

	var buf [maxSegments]string
	reading := readPath(buf[:0], rawPath)
	var certain *Route // no reading leaves it
	if !reading.canLeave {
		certain = h.match(decodeUnavoidable(rawPath))
	}

	for _, g := range h.guarded {
		if g.Route != serving && !g.isParentOf(certain) && reading.mayBeBelow(g.segments) {
			guards = append(guards, g.Route)
		}
	}
	return guards, certain != nil || h.catchAll != nil
}

// isParentOf reports whether child, which may be nil, has a path below r's.
func (r *Route) isParentOf(child *Route) bool {
	return child != nil && len(child.Path) > len(r.Path) && child.Path[len(r.Path)] == '/' && strings.HasPrefix(child.Path, r.Path)
}

// A pathReading stands for all the ways in which servers read a path. Each of them consists of some of the segments,
// in their order.
type pathReading struct {
	segments  []string // decoded and in lower case; none is empty, "." or ".."
	truncated bool     // there are more than maxSegments
	fixed     int      // how many of the first segments no server skips
	canLeave  bool     // the path may end up outside of the directory that it begins with
}

// readPath splits a path wherever some server does. It appends the segments to buf.
func readPath(buf []string, rawPath string) pathReading {
	path := foldCase(decodeFully(rawPath))
	r := pathReading{segments: buf, fixed: maxSegments, canLeave: strings.Contains(path, overlongByte)}
	for start, i := 0, 0; i <= len(path); i++ {
		if i < len(path) && !isSeparator(path[i]) {
			continue
		}

		segment := strings.TrimRight(strings.TrimLeft(path[start:i], " "), ". ")
		switch {
		case segment == "":
			hostFollows := len(r.segments) == 0 && start == i && 0 < i && i < len(path) // as in //host/path
			r.canLeave = r.canLeave || hostFollows || strings.Count(path[start:i], ".") > 1
		case len(r.segments) == maxSegments:
			r.truncated = true
		default:
			r.segments = append(r.segments, segment)
		}

		start = i + 1
		if i < len(path) && path[i] == ';' { // parameters may contain encoded slashes
			r.fixed = min(r.fixed, len(r.segments))
		}
	}

	if r.canLeave {
		r.fixed = 0
	}
	return r
}

// isSeparator reports whether some server ends a segment, or the path, at c.
func isSeparator(c byte) bool {
	return c == '/' || c == '\\' || c == ';' || c == '?' || c == '#' || c == 0 || c == overlongByte[0]
}

// mayBeBelow reports whether some reading of the path begins with the segments of prefix.
func (r *pathReading) mayBeBelow(prefix []string) bool {
	for i, segment := range r.segments {
		switch {
		case len(prefix) == 0:
			return true
		case segment == prefix[0]:
			prefix = prefix[1:]
		case i < r.fixed:
			return false
		}
	}

	return len(prefix) == 0 || r.truncated
}

// decodeFully decodes percent-encoding until no escape is left, as a chain of proxies would, in linear time.
func decodeFully(path string) string {
	if strings.IndexByte(path, '%') < 0 {
		return path
	}

	out := make([]byte, 0, len(path))
	for i := range len(path) {
		out = append(out, path[i])
		for len(out) >= 3 {
			c, ok := decodeEscape(out[len(out)-3:])
			if !ok {
				break
			}
			out = append(out[:len(out)-3], c)
		}
	}

	return string(out)
}

// decodeUnavoidable decodes only the characters that clients can't send unescaped. The result is below a route only if
// servers that decode nothing agree.
func decodeUnavoidable(path string) string {
	if strings.IndexByte(path, '%') < 0 {
		return path
	}

	out := []byte(path)[:0]
	for i := range len(path) {
		if out = append(out, path[i]); len(out) < 3 {
			continue
		}
		if c, ok := decodeEscape(out[len(out)-3:]); ok && (c >= utf8.RuneSelf || slices.Contains([]byte("\"<>^`{|}"), c)) {
			out = append(out[:len(out)-3], c)
		}
	}
	return string(out)
}

// decodeEscape decodes three bytes such as %2f.
func decodeEscape(b []byte) (c byte, ok bool) {
	if b[0] != '%' {
		return 0, false
	}
	var out [1]byte
	_, err := hex.Decode(out[:], b[1:])
	return out[0], err == nil
}

// overlongByte replaces the bytes that begin overlong UTF-8, in which lax decoders find dots and slashes.
const overlongByte = "\x01"

// foldCase returns path in lower case, without the tabs and line breaks that URL parsers drop. Whatever
// else some server trims becomes a space.
func foldCase(path string) string {
	plain := true
	for i := 0; i < len(path) && plain; i++ {
		plain = ' ' <= path[i] && path[i] < 0x7f
	}
	if plain {
		return strings.ToLower(path)
	}

	var out strings.Builder
	for i, c := range path {
		switch {
		case c == '\t' || c == '\n' || c == '\r':
		case path[i] == 0xc0 || path[i] == 0xc1:
			out.WriteString(overlongByte)
		case (c != 0 && unicode.IsControl(c)) || unicode.IsSpace(c) || c == '\ufeff' || c == utf8.RuneError:
			out.WriteByte(' ')
		default:
			out.WriteRune(unicode.ToLower(unicode.ToUpper(c))) // also "ı" and "ſ", whose upper case is I and S
		}
	}

	return out.String()
}

// isPlainHost reports whether a Host header means the same to every server. Others could take
// "%61dmin.example.com" or "admin.example.com,x.example.com" for another host than the router does.
func isPlainHost(host string) bool {
	if strings.HasPrefix(host, "[") { // an IPv6 address, which no wildcard matches
		return true
	}

	for i := range len(host) {
		switch c := host[i]; {
		case 'a' <= c|0x20 && c|0x20 <= 'z', '0' <= c && c <= '9', c == '-', c == '_':
		case c == '.' && i > 0 && host[i-1] != '.':
		case c == ':':
			return !strings.ContainsFunc(host[i+1:], func(c rune) bool { return c < '0' || c > '9' })
		default:
			return false
		}
	}

	return true
}

// UpgradeHidesRequests reports whether the value of an Upgrade header asks for a protocol that carries more HTTP
// requests. Such requests would pass the router unchecked, so the header is not forwarded.
func UpgradeHidesRequests(upgrade string) bool {
	for protocol := range strings.FieldsFuncSeq(strings.ToLower(upgrade), func(c rune) bool { return c == ',' || c == ' ' || c == '\t' }) {
		name, _, _ := strings.Cut(protocol, "/")
		if strings.Contains(name, "h2c") || name == "h2" || name == "http" || name == "tls" {
			return true
		}
	}
	return false
}
