package api_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"io"
	"log"
	"log/slog"
	"math/big"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/api/server"
	"lattice/api/servertest"
	"lattice/app"
	"lattice/app/wire"
	"lattice/logs/logstest"
)

const (
	userToken = "the-token-of-a-user"
	joinToken = "the-token-to-join-with"
)

// fakeBackend is a brain whose parts a test sets; what it doesn't set panics, which
// the test sees as an internal error.
type fakeBackend struct {
	create   func(app.App) (app.App, error)
	status   func(name string) (app.Status, error)
	statuses func() []app.Status
	scale    func(name string, n int) (app.App, error)
	remove   func(name string, volumes bool) error

	cells  func() []app.Cell
	strays func() []app.Instance
	work   func(cell string) (wire.CellDesiredState, error)
	report func(wire.CellReport) error

	enrollment // nil: all panic

	appendLogs func([]app.LogLine)
	cursors    func([]string) map[string]uint64
	follow     func(ctx context.Context, fn func([]app.LogLine) error) error

	change func(what string, args ...any) error // of changes_test.go

	servertest.Feeds

	mu      sync.Mutex
	changed chan struct{}
}

// enrollment keeps its Changed method apart from the one for apps.
type enrollment interface {
	Join(r api.JoinRequest) (api.JoinResponse, error)
	RenewCertificate(cell string, csr []byte) ([]byte, error)
	RenewExpiredCertificate(cell string, r api.LateRenewal) ([]byte, error)
	Membership(cell string) (api.Membership, error)
	ConfirmKeyring(cell string, revision uint64)
	RevokeCell(cell string) (api.CellRevocation, error)
	RotateGossipKey(ctx context.Context) (api.GossipKeyRotation, error)
	JoinTokens() []api.JoinTokenStatus
	CreateJoinToken(api.JoinTokenRequest) (api.NewJoinToken, error)
	RevokeJoinToken(id string) error
}

// notifyChanged tells those who wait that something changed.
func (b *fakeBackend) notifyChanged() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.NotifyFeeds()
	if b.changed != nil {
		close(b.changed)
		b.changed = nil
	}
}

func (b *fakeBackend) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.changed == nil {
		b.changed = make(chan struct{})
	}
	return b.changed
}

func (b *fakeBackend) StatusesOf(names []string) (found []app.Status, missing []string) {
	return slices.DeleteFunc(slices.Clone(b.statuses()), func(s app.Status) bool { return !slices.Contains(names, s.App.Name) }), nil
}

func (b *fakeBackend) Create(_ context.Context, a app.App) (app.App, error) { return b.create(a) }
func (b *fakeBackend) Status(n string) (app.Status, error)                  { return b.status(n) }
func (b *fakeBackend) Statuses() []app.Status                               { return b.statuses() }
func (b *fakeBackend) Scale(_ context.Context, s string, n int) (app.App, error) {
	return b.scale(s, n)
}
func (b *fakeBackend) Remove(_ context.Context, name string, volumes bool) error {
	return b.remove(name, volumes)
}
func (b *fakeBackend) InstanceCounts() map[string]app.InstanceCount {
	return servertest.CountInstances(b.Statuses())
}
func (b *fakeBackend) Cells() []app.Cell                                       { return b.cells() }
func (b *fakeBackend) Strays() []app.Instance                                  { return b.strays() }
func (b *fakeBackend) DesiredState(cell string) (wire.CellDesiredState, error) { return b.work(cell) }
func (b *fakeBackend) Report(r wire.CellReport) error {
	r.Instances = slices.Clone(r.Instances)
	return b.report(r)
}
func (b *fakeBackend) AppendFrom(_ string, lines []app.LogLine) error {
	b.appendLogs(lines)
	return nil
}
func (b *fakeBackend) CursorsOf(_ string, guids []string) map[string]uint64 { return b.cursors(guids) }
func (b *fakeBackend) Has(string) bool                                      { return false }
func (b *fakeBackend) Last() uint64                                         { return 1 }
func (b *fakeBackend) Search(context.Context, app.LogQuery, int, func([]app.LogLine) error) error {
	return nil
}
func (b *fakeBackend) Follow(ctx context.Context, _ app.LogQuery, fn func([]app.LogLine) error) error {
	return b.follow(ctx, fn)
}

// withLogs gives the server a real store with these lines.
func withLogs(t *testing.T, lines ...app.LogLine) func(*server.Config) {
	return func(cfg *server.Config) {
		cfg.Logs = logstest.Open(t)
		if err := cfg.Logs.AppendFrom("c", lines); err != nil {
			t.Fatal(err)
		}
	}
}

// testServer is a server on loopback with TLS and what is needed to talk to it.
type testServer struct {
	*fakeBackend
	url  string
	ca   string // PEM
	hash string // of the CA
	sign testCA
	user *client.Client
	join *client.Client
	cell *client.Client     // of the cell c
	stop context.CancelFunc // ends the streams
	log  *logBuffer
}

