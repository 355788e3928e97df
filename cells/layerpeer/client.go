package layerpeer

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/lazy"
	"lattice/internal/netstack"
)

const (
	dialTimeout     = 2 * time.Second  // for connecting to a cell
	responseTimeout = 5 * time.Second  // for the response headers
	stallTimeout    = 15 * time.Second // a transfer without any data for this long is aborted
	// a layer requested again within this time comes from the brain, since the first result must have been unusable
	peerRetryDelay = 10 * time.Minute
	maxPeers       = 3      // cells to try per layer
	maxRequested   = 10_000 // layers to remember
)

// A Client is a transport for the brain's registry that downloads layers from other cells where possible.
type Client struct {
	Brain http.RoundTripper
	peers *http.Transport
	log   *slog.Logger

	mu        sync.Mutex // guards requested
	requested map[string]time.Time
}

// NewClient returns a Client. brain is the transport for requests to the brain.
func NewClient(network netstack.Network, brain http.RoundTripper, t PeerTLS, log *slog.Logger) *Client {
	return &Client{
		Brain:     brain,
		log:       log,
		requested: map[string]time.Time{},
		peers: &http.Transport{
			DialContext:           network.Dialer(net.Dialer{Timeout: dialTimeout}),
			TLSClientConfig:       t.config(),
			TLSHandshakeTimeout:   dialTimeout,
			ResponseHeaderTimeout: responseTimeout,
			MaxIdleConnsPerHost:   maxTransfers,
			IdleConnTimeout:       30 * time.Second,
			DisableCompression:    true,
		},
	}
}

var layerPath = lazy.Regexp(`^/v2/.+/blobs/(sha256:[0-9a-f]{64})$`)

// RoundTrip sends the request to the brain, or to a cell that the brain names.
func (c *Client) RoundTrip(req *http.Request) (*http.Response, error) {
	m := layerPath().FindStringSubmatch(req.URL.Path)
	if m == nil || req.Method != http.MethodGet || req.Header.Get("Range") != "" || !c.firstRequest(m[1]) {
		return c.Brain.RoundTrip(req)
	}

	ask := req.Clone(req.Context())
	ask.Header.Set(app.LayerPeersHeader, "take")
	resp, err := c.Brain.RoundTrip(ask)
	if err != nil || resp.StatusCode != http.StatusSeeOther {
		return resp, err
	}

	places := strings.Split(resp.Header.Get(app.LayerPeersHeader), ",")
	resp.Body.Close()
	for _, place := range places[:min(maxPeers, len(places))] {
		got, err := c.fetchFromPeer(req.Context(), place, m[1])
		if err == nil {
			c.log.Debug("downloading a layer from another cell", "addr", place, "digest", m[1])
			got.Request = req
			return got, nil
		}
		if req.Context().Err() != nil {
			return nil, req.Context().Err()
		}
		c.log.Debug("can't download a layer from another cell", "addr", place, "err", err)
	}

	return c.Brain.RoundTrip(req)
}

// firstRequest reports whether the layer was not requested recently.
func (c *Client) firstRequest(digest string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := time.Now()
	if now.Sub(c.requested[digest]) < peerRetryDelay {
		return false
	}
	if len(c.requested) >= maxRequested {
		clear(c.requested)
	}
	c.requested[digest] = now
	return true
}

// fetchFromPeer requests a layer from a cell.
func (c *Client) fetchFromPeer(ctx context.Context, place, digest string) (*http.Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+place+app.LayersPath+digest, nil)
	if err != nil {
		cancel()
		return nil, err
	}

	resp, err := c.peers.RoundTrip(req)
	if err == nil && (resp.StatusCode != http.StatusOK || resp.ContentLength < 0) {
		resp.Body.Close()
		err = errors.New(resp.Status)
	}
	if err != nil {
		cancel()
		return nil, err
	}

	resp.Body = &stallReader{resp.Body, time.AfterFunc(stallTimeout, cancel), cancel}
	return resp, nil
}

// A stallReader aborts a transfer when no more data arrives. The caller then
// resumes it with a range request, which goes to the brain.
type stallReader struct {
	io.ReadCloser
	timer  *time.Timer
	cancel context.CancelFunc
}

func (r *stallReader) Read(b []byte) (int, error) {
	r.timer.Reset(stallTimeout)
	n, err := r.ReadCloser.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

func (r *stallReader) Close() error {
	r.timer.Stop()
	r.cancel()
	return r.ReadCloser.Close()
}
