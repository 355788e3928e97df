// Package proxybody keeps an httputil.ReverseProxy from cutting off the response to a request with a body.
//
// After its HTTP/1 transport has sent a body, it reads once more, to check that nothing follows. If the response has begun by then,
// the proxy's server has closed the body. The read fails, and the transport closes the connection in the middle of the response.
package proxybody

import (
	"io"
	"net/http"
)

// Limit makes the body of a proxy's outgoing request end after ContentLength bytes, without another read of the incoming body.
// It does nothing if the length is zero or unknown.
func Limit(out *http.Request) {
	if out.ContentLength <= 0 {
		return
	}

	out.Body = struct {
		io.Reader
		io.Closer
	}{io.LimitReader(out.Body, out.ContentLength), out.Body}
}