// start serves b until the end of the test. change may adapt the server.
func start(t *testing.T, b *fakeBackend, change ...func(*server.Config)) *testServer {
	t.Helper()
	done, stop := context.WithCancel(context.Background())
	text := &logBuffer{}
	cfg := server.Config{
		Apps: b, Cells: b, Logs: b, Enrollment: b, Tasks: newTaskList(b.notifyChanged),
		Auth: servertest.Tokens{userToken: app.RoleAdmin, joinToken: app.RoleJoin},
		Info: api.Info{Version: "1.2.3", Domain: "example.com"},
		Log:  slog.New(slog.NewTextHandler(text, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Done: done,
	}

	for _, f := range change {
		f(&cfg)
	}

	au := newTestCA(t)
	ln, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{au.server(t, api.ServerName)}, ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: au.pool(),
	})
	if err != nil {
		t.Fatal(err)
	}

	hs := &http.Server{Handler: server.New(cfg), ReadHeaderTimeout: 10 * time.Second, ErrorLog: nullLog()}
	served := make(chan error, 1)
	go func() { served <- hs.Serve(ln) }()
	sum := sha256.Sum256(au.ca.Raw)
	br := &testServer{
		fakeBackend: b, url: "https://" + ln.Addr().String(), stop: stop, log: text, sign: au,
		ca:   string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: au.ca.Raw})),
		hash: hex.EncodeToString(sum[:]),
	}
	br.user = br.client(t, userToken)
	br.join = br.client(t, joinToken)
	br.cell = br.client(t, "", br.asCell(t, "c"))
	t.Cleanup(func() {
		stop()
		for _, c := range []*client.Client{br.user, br.join, br.cell} {
			c.Close()
		}

		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()

		if err := hs.Shutdown(ctx); err != nil {
			t.Errorf("the server did not stop: %v", err)
		}
		if err := <-served; err != http.ErrServerClosed {
			t.Error(err)
		}
	})
	return br
}

func (s *testServer) client(t *testing.T, token string, change ...func(*client.Config)) *client.Client {
	t.Helper()
	cfg := client.Config{URL: s.url, Token: token, CA: s.ca}
	for _, f := range change {
		f(&cfg)
	}

	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// asCell makes a client show the certificate of a cell.
func (s *testServer) asCell(t *testing.T, cell string) func(*client.Config) {
	t.Helper()
	cert := s.sign.client(t, cell)
	return func(cfg *client.Config) { cfg.Certificate = func() *tls.Certificate { return &cert } }
}

// request sends a request without the help of the client: with a token, or as the
// cell whose ID follows "cell:".
func (s *testServer) request(t *testing.T, method, path, token string, body io.Reader) (*http.Response, string) {
	t.Helper()
	trust := &tls.Config{RootCAs: s.sign.pool(), ServerName: api.ServerName}
	if cell, ok := strings.CutPrefix(token, "cell:"); ok {
		token = ""
		trust.Certificates = []tls.Certificate{s.sign.client(t, cell)}
	}

	tr := &http.Transport{TLSClientConfig: trust}
	defer tr.CloseIdleConnections()

	req, err := http.NewRequest(method, s.url+path, body)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}

	resp, err := tr.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(text)
}

// An testCA is a CA.
type testCA struct {
	ca  *x509.Certificate
	key *ecdsa.PrivateKey
}

func newTestCA(t *testing.T) testCA {
	t.Helper()
	key := newKey(t)
	der := sign(t, &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test CA"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}, nil, key, key)
	ca, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return testCA{ca, key}
}

func (a testCA) pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.ca)
	return pool
}

// server makes a certificate for the given names; the CA is part of the chain.
func (a testCA) server(t *testing.T, names ...string) tls.Certificate {
	t.Helper()
	return a.issue(t, &x509.Certificate{DNSNames: names, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
}

func (a testCA) client(t *testing.T, name string) tls.Certificate {
	t.Helper()
	return a.issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: name}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
}

func (a testCA) issue(t *testing.T, about *x509.Certificate) tls.Certificate {
	t.Helper()
	about.SerialNumber = big.NewInt(2)
	about.KeyUsage = x509.KeyUsageDigitalSignature
	about.NotBefore = time.Now().Add(-time.Hour)
	about.NotAfter = time.Now().Add(time.Hour)
	key := newKey(t)
	return tls.Certificate{Certificate: [][]byte{sign(t, about, a.ca, key, a.key), a.ca.Raw}, PrivateKey: key}
}

// certificates makes a CA and a certificate of it for the given names.
func certificates(t *testing.T, names ...string) (tls.Certificate, *x509.Certificate) {
	t.Helper()
	a := newTestCA(t)
	return a.server(t, names...), a.ca
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func sign(t *testing.T, cert, by *x509.Certificate, key, signer *ecdsa.PrivateKey) []byte {
	t.Helper()
	if by == nil {
		by = cert
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, by, &key.PublicKey, signer)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// logBuffer keeps what a server logged.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// contextWithin returns a context that ends the test's calls before the test hangs.
func contextWithin(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// recorder is a httptest.ResponseRecorder with deadlines that do nothing.
type recorder struct{ *httptest.ResponseRecorder }

func (recorder) SetReadDeadline(time.Time) error  { return nil }
func (recorder) SetWriteDeadline(time.Time) error { return nil }

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

// nullLog is for servers that a test makes fail.
func nullLog() *log.Logger { return slog.NewLogLogger(slog.DiscardHandler, slog.LevelError) }

func (b *fakeBackend) StatusIn(_ []app.Instance, name string) (app.Status, error) {
	status, err := b.Status(name)
	status.Instances = slices.Clone(status.Instances)
	return status, err
}

func (b *fakeBackend) ProjectStatuses(string) []app.Status { return b.Statuses() }
