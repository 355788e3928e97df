// Package client is the Go client of the brain's HTTP API, used by the command line, the cells and the proxy of `ltc
// dashboard`. Start reading with Client, whose methods are grouped in files by resource. api/openapi.yaml documents the
// API.
package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/netstack"
	"lattice/internal/ratelimit"
)

// maxResponse is the maximum size of a response, or of one line of a stream,
// in bytes.
const maxResponse = 256 << 20

// Config configures a Client.
type Config struct {
	// URL is https://HOST[:PORT]; https:// is optional.
	URL string

	// Brains are the addresses of the cluster's other brains, in the same form as URL. The client fails over within a
	// few seconds if the current brain stops answering or has no leader.
	Brains []string

	// OnBrains, if set, makes the client learn the brains from responses. The function is called, never concurrently,
	// whenever the result of Addresses changes, and must not send requests. If nil, the client only uses URL and
	// Brains.
	OnBrains func(urls []string)

	// WatchStreams makes the client switch brains even while only streams are open, at the cost of a request each
	// second. Cells rely on gossip instead.
	WatchStreams bool

	Token string

	// CA contains the PEM certificates used to verify the brain's certificate. Clients that don't have the CA
	// certificate can set CAHash instead, to the SHA-256 of the DER form in hex. With either, the brain can be reached
	// under any address. With neither, the brain needs a certificate for the URL's host that the system trusts.
	CA string

	CAHash string

	// OrSystem makes a client with CAHash also accept a certificate that the system trusts, as a proxy in front of the brain
	// has. OnCA, if set, is then called with the PEM of the brain's CA whenever that has verified a connection.
	OrSystem bool
	OnCA     func(pem string)

	// Certificate returns the client certificate for each new connection, and must not return nil. A nil function means
	// no certificate.
	Certificate func() *tls.Certificate

	Fence *Fence // optional, for a cell's client; must not be shared between clients

	// Transport replaces the connection to the brain, for a client in the same process. Nil: TLS,
	// with the settings above.
	Transport http.RoundTripper

	Timeout           time.Duration // for requests, and for the start of streams; 0: 30 s
	StreamIdleTimeout time.Duration // a stream without heartbeats for this long has failed; 0: 45 s

	Net netstack.Network // the zero value is the kernel's
}

// Client is a client of the brain's API. All methods can be called concurrently.
//
// Errors match the errors in package app, including errors reported by the brain. ErrUnavailable means that the brain
// didn't respond or the response was cut off, so the request may or may not have taken effect. Streams don't reconnect
// automatically.
//
// The client uses HTTP/1.1 instead of HTTP/2, so that each stream has a separate connection and a slow or broken stream
// doesn't affect others.
type Client struct {
	net               netstack.Network
	link              atomic.Pointer[link]
	token             string
	knowsCA           bool // by its certificate or its hash
	fence             *Fence
	http              *http.Client
	timeout           time.Duration
	streamIdleTimeout time.Duration

	home         string                   // Config.URL, which may be a name or a floating address that the brains don't list
	brains       atomic.Pointer[[]string] // see Addresses; never nil
	watchStreams bool
	onBrains     func([]string)
	learning     sync.Mutex // guards told, and is held during onBrains
	told         []string

	opening ratelimit.Slots[string] // for streams, because the brain closes connections if hundreds arrive at once

	reported atomic.Value // wire.CellReport.Checksum of the last report

	protocol atomic.Int64 // the brain's app.PeerProtocol; 0: not known yet
}

// New returns a client, without connecting yet.
func New(cfg Config) (*Client, error) {
	base, err := baseURL(cfg.URL)
	if err != nil {
		return nil, err
	}

	trust, err := tlsConfig(cfg)
	if err != nil {
		return nil, err
	}

	c := &Client{net: cfg.Net, token: cfg.Token, fence: cfg.Fence, timeout: cfg.Timeout, streamIdleTimeout: cfg.StreamIdleTimeout}
	c.link.Store(newLink(base))
	c.home = base
	c.knowsCA = cfg.CA != "" || cfg.CAHash != ""
	c.onBrains = cfg.OnBrains
	c.watchStreams = cfg.WatchStreams
	c.brains.Store(&cfg.Brains)
	c.opening.PerKey = 32
	if c.timeout == 0 {
		c.timeout = 30 * time.Second
	}
	if c.streamIdleTimeout == 0 {
		c.streamIdleTimeout = 45 * time.Second
	}
	if cfg.Transport != nil {
		c.http = &http.Client{Transport: cfg.Transport}
		return c, nil
	}

	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	c.http = &http.Client{
		Transport: failover{c, &http.Transport{
			Proxy:               http.ProxyFromEnvironment,
			DialContext:         c.dial,
			TLSClientConfig:     trust,
			TLSHandshakeTimeout: 10 * time.Second,
			Protocols:           protocols,
			MaxIdleConnsPerHost: 4,
			IdleConnTimeout:     wire.MaxReportInterval + 5*time.Second, // no longer, because each costs the brain 40 KB
			DisableCompression:  true,
		}},
		CheckRedirect: refuseRedirect,
	}
	return c, nil
}

