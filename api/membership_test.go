package api_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/api/server"
	"lattice/api/servertest"
	"lattice/app"
	"lattice/app/wire"
)

// fakeEnrollment notes what it is asked, and has an answer to everything.
type fakeEnrollment struct{ got []any }

func (f *fakeEnrollment) record(v ...any) { f.got = append(f.got, v...) }

func membership() api.Membership {
	return api.Membership{Cluster: "s", Domain: "d", Gossip: []string{"a:1"}, Keyring: api.Keyring{Revision: 3, Keys: [][]byte{{1}, {2}}}}
}

func (f *fakeEnrollment) Join(r api.JoinRequest) (api.JoinResponse, error) {
	f.record(r)
	return api.JoinResponse{Certificate: "cert", Membership: membership()}, nil
}

func (f *fakeEnrollment) RenewCertificate(cell string, csr []byte) ([]byte, error) {
	f.record(cell, string(csr))
	return []byte("fresh"), nil
}

func (f *fakeEnrollment) RenewExpiredCertificate(cell string, r api.LateRenewal) ([]byte, error) {
	f.record(cell, r.CSR)
	return []byte("fresh"), nil
}

func (f *fakeEnrollment) Membership(cell string) (api.Membership, error) {
	f.record(cell)
	return membership(), nil
}

func (f *fakeEnrollment) ConfirmKeyring(cell string, revision uint64) { f.record(cell, revision) }

func (f *fakeEnrollment) RevokeCell(cell string) (api.CellRevocation, error) {
	f.record(cell)
	return api.CellRevocation{Cell: cell, Tokens: []string{"t"}}, nil
}

func (f *fakeEnrollment) RotateGossipKey(context.Context) (api.GossipKeyRotation, error) {
	return api.GossipKeyRotation{Cells: []string{"c"}, Missing: []string{}, Took: 7}, nil
}

func (f *fakeEnrollment) JoinTokens() []api.JoinTokenStatus { return []api.JoinTokenStatus{{ID: "t"}} }

func (f *fakeEnrollment) CreateJoinToken(r api.JoinTokenRequest) (api.NewJoinToken, error) {
	f.record(r)
	return api.NewJoinToken{JoinTokenStatus: api.JoinTokenStatus{ID: "t"}, Token: "secret"}, nil
}

func (f *fakeEnrollment) RevokeJoinToken(id string) error { f.record(id); return nil }

func TestEnrollmentCalls(t *testing.T) {
	tr := &fakeEnrollment{}
	b := start(t, &fakeBackend{enrollment: tr})
	ctx := contextWithin(t, 20*time.Second)
	enough := errors.New("enough")

	for _, tt := range []struct {
		name     string
		call     func() (any, error)
		answer   any
		received []any
	}{
		{"join", func() (any, error) {
			return b.client(t, joinToken).Join(ctx, api.JoinRequest{Cell: "c", Version: "1", CSR: "csr", Token: "not this", RemoteAddr: "nor this"})
		}, api.JoinResponse{Certificate: "cert", Membership: membership()},
			[]any{api.JoinRequest{Cell: "c", Version: "1", CSR: "csr", Token: joinToken, RemoteAddr: "127.0.0.1"}}},
		{"renew", func() (any, error) { return b.cell.RenewCertificate(ctx, "c", []byte("csr")) }, []byte("fresh"), []any{"c", "csr"}},
		{"membership", func() (any, error) {
			var m api.Membership
			return &m, stop(enough, b.cell.WatchMembership(ctx, "c", func(now api.Membership) error { m = now; return enough }))
		}, func() *api.Membership { m := membership(); return &m }(), []any{"c"}},
		{"confirm", func() (any, error) { return nil, b.cell.ConfirmKeyring(ctx, "c", 3) }, nil, []any{"c", uint64(3)}},
		{"revoke", func() (any, error) { return b.user.RevokeCell(ctx, "c") }, api.CellRevocation{Cell: "c", Tokens: []string{"t"}}, []any{"c"}},
		{"rotate", func() (any, error) { return b.user.RotateGossipKey(ctx) },
			api.GossipKeyRotation{Cells: []string{"c"}, Missing: []string{}, Took: 7}, nil},
		{"tokens", func() (any, error) { return b.user.JoinTokens(ctx) }, []api.JoinTokenStatus{{ID: "t"}}, nil},
		{"token", func() (any, error) { return b.user.CreateJoinToken(ctx, api.JoinTokenRequest{Uses: 2}) },
			api.NewJoinToken{JoinTokenStatus: api.JoinTokenStatus{ID: "t"}, Token: "secret"},
			[]any{api.JoinTokenRequest{Owner: app.AdminToken().Owner(), TTL: app.Duration(api.DefaultJoinTokenTTL), Uses: 2}}},
		{"revoke token", func() (any, error) { return nil, b.user.RevokeJoinToken(ctx, "t") }, nil, []any{"t"}},
	} {
		tr.got = nil
		answer, err := tt.call()
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
		}
		if !reflect.DeepEqual(answer, tt.answer) {
			t.Errorf("%s: got %+v, want %+v", tt.name, answer, tt.answer)
		}
		if !reflect.DeepEqual(tr.got, tt.received) {
			t.Errorf("%s: the backend got %+v, want %+v", tt.name, tr.got, tt.received)
		}
	}
}

