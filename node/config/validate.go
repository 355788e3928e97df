package config

import (
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
)

// listenAddr returns the value of an option that is an address to listen on.
func (r *reader) listenAddr(key string, mayBeEmpty bool) string {
	s := r.text(key)
	if s == "" && mayBeEmpty {
		return ""
	}

	host, port, err := net.SplitHostPort(s)
	if err != nil || !isPort(port) {
		r.invalid(key, "%q is not an address to listen on; use :port or ip:port", s)
	} else if _, err := netip.ParseAddr(host); host != "" && err != nil {
		r.invalid(key, "%q is not an IP address; use :port or ip:port", host)
	}
	return s
}

// requireDistinctPorts records an error if two listeners use the same port.
func (r *reader) requireDistinctPorts(key, addr, otherKey, other string) {
	host, port, err := net.SplitHostPort(addr)
	otherHost, otherPort, otherErr := net.SplitHostPort(other)
	if err != nil || otherErr != nil || port != otherPort || port == "0" {
		return
	}
	if host == otherHost || isUnspecified(host) || isUnspecified(otherHost) {
		r.invalid(key, "port %s is also used for %s; change one of them", port, otherKey)
	}
}

func (r *reader) labels() map[string]string {
	labels := map[string]string{}
	for _, s := range r.list("label") {
		key, value, ok := strings.Cut(s, "=")
		switch _, twice := labels[key]; {
		case !ok:
			r.invalid("label", "%q is not a label; use key=value", s)
		case !isLabel(key) || (value != "" && !isLabel(value)):
			r.invalid("label", "%q: key and value can have up to 63 letters, digits, dots, underscores and hyphens", s)
		case twice:
			r.invalid("label", "%q is set twice", key)
		default:
			labels[key] = value
		}
	}

	return labels
}

// allowedPaths returns the paths of the host that apps may use. They may be missing: a disk can
// be mounted later.
func (r *reader) allowedPaths() []string {
	var all []string
	for _, s := range r.list("allow-path") {
		dir, readOnly := strings.CutSuffix(s, ":ro")
		if !readOnly {
			dir = strings.TrimSuffix(dir, ":shared")
		}
		if !filepath.IsAbs(dir) || strings.Contains(dir, ":") {
			r.invalid("allow-path", "%q is not an absolute path; use one such as /srv/media, /srv/media:ro or /mnt/nas:shared", s)
			continue
		}

		dir = filepath.Clean(dir)
		if readOnly {
			dir += ":ro"
		}
		all = append(all, dir)
	}

	return all
}

// sharedPaths returns the allowed paths that are declared shared. allowedPaths reports invalid paths.
func (r *reader) sharedPaths() []string {
	var all []string
	for _, s := range r.list("allow-path") {
		if dir, shared := strings.CutSuffix(s, ":shared"); shared {
			all = append(all, filepath.Clean(dir))
		}
	}
	return all
}

// hostPort splits "host[:port]". The port defaults to the API's port.
func hostPort(s string) (host, port string, ok bool) {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		host, port = strings.Trim(s, "[]"), apiPort
	}
	_, err = netip.ParseAddr(host)
	return host, port, isPort(port) && (err == nil || isDomain(strings.ToLower(host)))
}

func isPort(s string) bool {
	_, err := strconv.ParseUint(s, 10, 16)
	return err == nil
}

func isUnspecified(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || (err == nil && ip.IsUnspecified())
}

// isDomain reports whether s is a domain name in lower case.
func isDomain(s string) bool {
	for label := range strings.SplitSeq(s, ".") {
		if !isID(label) {
			return false
		}
	}
	return len(s) <= 253
}

// isID reports whether s is a DNS label in lower case.
func isID(s string) bool {
	return s != "" && len(s) <= 63 && s[0] != '-' && s[len(s)-1] != '-' &&
		strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
}

// isLabel is like isID but also allows capitals, dots and underscores, and
// hyphens at both ends.
func isLabel(s string) bool {
	return s != "" && len(s) <= 63 &&
		strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-") == ""
}
