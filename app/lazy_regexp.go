package app

import (
	"regexp"
	"sync"
)

// lazyRegexp compiles a regular expression on first use. The shim of each app imports this
// package, and would spend half a megabyte on expressions that it never uses.
func lazyRegexp(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}
