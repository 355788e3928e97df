package peer

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/auth"
	"lattice/internal/keyfile"
	"lattice/internal/notify"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A testCluster is three brains, whose elections the test decides.
type testCluster struct {
	t      *testing.T
	cert   tls.Certificate
	ca     string
	brains []*testBrain
	writes atomic.Int32 // requests that are no GET and have reached a leader
}

type testBrain struct {
	*Ports
	name, url string
	cable     *cable
	changed   notify.Broadcast
	sees      atomic.Pointer[[]app.Brain]
	endTerm   func()
	ending    atomic.Int32 // how many more requests its term refuses
}

// A cable is a listener whose connections lose all data once it's pulled.
type cable struct {
	net.Listener
	pulled atomic.Bool
}

type cableConn struct {
	net.Conn
	pulled *atomic.Bool
}

func (c *cable) Accept() (net.Conn, error) {
	conn, err := c.Listener.Accept()
	return cableConn{conn, &c.pulled}, err
}

func (c cableConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.pulled.Load() {
			return n, err
		}
	}
}

func (c cableConn) Write(p []byte) (int, error) {
	if c.pulled.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func peerConfig(t *testing.T) *tls.Config {
	return must(must(auth.NewPeer(must(keyfile.Open(filepath.Join(t.TempDir(), "key"))), "some-brain")).TLSConfig())
}

// newCluster starts the brains a, b and c. The first one leads.
func newCluster(t *testing.T) *testCluster {
	t.Parallel()
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{
		DNSNames: []string{api.ServerName}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	c := &testCluster{t: t, cert: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}}
	c.ca = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))

	peers := peerConfig(t)
	for _, name := range []string{"a", "b", "c"} {
		b := &testBrain{name: name, cable: &cable{Listener: must(net.Listen("tcp", "127.0.0.1:0"))}, endTerm: func() {}}
		b.url = "https://" + b.cable.Addr().String()
		b.Ports = New(Config{
			Name: name, API: b.cable, SSH: must(net.Listen("tcp", "127.0.0.1:0")), Log: slog.New(slog.DiscardHandler),
			TLS:         func() (*tls.Config, error) { return peers, nil },
			Certificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &c.cert, nil },
			Brains: func() ([]app.Brain, <-chan struct{}) {
				changed := b.changed.Changed()
				return *b.sees.Load(), changed
			},
		})
		c.brains = append(c.brains, b)
	}

	c.elect("a", "a b c")
	for _, b := range c.brains {
		done := make(chan error)
		go func() { done <- b.Run(t.Context()) }()
		t.Cleanup(func() {
			b.endTerm()
			if <-done != nil {
				t.Error("Run failed")
			}
		})
	}

	return c
}

// elect tells the brains in group that they reach only each other, and who leads. leader may be empty.
func (c *testCluster) elect(leader, group string) {
	var all []app.Brain
	for _, b := range c.brains {
		all = append(all, app.Brain{
			Name: b.name, API: b.cable.Addr().String(), Role: app.BrainFollower, Healthy: strings.Contains(group, b.name),
		})
		if b.name == leader {
			all[len(all)-1].Role = app.BrainLeader
		}
	}

	for _, b := range c.brains {
		if strings.Contains(group, b.name) {
			b.endTerm()
			b.sees.Store(&all)
			b.changed.Notify()
			if b.name == leader {
				c.lead(b)
			}
		}
	}
}

// lead begins a term. Its API puts the leader's name and the client's address into Info, and its SSH port echoes.
func (c *testCluster) lead(b *testBrain) {
	apiLn, sshLn := b.Lead()
	srv := &http.Server{ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
	srv.Handler = b.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case b.ending.Add(-1) >= 0:
			w.WriteHeader(http.StatusServiceUnavailable)
			json.NewEncoder(w).Encode(api.NewErrorBody(app.ErrNoLeader))
		case r.URL.Path == "/api/v1/events":
			json.NewEncoder(w).Encode(app.Event{Message: b.name})
			http.NewResponseController(w).Flush()
			<-r.Context().Done()
		default:
			if r.Method != http.MethodGet {
				c.writes.Add(1)
			}
			json.NewEncoder(w).Encode(api.Info{Cluster: b.name, Domain: r.RemoteAddr, Protocol: app.CurrentProtocol})
		}
	}))

	go srv.Serve(tls.NewListener(apiLn, &tls.Config{Certificates: []tls.Certificate{c.cert}}))
	go func() {
		for conn, err := sshLn.Accept(); err == nil; conn, err = sshLn.Accept() {
			go func() {
				defer conn.Close()
				fmt.Fprint(conn, b.name)
				io.Copy(conn, conn)
			}()
		}
	}()
	b.endTerm = func() { apiLn.Close(); sshLn.Close(); srv.Close() }
}

