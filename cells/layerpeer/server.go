package layerpeer

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/lazy"
	"lattice/internal/tlsbuffer"
)

const (
	maxTransfers = 8                // at the same time; further requests are rejected
	writeTimeout = 30 * time.Second // for each chunk of a layer
)

// A Store contains layers. The caller must close the reader. Layer returns
// app.ErrNotFound if the layer is missing or incomplete.
type Store interface {
	OpenLayer(ctx context.Context, digest string) (r io.ReadCloser, size int64, err error)
}

// A Server is an http.Handler that serves the layers of a store to other cells, along with any handlers added with
// Handle.
type Server struct {
	store Store
	tls   PeerTLS
	slots chan struct{}
	mux   *http.ServeMux
}

// NewServer returns a Server.
func NewServer(s Store, t PeerTLS) *Server {
	return &Server{s, t, make(chan struct{}, maxTransfers), http.NewServeMux()}
}

// Handle registers a handler for an http.ServeMux pattern. The handler receives the authenticated ID of the calling
// cell.
func (s *Server) Handle(pattern string, h func(w http.ResponseWriter, req *http.Request, cell string)) {
	s.mux.HandleFunc(pattern, func(w http.ResponseWriter, req *http.Request) {
		h(w, req, s.tls.CellID(req.TLS.PeerCertificates[0]))
	})
}

// TLSConfig returns the configuration that the server must be used with.
func (s *Server) TLSConfig() *tls.Config { return s.tls.config() }

var digestPattern = lazy.Regexp(`^sha256:[0-9a-f]{64}$`)

func (s *Server) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	digest, ok := strings.CutPrefix(req.URL.Path, app.LayersPath)
	if !ok {
		s.mux.ServeHTTP(w, req)
		return
	}
	if req.Method != http.MethodGet || !digestPattern().MatchString(digest) {
		http.NotFound(w, req)
		return
	}

	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	default:
		http.Error(w, "too many transfers, try another cell", http.StatusServiceUnavailable)
		return
	}

	r, size, err := s.store.OpenLayer(req.Context(), digest)
	if errors.Is(err, app.ErrNotFound) {
		http.NotFound(w, req)
		return
	}
	if err != nil {
		http.Error(w, "can't read the layer", http.StatusInternalServerError)
		return
	}
	defer r.Close()

	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	if n, err := io.CopyBuffer(deadlineWriter{w, req, http.NewResponseController(w)},
		onlyReader{r}, make([]byte, 128<<10)); err != nil || n != size {
		panic(http.ErrAbortHandler) // closes the connection, so that the client notices that the layer is incomplete
	}
}

// onlyReader hides all other methods of a reader, so that all chunks have the
// same size.
type onlyReader struct{ io.Reader }

// A deadlineWriter sets a new deadline for every chunk.
type deadlineWriter struct {
	http.ResponseWriter
	req *http.Request
	ctl *http.ResponseController
}

func (w deadlineWriter) Write(b []byte) (n int, err error) {
	if err := w.ctl.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return 0, err
	}
	err = tlsbuffer.Coalesce(w.req, func() error { n, err = w.ResponseWriter.Write(b); return err })
	return n, err
}
