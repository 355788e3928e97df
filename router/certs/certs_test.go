package certs_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"lattice/app"
	"lattice/auth"
	"lattice/internal/table"
	"lattice/router"
	"lattice/router/certs"
	"lattice/router/http1"
	"lattice/router/httpproxy"
	"lattice/test/acmetest"
	"lattice/test/tier"
)

// writeCertificate creates a certificate for a name under lab.
func writeCertificate(t *testing.T, name, cert, key string) *x509.Certificate {
	t.Helper()
	ca, err := auth.OpenAppsCA(&table.Memory{}, "lab")
	if err != nil {
		t.Fatal(err)
	}

	pair, err := ca.Certificate(name)
	if err != nil {
		t.Fatal(err)
	}

	der, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}

	writeFile(t, key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	writeFile(t, cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}))
	return pair.Leaf
}

func writeFile(t *testing.T, path string, b []byte) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, b, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// runUntilEnd runs c until the test ends.
func runUntilEnd(t *testing.T, run func(context.Context) error) {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func noCA(string) (*tls.Certificate, error) { return nil, errors.New("there is no own CA") }

func TestCertificatesAreMatchedByNameAndReloaded(t *testing.T) {
	dir := t.TempDir()
	web := writeCertificate(t, "a.web.lab", filepath.Join(dir, "web.crt"), filepath.Join(dir, "web.key"))
	shop := writeCertificate(t, "a.shop.lab", filepath.Join(dir, "shop", "fullchain.pem"), filepath.Join(dir, "shop", "privkey.pem"))
	writeFile(t, filepath.Join(dir, "README"), nil)
	own := &tls.Certificate{}
	c := certs.New(certs.Config{Folder: dir, LocalCA: func(string) (*tls.Certificate, error) { return own, nil }})
	runUntilEnd(t, c.Run)

	ask := func(name string) *x509.Certificate {
		cert, err := c.TLSConfig().GetCertificate(&tls.ClientHelloInfo{ServerName: name})
		if err != nil {
			t.Fatal(err)
		}
		return cert.Leaf
	}
	if !ask("b.WEB.lab.").Equal(web) || !ask("web.lab").Equal(web) || !ask("x.shop.lab").Equal(shop) {
		t.Error("got the wrong certificate for a name")
	}
	if ask("a.b.web.lab") != nil || ask("other.lab") != nil || ask("") != nil {
		t.Error("got a certificate from a file that isn't valid for the name")
	}

	writeFile(t, filepath.Join(dir, "web.crt"), []byte("half"))
	next := writeCertificate(t, "a.web.lab", filepath.Join(dir, "web.crt"), filepath.Join(dir, "web.key"))
	added := writeCertificate(t, "a.new.lab", filepath.Join(dir, "new.crt"), filepath.Join(dir, "new.key"))
	deadline := time.Now().Add(time.Minute)
	for (!ask("b.web.lab").Equal(next) || ask("b.new.lab") == nil || !ask("b.new.lab").Equal(added)) && time.Now().Before(deadline) {
		time.Sleep(50 * time.Millisecond)
	}

	if !ask("b.web.lab").Equal(next) || !ask("x.shop.lab").Equal(shop) {
		t.Error("the changed file was not reloaded")
	}
}

// TestBadFilesDontAffectOthers checks that a certificate that can't be used is left out and
// reported, at the start and later, and that the others are still renewed.
func TestBadFilesDontAffectOthers(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	web := writeCertificate(t, "a.web.lab", path("web.crt"), path("web.key"))
	writeCertificate(t, "a.shop.lab", path("shop.crt"), path("other.key"))
	writeCertificate(t, "a.mail.lab", path("mail.crt"), path("mail.key"))
	writeCertificate(t, "a.mail.lab", path("new.crt"), path("mail.key")) // doesn't fit any more
	c := certs.New(certs.Config{Folder: dir, LocalCA: noCA})

	uses := func(name string) *x509.Certificate {
		cert, err := c.TLSConfig().GetCertificate(&tls.ClientHelloInfo{ServerName: name})
		if err != nil {
			return nil
		}
		return cert.Leaf
	}

	all := strings.Join(c.Problems(), "\n")
	for _, want := range []string{
		path("shop.key") + " can't be used: open", path("mail.key") + " can't be used: tls: private key does not match",
	} {
		if !strings.Contains(all, want) {
			t.Errorf("got the problems %s, want one with %q", all, want)
		}
	}

	if !web.Equal(uses("a.web.lab")) || uses("a.shop.lab") != nil {
		t.Error("a good certificate isn't used because others are bad")
	}

	runUntilEnd(t, c.Run)
	writeFile(t, path("web.key"), []byte("half"))
	mail := writeCertificate(t, "a.mail.lab", path("mail.crt"), path("mail.key"))
	for deadline := time.Now().Add(time.Minute); !mail.Equal(uses("a.mail.lab")); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("a renewed certificate isn't used because another one is bad")
		}
	}

	if !web.Equal(uses("a.web.lab")) {
		t.Error("the certificate whose key has become bad is no longer used")
	}
	if c = certs.New(certs.Config{Folder: path("none"), LocalCA: noCA}); len(c.Problems()) != 1 {
		t.Errorf("a missing directory is reported as %q", c.Problems())
	}
}

// startDNS starts a DNS server that resolves all names to this host.
func startDNS(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0") // pebble asks by TCP
	if err != nil {
		t.Fatal(err)
	}

	srv := &dns.Server{Listener: ln, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		reply := new(dns.Msg).SetReply(q)
		if q.Question[0].Qtype == dns.TypeA {
			reply.Answer = []dns.RR{&dns.A{
				Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 1}, A: net.IPv4(127, 0, 0, 1),
			}}
		}
		_ = w.WriteMsg(reply)
	})}

	go srv.ActivateAndServe()
	t.Cleanup(func() { srv.Shutdown() })
	return ln.Addr().String()
}

