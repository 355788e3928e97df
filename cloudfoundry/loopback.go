package cloudfoundry

import (
	"io"
	"maps"
	"net/http"
	"sync"
	"time"

	"lattice/api/client"
)

// clientWith returns a client of Lattice's API with the rights of the user who has the token.
func (s *Server) clientWith(r *http.Request, token string) (*client.Client, error) {
	return client.New(client.Config{URL: "https://lattice", Transport: s.loopback(r, token)})
}

// loopback returns a transport that makes requests to Lattice's API inside this process. token is
// what a client of Cloud Foundry sent; empty: none. The address of r counts for login limits.
func (s *Server) loopback(r *http.Request, token string) loopback {
	t := loopback{handler: s.cfg.API, remoteAddr: r.RemoteAddr, header: http.Header{}}
	if session, ok := sessionOf(token); ok {
		token = session
	}
	if token != "" {
		t.header.Set("Authorization", "Bearer "+token)
	}
	return t
}

// A loopback is a http.RoundTripper that calls a handler.
type loopback struct {
	handler    http.Handler
	remoteAddr string
	header     http.Header // added to each request
}

func (l loopback) RoundTrip(r *http.Request) (*http.Response, error) {
	in := r.Clone(r.Context())
	in.RequestURI = r.URL.RequestURI()
	in.RemoteAddr = l.remoteAddr
	in.Host = r.URL.Host
	if in.Body == nil {
		in.Body = http.NoBody
	}

	maps.Copy(in.Header, l.header)

	body, to := io.Pipe()
	w := &loopbackWriter{header: http.Header{}, to: to, started: make(chan struct{})}
	go func() {
		defer func() {
			_ = recover() // http.ErrAbortHandler: the answer ends without an io.EOF
			w.WriteHeader(http.StatusInternalServerError)
			to.CloseWithError(io.ErrUnexpectedEOF)
		}()
		l.handler.ServeHTTP(w, in)
		w.WriteHeader(http.StatusOK)
		to.Close()
	}()

	select {
	case <-w.started:
	case <-r.Context().Done():
		body.Close()
		return nil, r.Context().Err()
	}

	return &http.Response{
		Status:        http.StatusText(w.status),
		StatusCode:    w.status,
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        w.sent,
		Body:          body,
		ContentLength: -1,
		Request:       r,
	}, nil
}

// loopbackWriter is the http.ResponseWriter of a loopback.
type loopbackWriter struct {
	header http.Header
	to     *io.PipeWriter

	once    sync.Once
	started chan struct{} // closed when status and sent are set
	status  int
	sent    http.Header
}

func (w *loopbackWriter) Header() http.Header { return w.header }

func (w *loopbackWriter) WriteHeader(status int) {
	w.once.Do(func() {
		w.status = status
		w.sent = w.header.Clone()
		close(w.started)
	})
}

func (w *loopbackWriter) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.to.Write(b)
}

func (w *loopbackWriter) Flush() { w.WriteHeader(http.StatusOK) }

// SetReadDeadline and SetWriteDeadline do nothing: both ends are in this process.
func (w *loopbackWriter) SetReadDeadline(time.Time) error  { return nil }
func (w *loopbackWriter) SetWriteDeadline(time.Time) error { return nil }
