package router

import "time"

// Limits for clients of both HTTP paths.
const (
	MaxHeaderSize     = 64 << 10 // bytes; larger request headers get status 431
	ReadHeaderTimeout = 10 * time.Second
	IdleTimeout       = 90 * time.Second // between two requests of a connection
)

// Limits for instances.
const (
	DefaultRetryWindow = 10 * time.Second // how long after arrival a request may be retried
	DialTimeout        = 2 * time.Second  // long enough to survive a lost packet
	MaxResponseHead    = 1 << 20          // bytes

	// DefaultResponseTimeout is how long an instance may take to start responding. The value is the same as gorouter's.
	DefaultResponseTimeout = 15 * time.Minute

	// ExpectContinueTimeout is how long an instance may take to respond with 100
	// Continue. After that the client is told to send the body anyway.
	ExpectContinueTimeout = time.Second

	// UpstreamIdleTimeout is how long an upstream connection may be idle. The value is shorter than the keep-alive
	// timeout of common servers (5 s in Node.js and uvicorn). Otherwise a request could be sent just when the server
	// closes the connection.
	UpstreamIdleTimeout = 4 * time.Second

	MaxIdleUpstreamConns = 1024 // per upstream
)