// stop is nil if err is the one that should end a stream.
func stop(enough, err error) error {
	if errors.Is(err, enough) {
		return nil
	}
	return err
}

// revocableAuth lets cells in until they are put out.
type revocableAuth struct {
	servertest.Tokens
	in context.Context
}

func (a revocableAuth) Cell(cert *x509.Certificate) (string, context.Context, error) {
	if err := context.Cause(a.in); err != nil {
		return "", nil, err
	}
	return cert.Subject.CommonName, a.in, nil
}

func TestStreamsEndWhenCellRevoked(t *testing.T) {
	in, putOut := context.WithCancelCause(t.Context())
	b := start(t, &fakeBackend{work: func(string) (wire.CellDesiredState, error) { return wire.CellDesiredState{}, nil }},
		func(cfg *server.Config) {
			cfg.Auth = revocableAuth{Tokens: servertest.Tokens{userToken: app.RoleAdmin}, in: in}
		})

	ctx := contextWithin(t, 20*time.Second)
	err := b.cell.WatchDesiredState(ctx, "c", func(wire.CellDesiredState) error {
		putOut(app.Unauthorized("the cell c was put out"))
		return nil
	})
	if !errors.Is(err, app.ErrUnauthorized) || !strings.Contains(err.Error(), "put out") {
		t.Errorf("the stream ended with %v", err)
	}
	if err := b.cell.SendReport(ctx, wire.CellReport{Cell: "c"}); !errors.Is(err, app.ErrUnauthorized) ||
		!strings.Contains(err.Error(), "put out") {
		t.Errorf("a report afterwards: got %v", err)
	}
}

func TestForeignClientCertificateRefused(t *testing.T) {
	b := start(t, &fakeBackend{report: func(wire.CellReport) error { t.Error("a report got through"); return nil }})
	ctx := contextWithin(t, 20*time.Second)
	ours, foreign := b.sign, newTestCA(t)
	for name, cert := range map[string]tls.Certificate{
		"of another CA":   foreign.client(t, "c"),
		"of a server":     ours.server(t, "c"),
		"none":            {},
		"of another cell": ours.client(t, "d"),
	} {
		c := b.client(t, "", func(cfg *client.Config) { cfg.Certificate = func() *tls.Certificate { return &cert } })
		if err := c.SendReport(ctx, wire.CellReport{Cell: "c"}); err == nil {
			t.Errorf("a certificate %s was let in", name)
		} else {
			t.Logf("%s: %v", name, err)
		}
	}
}
