package auth_test

import (
	"crypto/tls"
	"errors"
	"testing"
	"time"

	"lattice/auth"
	"lattice/internal/keyfile"
	"lattice/store/storetest"
)

func peerConfig(t *testing.T, key *keyfile.Key, name string) *tls.Config {
	t.Helper()
	peer, err := auth.NewPeer(key, name)
	if err != nil {
		t.Fatal(err)
	}

	config, err := peer.TLSConfig()
	if err != nil {
		t.Fatal(err)
	}
	return config
}

// callerName connects a client with a server, and returns the name that the server sees.
func callerName(t *testing.T, client, server *tls.Config) (string, error) {
	t.Helper()
	ln, err := tls.Listen("tcp", "127.0.0.1:0", server)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	dialed := make(chan error, 1)
	go func() {
		conn, err := tls.Dial("tcp", ln.Addr().String(), client)
		if err == nil {
			_, _ = conn.Read(make([]byte, 1)) // until the server closes it
			conn.Close()
		}
		dialed <- err
	}()

	conn, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}

	err = conn.(*tls.Conn).Handshake()
	conn.Close()
	if err := errors.Join(err, <-dialed); err != nil {
		return "", err
	}
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.CommonName, nil
}

func TestOnlyBrainsOfOneClusterTrustEachOther(t *testing.T) {
	db := storetest.Open(t)
	a := peerConfig(t, db.Key(), "a")
	b := peerConfig(t, db.Key(), "b")
	a.Time = func() time.Time { return time.Unix(1, 0) }
	b.Time = func() time.Time { return time.Now().AddDate(100, 0, 0) }
	if name, err := callerName(t, a, b); name != "a" {
		t.Errorf("two brains with wrong clocks: got %q, %v", name, err)
	}

	b.Time = nil
	csr, key, err1 := auth.NewRequest("a")
	cert, err2 := openSecrets(t, db).JoinLocal(openCA(t, db), "a", csr, time.Hour)
	cell, err3 := auth.KeyPair(cert, key)
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}

	stranger := peerConfig(t, storetest.Open(t).Key(), "a").Certificates[0]
	for who, cert := range map[string]*tls.Certificate{"nobody": {}, "a cell": cell, "a brain of another cluster": &stranger} {
		impostor := &tls.Config{
			InsecureSkipVerify:   true,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil },
		}

		if _, err := callerName(t, impostor, b); err == nil {
			t.Errorf("%s was let in", who)
		}
		if len(cert.Certificate) > 0 {
			if _, err := callerName(t, b, &tls.Config{Certificates: []tls.Certificate{*cert}, ClientAuth: tls.RequireAnyClientCert}); err == nil {
				t.Errorf("%s was taken for a brain", who)
			}
		}
	}
}
