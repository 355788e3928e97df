// Package acmetest runs the peers of ACME for tests: Let's Encrypt's test CA, Pebble, and the name server Knot.
package acmetest

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"

	"lattice/test/porttest"
)

// A CA is a running Pebble.
type CA struct {
	URL       string         // the URL of the ACME directory
	Trust     *x509.CertPool // verifies the URL
	TrustFile string         // a file with the certificates of Trust
	Roots     *x509.CertPool // verifies the issued certificates
}

// StartCA starts a CA that asks resolver by TCP, and looks for challenges at the two ports.
func StartCA(t *testing.T, resolver string, httpPort, tlsPort int) CA {
	t.Helper()
	os.Setenv("PEBBLE_VA_NOSLEEP", "1")       // t.Setenv would rule out parallel tests
	os.Setenv("PEBBLE_WFE_NONCEREJECT", "10") // percent: a client must bear that
	quiet := log.New(io.Discard, "", 0)
	store := db.NewMemoryStore()
	signer := ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {Description: "default"}})
	validator := va.New(quiet, httpPort, tlsPort, false, resolver, store)
	front := wfe.New(quiet, store, validator, signer, []string{"pebble.test"}, false, false, 1, 1)
	s := httptest.NewTLSServer(front.Handler())
	t.Cleanup(s.Close)

	c := CA{URL: s.URL + wfe.DirectoryPath, Trust: x509.NewCertPool(), Roots: x509.NewCertPool()}
	c.Trust.AddCert(s.Certificate())
	c.Roots.AddCert(signer.GetRootCert(0).Cert)
	c.TrustFile = WriteFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
	return c
}

// WriteFile returns the path of a new file, which is executable.
func WriteFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// Secret belongs to the TSIG key "lattice", with the algorithm hmac-sha256.
const Secret = "c2VjcmV0IG9mIHRoZSB0ZXN0cyBvZiBMYXR0aWNlISE="

// A NameServer is the address of a running Knot.
type NameServer string

// StartNameServer serves zones, which have their records in the format of zone files, without SOA and NS. The key may
// change the zone named open, and no other.
func StartNameServer(t *testing.T, open string, zones map[string]string) NameServer {
	t.Helper()
	knotd, _ := exec.LookPath("knotd")
	knotd, err := exec.LookPath(cmp.Or(knotd, "/usr/sbin/knotd"))
	if err != nil {
		t.Skip("needs the Debian package knot")
	}

	dir, err := os.MkdirTemp("", "knot") // short enough for the path of a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })

	port := porttest.Reserve(t)
	config := fmt.Sprintf(`server:
  listen: 127.0.0.1@%d
  rundir: %q
database:
  storage: %[2]q
key:
  - id: lattice
    algorithm: hmac-sha256
    secret: %[3]s
acl:
  - id: update
    key: lattice
    action: update
zone:
`, port, dir, Secret)

	for zone, records := range zones {
		file := WriteFile(t, "$TTL 60\n@ SOA ns.invalid. admin 1 60 60 60 60\n@ NS ns."+zone+".\nns AAAA ::1\n"+records+"\n")
		config += fmt.Sprintf("  - domain: %s\n    file: %q\n", zone, file)
		if zone == open {
			config += "    acl: update\n"
		}
	}

	cmd := exec.Command(knotd, "-c", WriteFile(t, config))
	cmd.Stdout = t.Output()
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })

	s := NameServer(fmt.Sprint("127.0.0.1:", port))
	deadline := time.Now().Add(time.Minute)
	for zone := range zones {
		for {
			if _, err := s.resolver().LookupNS(t.Context(), zone+"."); err == nil {
				break
			} else if time.Now().After(deadline) {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Millisecond)
		}
	}

	return s
}

// TXT returns the texts that a name has.
func (s NameServer) TXT(name string) []string {
	texts, _ := s.resolver().LookupTXT(context.Background(), name+".")
	return texts
}

func (s NameServer) resolver() *net.Resolver {
	return &net.Resolver{
		PreferGo: true,
		Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", string(s))
		},
	}
}
