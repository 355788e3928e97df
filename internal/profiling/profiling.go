// Package profiling serves the profiles of the process, in the formats of "go tool pprof" and "go tool trace".
package profiling

import (
	"net/http"
	"net/http/pprof"
)

// Names lists the profiles that Handler knows. The command line isn't among them, because it may contain a token.
var Names = []string{"profile", "trace", "heap", "allocs", "goroutine", "threadcreate"}

// Handler returns the handler of the profile with a name from Names. It takes the query parameters of net/http/pprof.
// For another name, it responds with 404.
func Handler(name string) http.Handler {
	switch name {
	case "profile":
		return http.HandlerFunc(pprof.Profile)
	case "trace":
		return http.HandlerFunc(pprof.Trace)
	}
	return pprof.Handler(name)
}
