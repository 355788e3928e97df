package proxybody_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/http/httputil"
	"strings"
	"testing"

	"lattice/internal/proxybody"
)

// A lateBody delays the reads that follow its content until resume is closed, as a busy machine may.
type lateBody struct {
	io.ReadCloser
	left   int64
	resume <-chan struct{}
}

func (b *lateBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		<-b.resume
	}
	n, err := b.ReadCloser.Read(p)
	b.left -= int64(n)
	return n, err
}

func TestResponseBeginsBeforeTheLastRead(t *testing.T) {
	t.Parallel()
	responded := make(chan struct{})
	sent := make(chan struct{})

	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.(http.Flusher).Flush()
		<-sent
		w.Write(body)
	}))
	defer backend.Close()

	trace := &httptrace.ClientTrace{WroteRequest: func(info httptrace.WroteRequestInfo) {
		if info.Err != nil {
			t.Errorf("sending the request: %v", info.Err)
		}
		close(sent)
	}}
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		p.Out = p.Out.WithContext(httptrace.WithClientTrace(p.Out.Context(), trace))
		p.Out.URL.Scheme = "http"
		p.Out.URL.Host = backend.Listener.Addr().String()
		proxybody.Limit(p.Out)
		p.Out.Body = &lateBody{p.Out.Body, p.Out.ContentLength, responded}
	}})
	defer proxy.Close()

	resp, err := http.Post(proxy.URL, "text/plain", strings.NewReader("rows"))
	close(responded)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	if got, err := io.ReadAll(resp.Body); err != nil || string(got) != "rows" {
		t.Errorf("got %q, %v, want the whole response", got, err)
	}
}

func TestOtherBodiesAreUnchanged(t *testing.T) {
	t.Parallel()
	for length, body := range map[int64]io.ReadCloser{0: nil, -1: io.NopCloser(strings.NewReader("rows"))} {
		out := &http.Request{ContentLength: length, Body: body}
		proxybody.Limit(out)
		if out.Body != body {
			t.Errorf("the body of length %d was replaced", length)
		}
	}
}