// client returns a client that begins at one brain, and learns the others.
func (c *testCluster) client(first int) *client.Client {
	cl := must(client.New(client.Config{URL: c.brains[first].url, CA: c.ca, OnBrains: func([]string) {}, WatchStreams: true}))
	c.t.Cleanup(cl.Close)
	must(cl.Info(c.t.Context()))
	if len(cl.Addresses()) != 3 {
		c.t.Fatalf("the client knows %v", cl.Addresses())
	}
	return cl
}

func (c *testCluster) get(at int, from, path, accept string) (*http.Response, string) {
	via := &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).DialContext,
	}
	req := must(http.NewRequestWithContext(c.t.Context(), http.MethodGet, c.brains[at].url+path, nil))
	req.Header.Set("Accept", accept)
	resp := must(via.RoundTrip(req))
	defer resp.Body.Close()
	return resp, string(must(io.ReadAll(resp.Body)))
}

func write(ctx context.Context, cl *client.Client) error {
	return cl.SetAllowedImages(ctx, []string{"x"})
}

func TestTheLeaderSeesTheClientsAddress(t *testing.T) {
	c := newCluster(t)
	for i := range c.brains {
		_, body := c.get(i, "127.0.0.9", "/api/v1/info", "")
		if !strings.Contains(body, `"cluster":"a"`) || !strings.Contains(body, "127.0.0.9:") {
			t.Errorf("through brain %d: %s", i, body)
		}
	}
}

func TestPassedConnectionsAreIntactAndEndWithTheLeader(t *testing.T) {
	c := newCluster(t)
	conn := must(net.Dial("tcp", c.brains[1].cfg.SSH.Addr().String()))
	defer conn.Close()

	sent, got := make([]byte, 4<<20), make([]byte, 1+4<<20)
	rand.Read(sent)
	go conn.Write(sent)
	must(io.ReadFull(conn, got))
	if got[0] != 'a' || !bytes.Equal(got[1:], sent) {
		t.Fatal("the data has changed")
	}

	c.brains[0].cable.pulled.Store(true)
	c.elect("c", "b c")
	if _, err := conn.Read(got); err == nil {
		t.Fatal("the connection is still open")
	}
}

func TestOnlyBrainsCallEachOtherAndPassConnections(t *testing.T) {
	c := newCluster(t)
	c.brains[1].Mux.HandleFunc("/who", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, Caller(r)) })
	b := (*c.brains[0].sees.Load())[1]
	resp := must(c.brains[2].Client.Get(URL(b, "/who")))
	defer resp.Body.Close()

	if who := string(must(io.ReadAll(resp.Body))); who != "some-brain" {
		t.Errorf("the caller is %q", who)
	}
	if _, body := c.get(1, "127.0.0.1", "/who", ""); strings.Contains(body, "some-brain") {
		t.Error("a client has reached the mux")
	}

	for _, certs := range [][]tls.Certificate{nil, {c.cert}, peerConfig(t).Certificates} {
		for protocol, request := range map[string]string{passProtocol: "{}\n", "http/1.1": "GET /who HTTP/1.0\r\n\r\n"} {
			cfg := &tls.Config{ServerName: auth.PeerName, InsecureSkipVerify: true, Certificates: certs, NextProtos: []string{protocol}}
			conn := must(tls.Dial("tcp", c.brains[0].cable.Addr().String(), cfg))
			fmt.Fprint(conn, request)
			if _, err := conn.Read(make([]byte, 1)); err == nil {
				t.Errorf("a stranger got an answer in %s", protocol)
			}
			conn.Close()
		}
	}
}

func TestWithoutAMajorityEveryProtocolSaysWhy(t *testing.T) {
	c := newCluster(t)
	cl := c.client(0)
	c.brains[0].cable.pulled.Store(true)
	c.brains[1].cable.pulled.Store(true)
	c.elect("", "c")

	want := "the brains have no majority, because c can't reach a (" + c.brains[0].cable.Addr().String() + ") and b"
	if _, err := cl.Info(t.Context()); !errors.Is(err, app.ErrNoLeader) || !strings.Contains(err.Error(), want) {
		t.Errorf("the client got %v", err)
	}

	for path, field := range map[string]string{"/v2/": "message", "/v3/apps": "detail", "/oauth/token": "error_description"} {
		resp, body := c.get(2, "127.0.0.1", path, "*/*")
		if resp.StatusCode != http.StatusServiceUnavailable || !strings.Contains(body, `"`+field+`":"`+want) {
			t.Errorf("%s: %s: %s", path, resp.Status, body)
		}
	}

	if _, body := c.get(2, "127.0.0.1", "/", "text/html"); !strings.Contains(body, "<p>The brains have no majority") {
		t.Errorf("a browser got %s", body)
	}

	_, err := ssh.Dial("tcp", c.brains[2].cfg.SSH.Addr().String(), &ssh.ClientConfig{HostKeyCallback: ssh.InsecureIgnoreHostKey()})
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("SSH got %v", err)
	}
}

