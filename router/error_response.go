package router

import (
	"net/http"
	"strconv"
)

// An ErrorResponse is a response of the router itself.
type ErrorResponse struct {
	Status  int
	Cause   string // the value of X-Cf-RouterError; empty if the response isn't an error, as for a sleep path
	Message string // explains the error to the user

	Awaited bool // an instance is starting, so the request can wait; see Request.Hold

	headers [][2]string // additional headers
	html    string      // error page, sent instead of message; may be empty
}

// Body returns the response body.
func (e *ErrorResponse) Body() string {
	if e.html != "" {
		return e.html
	}
	return e.Message + "\n"
}

// StatusClientClosedRequest is logged for requests whose client disconnected before the response, as in nginx and
// gorouter. This status is never sent.
const StatusClientClosedRequest = 499

// UpstreamError returns the response for a request that no instance has responded to,
// because of err.
func UpstreamError(err error) *ErrorResponse {
	if IsTimeout(err) {
		return &ErrorResponse{Status: http.StatusGatewayTimeout, Cause: "endpoint_failure", Message: "the app did not respond in time"}
	}
	return &ErrorResponse{Status: http.StatusBadGateway, Cause: "endpoint_failure", Message: "no instance of the app could handle the request"}
}

// connectionLimitReached is sent if all instances have reached the connection
// limit of the route.
func connectionLimitReached() *ErrorResponse {
	return &ErrorResponse{
		Status:  http.StatusServiceUnavailable,
		Cause:   "connection_limit_reached",
		Message: "all instances of the app have reached their connection limit",
	}
}

// EachHeader calls f with each header of the response.
func (e *ErrorResponse) EachHeader(f func(name, value string)) {
	if e.html != "" {
		f("Content-Type", "text/html; charset=utf-8")
	} else {
		f("Content-Type", "text/plain; charset=utf-8")
	}

	f("X-Content-Type-Options", "nosniff")
	f("Cache-Control", "no-store") // a 404 would be cacheable by default
	if e.Cause != "" {
		f("X-Cf-Routererror", e.Cause)
	}
	if e.Status == http.StatusServiceUnavailable {
		f("Retry-After", "1")
	}

	for _, m := range e.headers {
		f(m[0], m[1])
	}
}

// AppendTo appends the response in wire format. head is true for HEAD requests.
func (e *ErrorResponse) AppendTo(out []byte, date string, head, keepAlive bool) []byte {
	out = append(out, "HTTP/1.1 "...)
	out = strconv.AppendInt(out, int64(e.Status), 10)
	out = append(out, ' ')
	out = append(out, http.StatusText(e.Status)...)

	add := func(name, value string) {
		out = append(out, "\r\n"...)
		out = append(out, name...)
		out = append(out, ": "...)
		out = append(out, value...)
	}

	e.EachHeader(add)
	add("Date", date)
	body := e.Body()
	add("Content-Length", strconv.Itoa(len(body)))
	if !keepAlive {
		add("Connection", "close")
	}
	out = append(out, "\r\n\r\n"...)
	if head {
		return out
	}
	return append(out, body...)
}
