package cli

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"maps"
	"math/big"
	"net/http/httptest"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"

	"lattice/api"
	"lattice/api/server"
	"lattice/api/servertest"
	"lattice/app"
	"lattice/app/wire"
	"lattice/cli/cmdutil"
	"lattice/events"
	"lattice/logs"
	"lattice/logs/logstest"
)

const testToken = "test-token-0123456789"

// A fakeBrain is what stands behind a real API server: it plays the steps it
// was given for what happens to an app, in place of cells.
type fakeBrain struct {
	servertest.Feeds

	mu         sync.Mutex // guards what follows
	apps       map[string]*app.Status
	revisions  map[string][]app.Revision // by app, oldest first
	logs       *logs.Store
	cells      []app.Cell
	strays     []app.Instance
	placements int // placements
	changed    chan struct{}
	program    fakeProgram
	plays      map[string][]step // by what was asked: create, scale, remove, update, …
	playing    sync.WaitGroup
	holds      []hold // for the next play
	stop       chan struct{}
	journal    *events.Journal
	findings   []app.Finding
	volumes    []app.VolumeStatus
	noImages   bool // the feature is disabled
	projects   map[string]app.Project
	network    app.ClusterNetwork

	lastDefaultPlay map[string]chan struct{} // by app; closed when the play has ended
}

// A step is what happens at one moment.
type step struct {
	After     app.Duration   `json:"after"`     // the step before it
	Instances []app.Instance `json:"instances"` // replace those that there are; App and Revision are filled in
	Lines     []app.LogLine  `json:"lines"`     // App, Seq, At, Stream and Source are filled in
	Remove    bool           `json:"remove"`    // the app is gone

	App     string           `json:"app"`     // empty: the one that something was asked of
	Rollout app.RolloutState `json:"rollout"` // empty: as before
	Reason  string           `json:"reason"`  // why the rollout failed
	Again   bool             `json:"again"`   // somebody changes the app again
	Undrain bool             `json:"undrain"` // no cell drains any more
}

// startFakeBrain starts a brain with a real API server in front of it and returns its
// URL and the certificate to trust.
func startFakeBrain(t testing.TB, done func(func())) (b *fakeBrain, url, ca string) {
	t.Helper()
	b = &fakeBrain{projects: map[string]app.Project{}, apps: map[string]*app.Status{}, revisions: map[string][]app.Revision{},
		logs: logstest.Open(t), plays: map[string][]step{}, changed: make(chan struct{}), stop: make(chan struct{}),
		lastDefaultPlay: map[string]chan struct{}{}}
	ctx, cancel := context.WithCancel(context.Background())
	cert, ca := certificate(t)

	var err error
	if b.journal, err = events.Open(t.TempDir(), events.Limits{}, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}

	execs := newFakeExecs(t, b)
	tasks := newFakeTasks(t, b, done)
	copies := &fakeCopies{brain: b}
	srv := httptest.NewUnstartedServer(server.New(server.Config{
		Apps: b, Cells: b, Volumes: b, VolumeTransfers: copies, Backups: copies, Projects: b,
		Databases: noDatabases{}, Restores: fakeRestores{},
		Secrets: &fakeSecrets{brain: b, known: map[string]string{}}, Logs: b.logs,
		LogDrains: &fakeLogDrains{}, CLIDownloads: b, Tasks: tasks, Builds: &fakeBuilds{tasks}, Enrollment: newFakeTrust(b), Done: ctx,
		Auth: servertest.Tokens{testToken: app.RoleAdmin}, Users: &fakeUsers{},
		Info: api.Info{Version: cmdutil.CurrentVersion(), Domain: "lattice.test", RouterURL: "http://lattice.test:8080",
			HTTPSURL: "https://lattice.test:8443", AppsCA: "-----BEGIN CERTIFICATE-----\n",
			SSH:           &api.SSH{Port: 2222, HostKey: "ssh-ed25519 AAAA", Fingerprint: "SHA256:abc"},
			ReservedPorts: map[int]string{7946: "gossip"}, RouterPorts: []int{8080}},
		ExecSessions: execs, SSHKeys: execs, Images: &fakeImages{}, Tags: &fakeTags{},
		Registry: registry.New(registry.Logger(slog.NewLogLogger(slog.DiscardHandler, slog.LevelError))),
		Log:      slog.New(slog.DiscardHandler), Events: b.journal, Routes: b, Doctor: b, Brains: singleBrain{}, Alerts: newAlerts(t),
	}))

	srv.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	srv.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	srv.StartTLS()

	done(func() {
		close(b.stop)
		b.playing.Wait()
		cancel()
		srv.Close()
	})
	return b, srv.URL, ca
}

// noDatabases answers for a brain without managed databases. TestDatabaseResults in clustertest has the real ones.
type noDatabases struct{ server.Databases }

func (noDatabases) Server(string) *app.Database { return nil }

func (noDatabases) Remember(app.App, string) error { return nil }

func (noDatabases) WithBindings(a app.App) app.App { return a }

