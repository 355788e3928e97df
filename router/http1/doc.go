// Package http1 is the HTTP/1 proxy of the router. A few threads wait for many connections with epoll, and forward
// request and response at the same time. Begin with eventLoop.startRequest in client_conn.go.
//
// The life of a request:
//
//   - client_conn.go reads the head and finds the route.
//   - upstream_conn.go connects to the instance, or to another instance if that fails.
//   - request_body.go forwards the body, and response.go the response. Neither waits for the other, so that WebSockets
//     are the same with both bodies endless.
//   - timeouts.go ends requests that take too long.
//
// TLS connections come to an event loop after their handshake (tls.go). HTTP/2 connections, ACME challenges and
// requests to instances that speak HTTP/2 are passed to package httpproxy. Package message parses the messages.
package http1
