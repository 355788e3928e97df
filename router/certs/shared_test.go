package certs_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/router/certs"
	"lattice/store/storetest"
	"lattice/test/tier"
)

func noLeader(context.Context, wire.ACMERequest) (wire.ACMEResponse, error) {
	return wire.ACMEResponse{}, app.ErrNoLeader
}

// A leader has an Exchange that can be turned off.
type leader struct {
	*certs.Exchange
	off atomic.Bool
}

func newLeader(t *testing.T) *leader {
	x, err := certs.OpenExchange(storetest.Open(t))
	if err != nil {
		t.Fatal(err)
	}
	return &leader{Exchange: x}
}

func (l *leader) of(router string) certs.ExchangeFunc {
	return func(ctx context.Context, r wire.ACMERequest) (wire.ACMEResponse, error) {
		if l.off.Load() {
			return noLeader(ctx, r)
		}
		return l.Do(ctx, router, r)
	}
}

func portOf(ln net.Listener) int { return ln.Addr().(*net.TCPAddr).Port }

// certificateAt returns the trusted certificate that a router has for shop.example.com.
func certificateAt(t *testing.T, ln net.Listener, roots *x509.CertPool) *x509.Certificate {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		conn, err := tls.Dial("tcp", ln.Addr().String(), &tls.Config{ServerName: "shop.example.com", RootCAs: roots})
		if err == nil {
			defer conn.Close()
			return conn.ConnectionState().PeerCertificates[0]
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

func waitForCopy(t *testing.T, dir string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if found, _ := filepath.Glob(filepath.Join(dir, "certificates", "*", "*", "shop.example.com.*")); len(found) == 3 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("the router has no copy of the certificate")
		}
	}
}

// The CA only reaches the router that nobody has visited. That one later serves the certificate without a leader.
func TestRoutersShareACertificate(t *testing.T) {
	tier.Integration(t)
	for _, challenge := range []string{"http-01", "tls-alpn-01"} {
		t.Run(challenge, func(t *testing.T) {
			plain := listener(t)
			secure := listener(t)
			visited := listener(t)
			nobody := listener(t)
			nobody.Close()

			httpPort, tlsPort := portOf(plain), portOf(nobody)
			if challenge == "tls-alpn-01" {
				httpPort, tlsPort = portOf(nobody), portOf(secure)
			}

			url, trust, roots := pebble(t, httpPort, tlsPort)
			l := newLeader(t)
			dir := t.TempDir()
			var challenges atomic.Int32 // certmagic would also answer from the memory of this process
			startRouter(t, dir, plain, secure, url, trust, l.of("reached"))

			startRouter(t, t.TempDir(), listener(t), visited, url, trust, func(ctx context.Context, r wire.ACMERequest) (wire.ACMEResponse, error) {
				if r.Operation == wire.ACMEPut && strings.Contains(r.Name, "challenge") {
					challenges.Add(1)
				}
				return l.of("visited")(ctx, r)
			})

			first := certificateAt(t, visited, roots)
			waitForCopy(t, dir)
			l.off.Store(true)
			if !certificateAt(t, secure, roots).Equal(first) || challenges.Load() == 0 {
				t.Errorf("the routers have different certificates, or shared no challenge (%d)", challenges.Load())
			}
		})
	}
}

// That is also how the directory of an older version gets into the store.
func TestCertificateObtainedWithoutALeaderIsSharedLater(t *testing.T) {
	tier.Integration(t)
	plain := listener(t)
	secure := listener(t)
	other := listener(t)
	url, trust, roots := pebble(t, portOf(plain), portOf(secure))
	l := newLeader(t)
	dir := t.TempDir()
	l.off.Store(true)
	startRouter(t, t.TempDir(), plain, secure, url, trust, l.of("first"))
	first := certificateAt(t, secure, roots)
	l.off.Store(false)
	startRouter(t, dir, listener(t), other, url, trust, l.of("second"))
	waitForCopy(t, dir)
	if !certificateAt(t, other, roots).Equal(first) {
		t.Error("the second router has a certificate of its own")
	}
}

