package app

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// MaxHostBytes is the maximum length of a DNS name.
const MaxHostBytes = 253

// IsHostname reports whether s is a host name in lower case, such as web or www.example.com.
func IsHostname(s string) bool {
	if len(s) > MaxHostBytes {
		return false
	}
	for label := range strings.SplitSeq(s, ".") {
		if !isDNSLabel(label) {
			return false
		}
	}
	return true
}

// IsAppName reports whether s can be the unique name of an app or task.
func IsAppName(s string) bool { return isAppName(s) }

// isDNSLabel reports whether s can be a label of a hostname. Underscores are
// allowed because browsers and resolvers accept them, although the standard
// doesn't.
func isDNSLabel(s string) bool {
	if s == "" || len(s) > MaxNameBytes || !isAlnum(s[0]) || !isAlnum(s[len(s)-1]) {
		return false
	}
	for i := range len(s) {
		if c := s[i]; !isAlnum(c) && c != '-' && c != '_' {
			return false
		}
	}
	return true
}

func isAlnum(c byte) bool { return ('a' <= c && c <= 'z') || ('0' <= c && c <= '9') }

func isControl(r rune) bool { return r < ' ' || r == 0x7f }

// isEnvName reports whether s matches [A-Za-z_][A-Za-z0-9_.-]*. Shells can't use names with
// dots, but programs such as Elasticsearch do.
func isEnvName(s string) bool {
	for i := range len(s) {
		c := s[i] | 0x20 // lower-case letters only
		if s[i] != '_' && !('a' <= c && c <= 'z') && !(i > 0 && (('0' <= s[i] && s[i] <= '9') || s[i] == '.' || s[i] == '-')) {
			return false
		}
	}
	return s != ""
}

func isUserSpec(s string) bool {
	user, group, two := strings.Cut(s, ":")
	odd := func(r rune) bool { return isControl(r) || r == ' ' || r == ':' || r == '/' }
	return user != "" && (!two || group != "") && len(s) <= 256 &&
		!strings.ContainsFunc(user, odd) && !strings.ContainsFunc(group, odd)
}

func hasNUL(s string) bool { return strings.ContainsRune(s, 0) }

// lazyRegexp compiles a regular expression on first use. The shim of each app imports this
// package, and would spend half a megabyte on expressions that it never uses.
func lazyRegexp(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}

// DefaultHostname returns the default host name of an instance that isn't part of a Compose service: APP-INDEX, without
// the project. App names that are too long for a host name are truncated.
func DefaultHostname(appName string, index int) string {
	name, _ := SplitName(appName)
	suffix := "-" + strconv.Itoa(index)
	return name[:min(len(name), MaxNameBytes-len(suffix))] + suffix
}