// pebble starts Let's Encrypt's test CA. It returns the URL of its directory, the
// CA pool to verify that URL, and the one to verify issued certificates.
func pebble(t *testing.T, httpPort, tlsPort int) (url string, trust, roots *x509.CertPool) {
	t.Helper()
	ca := acmetest.StartCA(t, startDNS(t), httpPort, tlsPort)
	return ca.URL, ca.Trust, ca.Roots
}

// startRouter starts a router with HTTP and HTTPS that gets its certificates from ACME.
func startRouter(
	t *testing.T, dir string, plain, secure net.Listener, url string, trust *x509.CertPool, x certs.ExchangeFunc,
) *certs.Certs {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { io.WriteString(w, req.Host) }))
	t.Cleanup(s.Close)

	_, port, _ := net.SplitHostPort(s.Listener.Addr().String())
	container, err := net.LookupPort("tcp", port)
	if err != nil {
		t.Fatal(err)
	}

	var r *router.Router
	c := certs.New(certs.Config{LocalCA: noCA, ACME: &certs.ACME{
		Exchange: x,
		URL:      url, Email: "lab@example.com", Roots: trust, Dir: dir, HasRoute: func(host string) bool { return r.HasHost(host) },
		HTTPPort: plain.Addr().(*net.TCPAddr).Port, HTTPSPort: secure.Addr().(*net.TCPAddr).Port,
	}})

	r = router.New(router.Options{ACMEChallenge: c.Challenge})
	table := router.NewTableBuilder("lab", router.Ports{}, nil)
	table.Set(&app.Status{
		App: app.App{Name: "shop", Routing: app.Routing{
			Routes: []app.Route{{Host: "shop.example.com"}, {Host: "www.example.com"}, {Host: "*.wild.example.com"}},
		}},
		Instances: []app.Instance{{
			App: "shop", State: app.Running, Host: "127.0.0.1", Ports: []app.PortMapping{{Container: 80, Host: container}},
		}},
	})

	r.Swap(table.Table())
	runUntilEnd(t, c.Run)
	runUntilEnd(t, func(ctx context.Context) error { return http1.Serve(ctx, plain, httpproxy.New(r), time.Minute) })
	runUntilEnd(t, func(ctx context.Context) error {
		return http1.ServeTLS(ctx, secure, c.TLSConfig(), httpproxy.New(r), time.Minute)
	})
	return c
}

func listener(t *testing.T) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

func TestACME(t *testing.T) {
	tier.Integration(t)
	for _, challenge := range []string{"http-01", "tls-alpn-01"} {
		t.Run(challenge, func(t *testing.T) {
			plain, secure := listener(t), listener(t)
			httpPort := plain.Addr().(*net.TCPAddr).Port
			tlsPort := secure.Addr().(*net.TCPAddr).Port
			nobody := listener(t)
			nobody.Close()

			switch challenge { // make the other challenge fail
			case "http-01":
				tlsPort = nobody.Addr().(*net.TCPAddr).Port
			default:
				httpPort = nobody.Addr().(*net.TCPAddr).Port
			}

			url, trust, roots := pebble(t, httpPort, tlsPort)
			dir := t.TempDir()
			startRouter(t, dir, plain, secure, url, trust, noLeader)

			client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{
				DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
					return new(net.Dialer).DialContext(ctx, network, secure.Addr().String())
				},
				TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true, ForceAttemptHTTP2: true,
			}}

			deadline := time.Now().Add(2 * time.Minute)
			for {
				res, err := client.Get("https://shop.example.com/")
				if err == nil {
					body, _ := io.ReadAll(res.Body)
					res.Body.Close()
					if string(body) != "shop.example.com" || res.ProtoMajor != 2 {
						t.Errorf("got %s by %s", body, res.Proto)
					}
					break
				}

				if time.Now().After(deadline) {
					t.Fatal(err)
				}
				time.Sleep(200 * time.Millisecond) // the certificate takes longer than a handshake may
			}

			for _, host := range []string{"other.example.com", "any.wild.example.com"} {
				if _, err := client.Get("https://" + host + "/"); err == nil || strings.Contains(err.Error(), "Timeout") {
					t.Errorf("%s has no exact route: got %v, want a refused handshake", host, err)
				}
			}

			if found, err := filepath.Glob(filepath.Join(dir, "certificates", "*", "*", "*.crt")); err != nil || len(found) != 1 {
				t.Errorf("stored certificates: %v, %v; want one", found, err)
			}
		})
	}
}

func TestACMEFailureIsReported(t *testing.T) {
	tier.Integration(t)
	plain := listener(t)
	secure := listener(t)
	nobody := listener(t)
	nobody.Close()
	closed := nobody.Addr().(*net.TCPAddr).Port
	url, trust, _ := pebble(t, closed, closed)
	c := startRouter(t, t.TempDir(), plain, secure, url, trust, noLeader)
	if conn, err := tls.Dial("tcp", secure.Addr().String(), &tls.Config{ServerName: "shop.example.com"}); err == nil {
		conn.Close()
		t.Fatal("the handshake succeeded without a certificate")
	}

	for deadline := time.Now().Add(2 * time.Minute); len(c.Failures()) == 0; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the CA can't reach the router, but no failure is reported")
		}
	}

	if got := c.Failures(); len(got) != 1 || got[0].Host != "shop.example.com" || !strings.Contains(got[0].Error, "acme:error") {
		t.Errorf("got %+v, want the CA's error for shop.example.com", got)
	}
}