// refuseRedirect keeps the token from being sent to another host. The brain never redirects.
func refuseRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

func baseURL(text string) (string, error) {
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	switch {
	case err != nil, u.Host == "", u.Hostname() == "":
		return "", app.Invalid("invalid address of the brain: use https://HOST:PORT")
	case u.Scheme != "https":
		return "", app.Invalid("the brain's address %q must start with https://, because anything else would expose the token", u.Redacted())
	case u.User != nil, u.RawQuery != "", u.Fragment != "", strings.Trim(u.Path, "/") != "":
		return "", app.Invalid("the brain's address must be only https://HOST:PORT")
	}
	return "https://" + u.Host, nil
}

// call sends a request to an endpoint, and returns its response.
func (c *Client) call[In, Out any](ctx context.Context, e api.Endpoint[In, Out], in In) (out Out, err error) {
	err = c.exchangeInTime(ctx, e.Target, in, &out)
	return out, err
}

// send is call for a response that is empty or doesn't matter.
func (c *Client) send[In, Out any](ctx context.Context, e api.Endpoint[In, Out], in In) error {
	return c.exchangeInTime(ctx, e.Target, in, nil)
}

// callSlow is call without the client's timeout.
func (c *Client) callSlow[In, Out any](ctx context.Context, e api.Endpoint[In, Out], in In) (out Out, err error) {
	err = c.exchange(ctx, e.Target, in, &out)
	return out, err
}

// exchangeInTime is exchange with the client's timeout.
func (c *Client) exchangeInTime(ctx context.Context, to api.Target, in, out any) error {
	ctx, cancel := context.WithTimeoutCause(ctx, c.timeout, c.timeoutError())
	defer cancel()
	return c.exchange(ctx, to, in, out)
}

// exchange sends a request as do does, and decodes the response into out, unless that is nil.
func (c *Client) exchange(ctx context.Context, to api.Target, in, out any) error {
	resp, err := c.do(ctx, to, in)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	b, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return c.networkError(ctx, err)
	}
	if out == nil || resp.StatusCode == http.StatusNoContent {
		return nil
	}
	if err := json.Unmarshal(b, out); err != nil {
		return fmt.Errorf("decode the response from %s: %w", c.URL(), err)
	}
	return nil
}