func TestConnectionsWaitForAnElection(t *testing.T) {
	c := newCluster(t)
	c.elect("", "a b c")
	var wg sync.WaitGroup
	for i := range c.brains {
		wg.Go(func() {
			if _, body := c.get(i, "127.0.0.1", "/api/v1/info", ""); !strings.Contains(body, `"cluster":"b"`) {
				t.Errorf("through brain %d: %s", i, body)
			}
		})
	}

	time.Sleep(100 * time.Millisecond)
	c.elect("b", "a b c")
	wg.Wait()
}

func TestAStreamGoesOnWhenACableIsPulled(t *testing.T) {
	for name, tt := range map[string]struct {
		pulled       int
		leader, rest string
	}{"of the leader": {0, "b", "b c"}, "of a standby": {1, "a", "a c"}} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			cl := c.client(tt.pulled)
			ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second) // before any timeout of the client
			defer cancel()

			var from []string
			client.RetryStream(ctx, func(ctx context.Context) error {
				return cl.Events(ctx, app.EventQuery{}, true, func(e app.Event) error {
					if from = append(from, e.Message); len(from) == 2 {
						return client.ErrDone
					}
					c.brains[tt.pulled].cable.pulled.Store(true)
					if tt.leader != "a" {
						c.elect(tt.leader, tt.rest)
					}
					return nil
				})
			}, func(error) {})
			if !slices.Equal(from, []string{"a", tt.leader}) {
				t.Errorf("got events from %v", from)
			}
		})
	}
}

func TestOnlyChangesWithoutEffectAreSentAgain(t *testing.T) {
	c := newCluster(t)
	connected := c.client(0)
	c.brains[0].ending.Store(2)
	if err := write(t.Context(), connected); err != nil || c.writes.Load() != 1 {
		t.Fatalf("after refusals: %v, %d writes", err, c.writes.Load())
	}

	fresh := must(client.New(client.Config{URL: connected.URL(), Brains: connected.Addresses(), CA: c.ca}))
	defer fresh.Close()

	c.brains[0].cable.pulled.Store(true)
	c.elect("b", "b c")
	if err := write(t.Context(), fresh); err != nil || c.writes.Load() != 2 {
		t.Fatalf("a change that was never sent: %v, %d writes", err, c.writes.Load())
	}

	err := write(t.Context(), connected)
	if !errors.Is(err, app.ErrUnavailable) || errors.Is(err, app.ErrNoLeader) || c.writes.Load() != 2 {
		t.Fatalf("a change without an answer: %v, %d writes", err, c.writes.Load())
	}
	if err := write(t.Context(), connected); err != nil {
		t.Fatalf("the next change: %v", err)
	}
}

func TestAClientLeavesABrainInTheMinority(t *testing.T) {
	c := newCluster(t)
	cl := c.client(0)
	c.elect("", "a")
	c.elect("b", "b c")
	if info, err := cl.Info(t.Context()); err != nil || info.Cluster != "b" {
		t.Fatalf("got %+v, %v", info, err)
	}
}

// A removed brain passes connections on until it has stopped, also to a leader that is the only brain by then.
func TestAClientLeavesARemovedBrainForTheOnlyOne(t *testing.T) {
	c := newCluster(t)
	only := c.brains[0]
	cl := c.client(1)

	alone := slices.Clone((*only.sees.Load())[:1])
	only.sees.Store(&alone)
	must(cl.Info(t.Context()))

	c.brains[1].cable.pulled.Store(true)
	if _, err := cl.Info(t.Context()); err != nil {
		t.Fatal(err)
	}
	if known := cl.Addresses(); !slices.Equal(known, []string{only.url}) {
		t.Errorf("the client knows %v, want only %s", known, only.url)
	}
}

func TestSilentClientsLockNobodyOut(t *testing.T) {
	c := newCluster(t)
	ended := make(chan struct{}, 300)
	for range cap(ended) {
		conn := must(net.Dial("tcp", c.brains[1].cable.Addr().String()))
		defer conn.Close()
		go func() {
			conn.Read(make([]byte, 1))
			ended <- struct{}{}
		}()
	}

	c.client(1)
	for range cap(ended) - 256 {
		select {
		case <-ended:
		case <-time.After(handshakeTimeout / 2):
			t.Fatal("too many connections of one address stay open")
		}
	}
}

func FuzzFirstRecord(f *testing.F) {
	f.Add([]byte("GET / HTTP/1.1\r\n"))
	f.Add([]byte("\x16\x03\x01\x00\x02hello"))
	f.Fuzz(func(t *testing.T, in []byte) {
		r := bytes.NewReader(in)
		first, err := firstRecord(r)
		if rest, _ := io.ReadAll(r); err == nil && (!bytes.Equal(append(first, rest...), in) || len(first) > 5+16<<10) {
			t.Errorf("got %q and then %q", first, rest)
		}
	})
}
