package e2e

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/internal/proxybody"
)

// ltcHeldAt runs ltc, holds back its first request that begins with "METHOD /path" while the app is stopped, and calls
// meanwhile. It returns what ltc has printed, and its error. The brain seems to refuse the plan, so ltc carries it out itself.
func (h *host) ltcHeldAt(request, name string, meanwhile func(), args ...string) (string, error) {
	h.t.Helper()
	brain := proxyTo("https", h.addr+":7443")
	brain.Transport = &http.Transport{DisableKeepAlives: true, DialContext: h.dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	arrived := make(chan chan struct{})
	proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == api.ExecuteRelease.Pattern {
			w.WriteHeader(http.StatusMethodNotAllowed)
			_ = json.NewEncoder(w).Encode(api.NewErrorBody(api.ErrMethodNotAllowed)) // ltc fails without it
			return
		}
		if strings.HasPrefix(r.Method+" "+r.URL.Path, request) {
			released := make(chan struct{})
			arrived <- released
			<-released
		}
		brain.ServeHTTP(w, r)
	}))
	proxy.Listener.Close()
	ln, err := h.in.Listen("127.0.0.1:0")
	if err != nil {
		h.t.Fatal(err)
	}
	proxy.Listener = ln
	proxy.TLS = &tls.Config{Certificates: []tls.Certificate{selfSignedForAPI(h.t)}}
	proxy.StartTLS()
	defer proxy.Config.Close() // unlike proxy.Close, this doesn't wait for a request that is held

	ca := h.write("proxy.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw})))
	var out strings.Builder
	cmd := h.command(h.binary, args...)
	cmd.Env = append(cmd.Env, "LATTICE_TARGET="+proxy.URL, "LATTICE_TOKEN="+h.token(), "LATTICE_CA="+ca)
	cmd.Stdout = &out
	cmd.Stderr = &out
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	defer cmd.Process.Kill()
	defer time.AfterFunc(3*time.Minute, func() { cmd.Process.Kill() }).Stop()

	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for called := false; ; {
		select {
		case err := <-ended:
			return out.String(), err
		case released := <-arrived:
			if !called && h.status(name).App.Stopped {
				called = true
				meanwhile()
			}
			close(released)
		}
	}
}

// proxyTo returns a reverse proxy for the server at address. It keeps the Host header.
func proxyTo(scheme, address string) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		p.Out.URL.Scheme = scheme
		p.Out.URL.Host = address
		p.SetXForwarded()
		proxybody.Limit(p.Out)
	}}
}

// selfSignedForAPI returns a certificate with the name that ltc expects of a brain.
func selfSignedForAPI(t *testing.T) tls.Certificate {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}

	about := &x509.Certificate{
		DNSNames: []string{api.ServerName}, IsCA: true, BasicConstraintsValid: true, NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, about, about, public, key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}
