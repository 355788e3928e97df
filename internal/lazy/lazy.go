// Package lazy makes values on first use. What a package's variables need is otherwise made at the start of every command.
package lazy

import (
	"regexp"
	"sync"
)

// Regexp returns a function that compiles a regular expression once. Like regexp.MustCompile, it panics if that is invalid.
func Regexp(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}
