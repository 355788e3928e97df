// Package profiling serves the profiles of the process, in the formats of "go tool pprof" and "go tool trace".
package profiling

import (
	"fmt"
	"net/http"
	"net/http/pprof"
	"strconv"
)

// Names lists the profiles that Handler knows. The command line isn't among them, because it may contain a token.
var Names = []string{"profile", "trace", "heap", "allocs", "goroutine", "threadcreate"}

// maxSeconds limits a recording, during which nobody else can make one.
const maxSeconds = 3600

// CheckSeconds returns an error unless the query parameter "seconds" is empty or valid. Handler would use its default instead.
func CheckSeconds(text string) error {
	seconds, err := strconv.Atoi(text)
	isValid := err == nil && seconds >= 1 && seconds <= maxSeconds
	if text != "" && !isValid {
		return fmt.Errorf("can't record for %.20q seconds: use a whole number from 1 to %d", text, maxSeconds)
	}
	return nil
}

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
