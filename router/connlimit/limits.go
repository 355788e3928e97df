// Package connlimit bounds the connections of a router, for each client and in total. Begin with Limiter.Admit.
//
// Unlike ratelimit.ConnLimiter, which guards the API, a Limiter doesn't wrap connections, takes no lock for a request,
// and spares connections that are in use: a router's clients all stay anonymous.
package connlimit

const (
	defaultTotal     = 50_000
	defaultPerClient = 4096 // a few hundred browsers behind one address

	// memoryPerConn is how many bytes of the machine's memory are budgeted for each connection by default. A connection
	// takes a fraction of that.
	memoryPerConn = 256 << 10

	// FilesPerConn is how many of the process's open files are budgeted for each connection. A connection of a TCP
	// route has two sockets and two pipes, which are six files. There can be a UDP flow for each, and the rest of the
	// process needs files, too.
	FilesPerConn = 8
)

// Limits are numbers of open connections. For a Limiter, 0 is no limit.
type Limits struct {
	Total     int
	PerClient int // of an IPv4 address or an IPv6 /64
}

// Fit returns the limits for a machine with memory bytes, in a process that may have files open. Fit replaces zeros
// with defaults, and lowers a Total for which there are too few files.
func (l Limits) Fit(memory, files uint64) Limits {
	if l.Total == 0 {
		l.Total = int(min(defaultTotal, memory/memoryPerConn))
	}
	l.Total = max(1, int(min(uint64(l.Total), files/FilesPerConn)))

	if l.PerClient == 0 {
		l.PerClient = max(1, min(defaultPerClient, l.Total/4))
	}
	return l
}
