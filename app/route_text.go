package app

import (
	"fmt"
	"strconv"
	"strings"
)

// ParseRoute parses HOST[/PATH][:PORT]. The port may also follow the host.
func ParseRoute(s string) (Route, error) {
	host, path, hasPath := strings.Cut(s, "/")
	r := Route{}
	var err error
	if host, r.Port, err = cutPort(host, r.Port); err != nil {
		return r, fmt.Errorf("route %q: %w", s, err)
	}

	if hasPath {
		if path, r.Port, err = cutPort(path, r.Port); err != nil {
			return r, fmt.Errorf("route %q: %w", s, err)
		}
		r.Path = "/" + path
	}
	if host == "" {
		return r, fmt.Errorf("route %q has no host: write HOST[/PATH][:PORT]", s)
	}

	r.Host = strings.ToLower(host)
	return r, nil
}

// cutPort removes the port from the end of s. A route can only have one.
func cutPort(s string, before int) (rest string, port int, err error) {
	start, number, hasPort := strings.CutLast(s, ":")
	if !hasPort {
		return s, before, nil
	}
	if before != 0 {
		return "", 0, fmt.Errorf("there is more than one port")
	}
	port, err = ParsePort(number)
	return start, port, err
}

// ParsePort parses a port from 1 to 65535.
func ParsePort(s string) (int, error) {
	port, err := strconv.ParseUint(s, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("%q is not a port: must be 1 to 65535", s)
	}
	return int(port), nil
}