// do sends a request and returns the response if its status is 2xx. in is the endpoint's input, or an io.Reader if that isn't JSON.
func (c *Client) do(ctx context.Context, to api.Target, in any) (*http.Response, error) {
	if err := c.checkBeforeRequest(ctx, to); err != nil {
		return nil, err
	}

	body, _ := in.(io.Reader)
	if to.Consumes == api.JSON {
		encoded, err := json.Marshal(in)
		if err != nil {
			return nil, fmt.Errorf("encode request: %w", err)
		}
		body = bytes.NewReader(encoded)
	}

	req, err := http.NewRequestWithContext(ctx, to.Method, c.URL()+to.URI(), body)
	if err != nil {
		return nil, fmt.Errorf("create request: %w", err)
	}
	api.SetProtocol(req.Header)
	if to.Consumes != "" {
		req.Header.Set("Content-Type", to.Consumes)
	}
	if to.Consumes == api.JSON && req.ContentLength > maxJSONRecord {
		req.Body = smallRecords{req.Body}
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	if key := app.ReleaseKeyFromContext(ctx); key != "" {
		req.Header.Set(api.ReleaseHeader, key)
	}

	if to.Method != http.MethodGet && to.Produces == api.JSONLines {
		req.Header.Set(api.DetachHeader, "true")
	}
	if id, isChosen := ctx.Value(operationKey{}).(string); isChosen {
		req.Header.Set(api.OperationHeader, id)
	}

	setPullCredentials(ctx, req)
	resp, err := c.fence.send(c.http, req)
	if err != nil {
		return nil, c.networkError(ctx, err)
	}

	var refusal error
	if resp.StatusCode/100 != 2 {
		refusal = c.responseError(resp)
	}
	if err := c.checkAfterResponse(ctx, to, resp.Header, refusal); err != nil {
		resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

// maxJSONRecord limits the TLS records of JSON requests, in bytes. For as long as a connection is open,
// the brain keeps a buffer of twice its largest record, and each cell has a connection for its reports.
const maxJSONRecord = 3 << 10

// smallRecords is a request body of which each read becomes a record.
type smallRecords struct{ io.ReadCloser }

func (r smallRecords) Read(p []byte) (int, error) {
	return r.ReadCloser.Read(p[:min(len(p), maxJSONRecord)])
}

// responseError returns the error described by an unsuccessful response.
func (c *Client) responseError(resp *http.Response) error {
	b, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	var body api.ErrorBody
	if err == nil && json.Unmarshal(b, &body) == nil && body.Error.Code != "" {
		return body.Error.Err()
	}
	return api.Errorf(app.ErrUnavailable, "unexpected response %[2]q from %[1]s: check that this is the address of the brain's API",
		c.URL(), resp.Status)
}

// networkError turns an error of the HTTP client into a message for users.
func (c *Client) networkError(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause // our timeouts and the caller's causes are more specific
	}

	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err // the message includes the URL already
	}

	var alert *net.OpError
	var clock *clockError
	var explained *api.Error
	switch {
	case errors.As(err, &explained):
		return explained
	case errors.As(err, &clock):
		return &api.Error{Message: fmt.Sprintf("can't connect to the brain at %s: %v", c.URL(), clock), Kinds: []error{api.ErrClock}}
	// crypto/tls has no type for this error
	case errors.As(err, &alert) && alert.Op == "remote error" && strings.Contains(alert.Error(), "certificate"):
		return &api.Error{
			Message: fmt.Sprintf("the brain at %s rejected the client certificate (%v)", c.URL(), alert.Err),
			Kinds:   []error{app.ErrUnauthorized, err},
		}
	case isUntrusted(err) && !c.knowsCA:
		return &api.Error{
			Message: fmt.Sprintf("this machine doesn't trust the certificate of %s (%s)", c.URL(), rootCause(err)),
			Kinds:   []error{api.ErrUntrusted, err},
		}
	case isUntrusted(err):
		return &api.Error{
			Message: fmt.Sprintf("the brain at %s has an unexpected certificate: either it was reinstalled, the address is another "+
				"cluster's, or someone is intercepting the connection", c.URL()),
			Kinds: []error{api.ErrUntrusted, err},
		}
	}
	return &api.Error{Message: c.whyUnreachable(err), Kinds: []error{app.ErrUnavailable, err}}
}

// whyUnreachable says what a failed connection means for the user, and what to check.
func (c *Client) whyUnreachable(err error) string {
	_, isName := errors.AsType[*net.DNSError](err)
	_, isNotTLS := errors.AsType[tls.RecordHeaderError](err)
	isNetwork := errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.ETIMEDOUT)
	cause := rootCause(err)

	switch {
	case len(c.Addresses()) > 1:
		return fmt.Sprintf("can't reach the brains at %s: check that they are running (%s)", strings.Join(c.Addresses(), ", "), cause)
	case isName:
		return fmt.Sprintf("can't resolve the address of the brain at %s: check its name, and your network (%s)", c.URL(), cause)
	case isNotTLS, errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Sprintf("can't reach the brain at %s: something else answers at that port, so check the address", c.URL())
	case isNetwork:
		return fmt.Sprintf("can't reach the brain at %s: check your network, that its machine is up, and that --bind "+
			"lets other machines in (%s)", c.URL(), cause)
	}
	return fmt.Sprintf("can't reach the brain at %s: check that it is running (%s)", c.URL(), cause)
}

// rootCause returns the text of err without the operations and addresses that Go's packages put before it.
func rootCause(err error) string {
	if name, ok := errors.AsType[*net.DNSError](err); ok {
		return name.Err
	}
	if unverified, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return strings.TrimPrefix(unverified.Err.Error(), "x509: ")
	}

	op, isOfSocket := errors.AsType[*net.OpError](err)
	if !isOfSocket || op.Op == "proxyconnect" { // the user may not know that there is a proxy
		return err.Error()
	}
	return cmp.Or(errors.Unwrap(op.Err), op.Err).Error()
}

// timeoutError is the cause of requests that exceed the timeout.
func (c *Client) timeoutError() error {
	return api.Errorf(app.ErrUnavailable, "the brain at %s did not respond within %s: it may be overloaded or unreachable", c.URL(), c.timeout)
}

// setPullCredentials sets PullCredentialsHeader to the credentials in ctx,
// if there are any.
func setPullCredentials(ctx context.Context, r *http.Request) {
	if l := app.PullCredentialsFromContext(ctx); l.Username != "" {
		as := http.Request{Header: http.Header{}}
		as.SetBasicAuth(l.Username, l.Password)
		r.Header.Set(api.PullCredentialsHeader, as.Header.Get("Authorization"))
	}
}

// Token returns the token that c authenticates with.
func (c *Client) Token() string { return c.token }