// certificate returns one for the API server that vouches for itself.
func certificate(t testing.TB) (tls.Certificate, string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	about := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{api.ServerName}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, about, about, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}

	return tls.Certificate{
		Certificate: [][]byte{der}, PrivateKey: key,
	}, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func (b *fakeBrain) Create(ctx context.Context, a app.App) (app.App, error) {
	if err := pullError(ctx, a.Image); err != nil {
		return app.App{}, err
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	if _, ok := b.apps[a.Name]; ok {
		return app.App{}, fmt.Errorf("app %q %w", a.Name, app.ErrExists)
	}

	a.Revision = 1
	a.CreatedAt = time.Now()
	b.revisions[a.Name] = []app.Revision{{App: a, At: a.CreatedAt, Cause: "create"}}

	s := app.Status{App: a, Instances: []app.Instance{}, URLs: []string{}}
	if !a.NoRoutes {
		s.URLs = append(s.URLs, "http://"+a.Name+".lattice.test:8080")
	}

	for _, r := range a.PortRoutes {
		host := "lattice.test"
		if r.Address.IsValid() {
			host = r.Address.String()
		}
		s.PortAddresses = append(s.PortAddresses, app.PortAddress{
			Address: fmt.Sprintf("%s:%d", host, r.ExternalPort), Protocol: r.Protocol, Port: r.Port,
		})
	}

	b.apps[a.Name] = &s
	b.notifyChanged()
	b.play("create", a.Name)
	return a, nil
}

func (b *fakeBrain) Status(name string) (app.Status, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s, ok := b.apps[name]; ok {
		return *s, nil
	}
	return app.Status{}, fmt.Errorf("app %q %w", name, app.ErrNotFound)
}

func (b *fakeBrain) Statuses() []app.Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []app.Status
	for _, name := range slices.Sorted(maps.Keys(b.apps)) {
		if s := b.apps[name]; s.App.Image != "" {
			all = append(all, *s)
		}
	}
	return all
}

func (b *fakeBrain) Scale(_ context.Context, name string, n int) (app.App, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	s, ok := b.apps[name]
	if !ok {
		return app.App{}, fmt.Errorf("app %q %w", name, app.ErrNotFound)
	}

	now := *s
	now.App.Instances = n
	b.apps[name] = &now
	b.notifyChanged()
	b.play("scale", name)
	return now.App, nil
}

func (b *fakeBrain) Domains() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.network.Domains
}

func (b *fakeBrain) SetDomain(_ context.Context, domain string, added bool) (err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.network.Range = netip.MustParsePrefix("10.192.0.0/11")
	b.network, err = b.network.WithDomain(domain, added)
	return err
}

func (b *fakeBrain) SetClient(_ context.Context, name, client string, connected bool) (app.App, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, wanted := range []string{name, client} {
		if b.apps[wanted] == nil && (connected || wanted == name) {
			return app.App{}, fmt.Errorf("app %q %w", wanted, app.ErrNotFound)
		}
	}

	now := *b.apps[name]
	now.App.SetClient(client, connected)
	b.apps[name] = &now
	return now.App, nil
}

func (b *fakeBrain) Diagnose(context.Context) []app.Finding {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.findings
}

func (b *fakeBrain) SupportFiles(context.Context) (map[string][]byte, error) {
	return map[string][]byte{
		"lattice.log": []byte("level=INFO msg=started token=" + testToken + "\n"), "goroutines.txt": []byte("goroutine profile: total 1\n"),
	}, nil
}

func (b *fakeBrain) Remove(_ context.Context, name string, _ bool) error {
	b.mu.Lock()
	defer b.mu.Unlock()

	s, ok := b.apps[name]
	if !ok || s.App.Image == "" {
		return fmt.Errorf("app %q %w", name, app.ErrNotFound)
	}

	b.apps[name] = &app.Status{App: app.App{Name: name}, Instances: s.Instances, URLs: []string{}} // until they are gone
	b.notifyChanged()
	b.play("remove", name)
	return nil
}

func (b *fakeBrain) List() []app.VolumeStatus {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.volumes)
}

func (b *fakeBrain) ForgetHostPath(_ context.Context, _, path, _ string) error {
	return fmt.Errorf("data in %q %w", path, app.ErrNotFound)
}

func (b *fakeBrain) WithDeleted() []app.VolumeStatus { return b.List() }

func (b *fakeBrain) SoftDelete(ctx context.Context, id string) error { return b.RemoveVolume(ctx, id) }

func (b *fakeBrain) RemoveVolume(_ context.Context, id string) error {
	b.mu.Lock()
	defer b.mu.Unlock()

	i := slices.IndexFunc(b.volumes, func(v app.VolumeStatus) bool { return v.ID == id })
	switch {
	case i < 0:
		return fmt.Errorf("volume %q %w", id, app.ErrNotFound)
	case b.volumes[i].State == app.VolumeInUse:
		return app.Invalid("volume %s is in use", b.volumes[i].VolumeKey)
	}

	b.volumes = slices.Delete(b.volumes, i, i+1)
	return nil
}

func (b *fakeBrain) StatusesOf(names []string) ([]app.Status, []string) { return nil, names }

func (b *fakeBrain) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}

func (b *fakeBrain) DesiredState(string) (wire.CellDesiredState, error) {
	return wire.CellDesiredState{}, app.ErrNotFound
}
func (b *fakeBrain) Report(wire.CellReport) error { return nil }

func (b *fakeBrain) Problems() []app.Problem { return nil }

func (b *fakeBrain) StatusIn(_ []app.Instance, name string) (app.Status, error) {
	status, err := b.Status(name)
	status.Instances = slices.Clone(status.Instances)
	return status, err
}

func (b *fakeBrain) ProjectStatuses(string) []app.Status { return b.Statuses() }
func (b *fakeBrain) ListOf(string) []app.VolumeStatus    { return b.List() }