// TestRoutersAnswerSharedChallenges uses a challenge that isn't in this process's memory.
func TestRoutersAnswerSharedChallenges(t *testing.T) {
	plain := listener(t)
	l := newLeader(t)
	startRouter(t, t.TempDir(), plain, listener(t), "https://ca.test/dir", nil, l.of("reached"))
	challenge := `{"type":"http-01","token":"abc","keyAuthorization":"abc.key","identifier":{"type":"dns","value":"www.example.com"}}`
	_, err := l.Do(t.Context(), "other", wire.ACMERequest{Operation: wire.ACMEPut,
		Name: "acme/ca.test-dir/challenge_tokens/www.example.com.json", Files: map[string][]byte{"www.example.com.json": []byte(challenge)}})
	if err != nil {
		t.Fatal(err)
	}
	if got := get(t, plain, "www.example.com", "/.well-known/acme-challenge/abc"); got != "abc.key" {
		t.Errorf("got %q, want the key authorization", got)
	}
}

func TestExchangeLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t)
		do := func(router string, op wire.ACMEOperation) bool {
			resp, err := l.Do(t.Context(), router, wire.ACMERequest{Operation: op, Name: "issue_cert_shop"})
			return err == nil && resp.Locked
		}
		if !do("a", wire.ACMELock) || do("b", wire.ACMELock) || do("b", wire.ACMEUnlock) || do("b", wire.ACMELock) || !do("a", wire.ACMELock) {
			t.Error("a lock doesn't belong to the first router alone")
		}

		do("a", wire.ACMEUnlock)
		if !do("b", wire.ACMELock) {
			t.Error("a released lock can't be taken")
		}

		time.Sleep(wire.ACMELockTime + time.Second)
		if !do("a", wire.ACMELock) {
			t.Error("the lock of a dead router doesn't end")
		}
	})
}

func TestExchangeRefusesBadItemsAndDropsExpiredOnes(t *testing.T) {
	tier.Integration(t)
	l := newLeader(t)
	file := map[string][]byte{"a.json": []byte("{}")}
	put := func(name string, files map[string][]byte, expires time.Time) error {
		_, err := l.Do(t.Context(), "a", wire.ACMERequest{Operation: wire.ACMEPut, Name: name, Files: files, Expires: expires})
		return err
	}

	for name, files := range map[string]map[string][]byte{
		"../up": file, "/root": file, "": file, "empty": nil,
		"path": {"../a.key": nil}, "large": {"a.crt": []byte(strings.Repeat("x", 1<<20))},
	} {
		if err := put(name, files, time.Time{}); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("%q: got %v, want a refusal", name, err)
		}
	}

	if err := errors.Join(put("old", file, time.Now().Add(-time.Hour)), put("new", file, time.Time{})); err != nil {
		t.Fatal(err)
	}

	all, _ := l.Do(t.Context(), "a", wire.ACMERequest{Operation: wire.ACMEList})
	if len(all.Items) != 1 || all.Items["new"] == "" {
		t.Errorf("got %v, want only the new item", all.Items)
	}

	n := 0
	large := map[string][]byte{"a.crt": make([]byte, 32_000)}
	for ; n < 3000 && put(fmt.Sprint(n), large, time.Time{}) == nil; n++ {
	}

	if err := put("0", large, time.Time{}); n < 2000 || n > 2100 || err != nil {
		t.Errorf("%d large items fit, and replacing one returns %v", n, err)
	}
}

func get(t *testing.T, ln net.Listener, host, path string) string {
	t.Helper()
	req, _ := http.NewRequest(http.MethodGet, "http://"+ln.Addr().String()+path, nil)
	req.Host = host
	req.Close = true

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}
