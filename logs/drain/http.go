package drain

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/egress"
	"lattice/internal/retryafter"
)

const (
	requestTimeout = 30 * time.Second
	maxResponse    = 64 << 10 // bytes that are read of a response
)

// An httpFormat says how a receiver gets lines by HTTP.
type httpFormat struct {
	contentType string
	compressed  bool // by gzip
	encode      func([]app.LogLine) ([]byte, error)

	// refused returns how many of the lines a receiver has refused, which took the rest, and why. Nil:
	// all of them if the status says so.
	refused func(status int, response []byte) (lines int, reason string)

	refusals []int // further statuses that mean that the lines will never be taken
}

// An httpReceiver sends lines by POST.
type httpReceiver struct {
	httpFormat
	url    string
	header http.Header
	http   *http.Client
}

func newHTTPReceiver(r app.LogReceiver, secure *tls.Config, dialer egress.Dialer) *httpReceiver {
	h := &httpReceiver{url: r.URL, header: http.Header{"User-Agent": {"lattice"}}}
	switch r.Format {
	case app.LogOTLP:
		h.httpFormat = otlpFormat
	case app.LogLoki:
		h.httpFormat = lokiFormat
	default:
		h.httpFormat = jsonFormat
	}

	h.header.Set("Content-Type", h.contentType)
	if h.compressed {
		h.header.Set("Content-Encoding", "gzip")
	}

	for name, value := range r.Headers {
		h.header.Set(name, value)
	}

	h.http = &http.Client{
		Timeout:   requestTimeout,
		Transport: dialer.Transport(func(t *http.Transport) { t.TLSClientConfig, t.ForceAttemptHTTP2 = secure, true }),
		// Don't follow redirects, which could point to internal services.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return h
}

// close implements receiver.
func (h *httpReceiver) close() { h.http.CloseIdleConnections() }

// send implements receiver.
func (h *httpReceiver) send(ctx context.Context, lines []app.LogLine) error {
	body, err := h.encode(lines)
	if err != nil {
		return refusedError{len(lines), err.Error()}
	}

	if h.compressed {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		if _, err := z.Write(body); err != nil {
			return err
		}
		if err := z.Close(); err != nil {
			return err
		}
		body = b.Bytes()
	}

	resp, text, err := h.post(ctx, body)
	if err != nil {
		return err
	}
	if resp.StatusCode == http.StatusRequestEntityTooLarge && len(lines) > 1 {
		return h.sendHalves(ctx, lines)
	}

	if h.refused != nil {
		if n, reason := h.refused(resp.StatusCode, text); n > 0 {
			return refusedError{min(n, len(lines)), h.quote(reason)}
		}
	}
	if resp.StatusCode/100 == 2 {
		return nil
	}

	reason := fmt.Sprintf("the receiver responded with %q", resp.Status)
	if said := h.quote(string(text)); said != "" {
		reason += ": " + said
	}

	switch resp.StatusCode {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return refusedError{len(lines), reason}
	}

	if slices.Contains(h.refusals, resp.StatusCode) {
		return refusedError{len(lines), reason}
	}

	pause, _ := retryafter.Parse(resp.Header.Get("Retry-After"), time.Now())
	return busyError{errors.New(reason), pause}
}

// sendHalves sends lines that are too many for one request.
func (h *httpReceiver) sendHalves(ctx context.Context, lines []app.LogLine) error {
	var all refusedError
	half := len(lines) / 2
	for _, part := range [][]app.LogLine{lines[:half], lines[half:]} {
		err := h.send(ctx, part)
		if r, ok := errors.AsType[refusedError](err); ok {
			all = refusedError{all.lines + r.lines, r.reason}
		} else if err != nil {
			return err
		}
	}
	if all.lines > 0 {
		return all
	}
	return nil
}

// quote returns the beginning of a response in one line, without the secrets of the request that the response may
// repeat.
func (h *httpReceiver) quote(response string) string {
	secrets := []string{h.url}
	if u, err := url.Parse(h.url); err == nil {
		password, _ := u.User.Password()
		secrets = append(secrets, u.RequestURI(), u.Path, u.RawQuery, password)
		secrets = append(secrets, strings.Split(u.Path, "/")...)
		for _, values := range u.Query() {
			secrets = append(secrets, values...)
		}
	}

	for _, values := range h.header {
		for _, v := range values {
			secrets = append(append(secrets, v), strings.Fields(v)...) // as in "Bearer TOKEN"
		}
	}

	for _, s := range secrets {
		if len(s) >= 8 {
			response = strings.ReplaceAll(response, s, app.HiddenValue)
		}
	}

	text := strings.Join(strings.Fields(response), " ")
	return strings.ToValidUTF8(text[:min(len(text), 200)], "")
}

// post makes a request, and returns the beginning of the response's body. Errors don't contain the URL, which can
// include a secret.
func (h *httpReceiver) post(ctx context.Context, body []byte) (*http.Response, []byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, h.url, bytes.NewReader(body))
	if err != nil {
		return nil, nil, errors.New("invalid URL")
	}

	req.Header = h.header.Clone() // the client adds a password of the URL
	resp, err := h.http.Do(req)
	if about, ok := errors.AsType[*url.Error](err); ok {
		err = about.Err
	}

	timeout, ok := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, io.EOF):
		return nil, nil, errors.New("the receiver has closed the connection without a response")
	case ok && timeout.Timeout():
		return nil, nil, fmt.Errorf("no response within %v", requestTimeout)
	case err != nil:
		return nil, nil, err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponse)) // the status is enough
	return resp, text, nil
}
