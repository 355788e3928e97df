package egress_test

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"lattice/internal/egress"
)

var errOffLimits = errors.New("off limits")

// only returns a dialer that may connect to the ports of these servers.
func only(servers ...*httptest.Server) egress.Dialer {
	return egress.Dialer{Check: func(protocol string, to netip.AddrPort) error {
		for _, s := range servers {
			if protocol == "tcp" && to.String() == s.Listener.Addr().String() {
				return nil
			}
		}
		return errOffLimits
	}}
}

// untouched returns a server that fails the test if anybody connects to it.
func untouched(t *testing.T) *httptest.Server {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ConnState = func(net.Conn, http.ConnState) { t.Error("there is a connection to a server that is off limits") }
	s.Start()
	t.Cleanup(s.Close)
	return s
}

func port(s *httptest.Server) string { return s.URL[strings.LastIndexByte(s.URL, ':'):] }

func TestResolvedAddressIsChecked(t *testing.T) {
	inner := untouched(t)
	for _, network := range []string{"tcp", "udp"} {
		for _, host := range []string{"127.0.0.1", "localhost", "[::ffff:127.0.0.1]", "0.0.0.0"} {
			if _, err := only().DialContext(t.Context(), network, host+port(inner)); err != errOffLimits {
				t.Errorf("%s to %q: got %v", network, host, err)
			}
		}
	}
}

func TestRedirectIsChecked(t *testing.T) {
	outer := httptest.NewServer(http.RedirectHandler(untouched(t).URL, http.StatusFound))
	defer outer.Close()
	client := http.Client{Transport: only(outer).Transport(nil)}
	if _, err := client.Get(outer.URL); !errors.Is(err, errOffLimits) {
		t.Errorf("got %v", err)
	}
}

// The proxy is told the address that was checked, and the server the name.
func TestProxy(t *testing.T) {
	var asked atomic.Value
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Store(r.RequestURI)
		if r.Method != http.MethodConnect {
			return
		}

		to, err := net.Dial("tcp", r.RequestURI)
		if err != nil {
			t.Error(err)
			return
		}
		defer to.Close()

		from, _, _ := http.NewResponseController(w).Hijack()
		defer from.Close()

		io.WriteString(from, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(to, from)
		io.Copy(from, to)
	}))
	defer proxy.Close()

	secure := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.TLS.ServerName != "localhost" || !strings.HasPrefix(r.Host, "localhost:") {
			t.Errorf("the server is called %q and %q", r.TLS.ServerName, r.Host)
		}
	}))
	defer secure.Close()

	plain, inner := untouched(t), untouched(t)
	client := http.Client{Transport: only(secure, plain).Transport(func(t *http.Transport) {
		t.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: proxy.Listener.Addr().String()})
		t.TLSClientConfig = &tls.Config{InsecureSkipVerify: true}
	})}

	for address, want := range map[string]string{
		"https://localhost" + port(secure) + "/a":       "127.0.0.1" + port(secure),
		"http://localhost" + port(plain) + "/a%2Fb?c=d": "http://127.0.0.1" + port(plain) + "/a%2Fb?c=d",
		"http://localhost" + port(inner):                "",
		"https://localhost" + port(inner):               "",
	} {
		asked.Store("")
		resp, err := client.Get(address)
		if err == nil {
			resp.Body.Close()
		}
		if asked.Load() != want || (want != "" && err != nil) || (want == "" && !errors.Is(err, errOffLimits)) {
			t.Errorf("%s: the proxy was asked for %q, want %q; error %v", address, asked.Load(), want, err)
		}
	}
}
