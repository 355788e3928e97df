package run

import "time"

const (
	// StopTimeout is how long each part of lattice may take to stop, and is longer than DrainTimeout.
	StopTimeout = 20 * time.Second
	// DrainTimeout is how long open requests may take when a server shuts down.
	DrainTimeout = 5 * time.Second
	// FirstRequestGrace is the router's option of that name. It comes before DrainTimeout, and both fit into StopTimeout.
	FirstRequestGrace = 3 * time.Second
)
