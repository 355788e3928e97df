package auth_test

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/internal/table"
	"lattice/store/storetest"
)

func TestCAIsCreatedOnce(t *testing.T) {
	db := storetest.Open(t)
	first := openCA(t, db)
	second := openCA(t, db)
	if first.Hash() != second.Hash() || !bytes.Equal(first.PEM(), second.PEM()) {
		t.Error("opened again it is another one")
	}

	block, _ := pem.Decode(first.PEM())
	if got := auth.Hash(sha256.Sum256(block.Bytes)); got != first.Hash() {
		t.Errorf("got hash %x, want the DER's hash, %x", first.Hash(), got)
	}

	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	if years := time.Until(cert.NotAfter).Hours() / 24 / 365; years < 19.9 {
		t.Errorf("valid for %.1f years, want 20", years)
	}
}

func TestDamagedRowsAreNeverReplaced(t *testing.T) {
	for _, row := range []string{"ca", "apps-ca", "admin", "gossip"} {
		for _, content := range []string{"", "{}", `"sesame"`, `{"key":"sesame`, `{"revision":1,"keys":["AA=="]}`} {
			db := storetest.Open(t)
			if err := db.Write(table.Batch{auth.KindTrust + "/" + row: []byte(content)}); err != nil {
				t.Fatal(err)
			}

			_, err1 := auth.OpenCA(db)
			_, err2 := auth.OpenAppsCA(db, "lab")
			_, err3 := auth.OpenSecrets(db)
			if err := errors.Join(err1, err2, err3); !errors.Is(err, app.ErrInvalid) || strings.Contains(err.Error(), "sesame") {
				t.Errorf("%s is %q: got error %v, want app.ErrInvalid without the content", row, content, err)
			}
			if rows, _ := db.Rows(auth.KindTrust); string(rows[row]) != content {
				t.Errorf("%s: %q was replaced by %q", row, content, rows[row])
			}
		}
	}
}

func TestClientPinsCA(t *testing.T) {
	ours := openCA(t, storetest.Open(t))
	other := openCA(t, storetest.Open(t))
	ln, err := tls.Listen("tcp", "127.0.0.1:0", ours.TLSConfig(func() ([]string, []net.IP) {
		return []string{"box.lan"}, []net.IP{net.IPv4(127, 0, 0, 1)}
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			conn.(*tls.Conn).Handshake()
			conn.Close()
		}
	}()

	for _, c := range []struct {
		name, dial string
		pin        auth.Hash
		max        uint16
		want       string
	}{
		{"our name", auth.ServerName, ours.Hash(), 0, ""},
		{"its own name", "box.lan", ours.Hash(), 0, ""},
		{"its address", "127.0.0.1", ours.Hash(), 0, ""},
		{"a foreign name", "evil.example", ours.Hash(), 0, "not evil.example"},
		{"another CA", auth.ServerName, other.Hash(), 0, "not the pinned CA"},
		{"old TLS", auth.ServerName, ours.Hash(), tls.VersionTLS12, "protocol version"},
	} {
		conn, err := tls.Dial("tcp", ln.Addr().String(), pinned(c.dial, c.pin, c.max))
		if err == nil {
			conn.Close()
		}
		if (c.want == "" && err != nil) || (c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want))) {
			t.Errorf("%s: got error %v, want %q in it", c.name, err, c.want)
		}
	}
}

func TestServerCertificateRenewsItself(t *testing.T) {
	ca := openCA(t, storetest.Open(t))
	synctest.Test(t, func(t *testing.T) {
		cfg := ca.TLSConfig(func() ([]string, []net.IP) { return nil, nil })
		serial := func() string {
			cert, err := cfg.GetCertificate(nil)
			if err != nil {
				t.Fatal(err)
			}
			if left := time.Until(cert.Leaf.NotAfter); left < 121*24*time.Hour {
				t.Errorf("handed out a certificate with %v left", left)
			}
			return cert.Leaf.SerialNumber.String()
		}

		first := serial()
		time.Sleep(200 * 24 * time.Hour)
		if serial() != first {
			t.Error("renewed before two thirds of its life were over")
		}

		time.Sleep(50 * 24 * time.Hour)
		if serial() == first {
			t.Error("not renewed after two thirds of its life")
		}
	})
}

// pinned is what a client does: it trusts a chain that contains the pinned CA.
func pinned(name string, pin auth.Hash, max uint16) *tls.Config {
	return &tls.Config{
		ServerName: name, MaxVersion: max,
		InsecureSkipVerify: true, // replaced by:
		VerifyConnection: func(cs tls.ConnectionState) error {
			roots := x509.NewCertPool()
			for _, c := range cs.PeerCertificates[1:] {
				if sha256.Sum256(c.Raw) == pin {
					roots.AddCert(c)
				}
			}

			_, err := cs.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, DNSName: name})
			if errors.As(err, new(x509.UnknownAuthorityError)) {
				return fmt.Errorf("not the pinned CA: %w", err)
			}
			return err
		},
	}
}

func openCA(t *testing.T, db table.Store) *auth.CA {
	t.Helper()
	ca, err := auth.OpenCA(db)
	if err != nil {
		t.Fatal(err)
	}
	return ca
}
