package auth_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/auth"
	"lattice/store/storetest"
)

const day = 24 * time.Hour

// certificate returns the key pair that issue gets for a new key of cell c1.
func (c cluster) certificate(issue func(ca *auth.CA, cell string, csr []byte, life time.Duration) ([]byte, error)) *tls.Certificate {
	c.Helper()
	csr, key, err1 := auth.NewRequest("c1")
	cert, err2 := issue(c.ca, "c1", csr, life)
	pair, err3 := auth.KeyPair(cert, key)
	if err := errors.Join(err1, err2, err3); err != nil {
		c.Fatal(err)
	}
	return pair
}

// renewLate renews last as the cell with this ID. change may tamper with the request.
func (c cluster) renewLate(cell string, last *tls.Certificate, change func(*api.LateRenewal)) (*tls.Certificate, error) {
	c.Helper()
	r, key, err := auth.NewLateRenewal(last)
	if err != nil {
		c.Fatal(err)
	}
	if change != nil {
		change(&r)
	}

	cert, err := c.RenewLate(c.ca, cell, r, life, func(last *x509.Certificate) error { return auth.CheckLateRenewal(last, true, time.Now()) })
	if err != nil {
		return nil, err
	}
	return auth.KeyPair(cert, key)
}

func TestExpiredCertificateIsRenewedForAYear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		first := c.certificate(c.JoinLocal)
		time.Sleep(life + 364*day)
		c.token(time.Hour, 0) // a change, which prunes
		_, _, err := c.Cell(first.Leaf)
		refused(t, err, "expired on")
		refused(t, auth.CheckLateRenewal(first.Leaf, false, time.Now()), "--renew-expired=false")

		var second *tls.Certificate
		for range 2 { // the first response is lost
			if second, err = c.renewLate("c1", first, nil); err != nil {
				t.Fatal(err)
			}
		}

		if _, _, err := c.Cell(second.Leaf); err != nil {
			t.Errorf("the new certificate: %v", err)
		}

		time.Sleep(life + 365*day)
		_, err = c.renewLate("c1", second, nil)
		refused(t, err, "more than a year")
	})
}

func TestLateRenewalNeedsTheCellsLatestKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, other := newCluster(t), newCluster(t)
		old := c.certificate(c.JoinLocal)
		foreign := other.certificate(other.JoinLocal)
		_, token := c.token(time.Hour, 0)
		c.mustJoin(token, "c2")
		time.Sleep(20 * day)
		c.certificate(c.Renew)
		time.Sleep(20 * day)
		last := c.certificate(c.Renew)
		time.Sleep(100 * day)

		thief, _, err := auth.NewLateRenewal(foreign)
		if err != nil {
			t.Fatal(err)
		}

		for _, tt := range []struct {
			cell   string
			cert   *tls.Certificate
			change func(*api.LateRenewal)
			want   string
		}{
			{"c1", old, nil, "has used a later certificate"},
			{"c1", foreign, nil, "not signed"},
			{"c2", last, nil, "not signed"},
			{"c1", last, func(r *api.LateRenewal) { r.CSR = thief.CSR }, "not signed"},
			{"c1", last, func(r *api.LateRenewal) { r.CSR, r.Signature = thief.CSR, thief.Signature }, "not signed"},
			{"c1", last, func(r *api.LateRenewal) { r.Certificate = string(c.ca.PEM()) }, "not signed"},
		} {
			_, err := c.renewLate(tt.cell, tt.cert, tt.change)
			refused(t, err, tt.want)
		}

		if _, err := c.Revoke("c1"); err != nil {
			t.Fatal(err)
		}

		_, err = c.renewLate("c1", last, nil)
		refused(t, err, "was removed")
		c.certificate(c.JoinLocal)
		_, err = c.renewLate("c1", last, nil)
		refused(t, err, "another machine")
	})
}

// The clock of a synctest bubble starts in 2000, so it is years behind the real one.
func TestClusterSurvivesAWrongClock(t *testing.T) {
	check := func(t *testing.T, ca *auth.CA, server *tls.Config) {
		t.Helper()
		cert, err := server.GetCertificate(nil)
		if err != nil {
			t.Fatal(err)
		}

		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca.PEM())
		if _, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: auth.ServerName}); err != nil {
			t.Errorf("in %d: %v", time.Now().Year(), err)
		}
	}

	none := func() ([]string, []net.IP) { return nil, nil }
	ahead := newCluster(t)
	cell := ahead.certificate(ahead.JoinLocal)
	server := ahead.ca.TLSConfig(none)
	check(t, ahead.ca, server)
	var behind *auth.CA
	db := storetest.Open(t)

	synctest.Test(t, func(t *testing.T) {
		check(t, ahead.ca, server)
		behind = openCA(t, db)
		if _, err := ahead.renewLate("c1", cell, nil); err != nil {
			t.Errorf("renew a certificate from the future: %v", err)
		}
	})
	check(t, behind, behind.TLSConfig(none))

	ahead.token(time.Hour, 0) // a change, long after the end of that certificate
	if ahead.CellCount() != 1 {
		t.Error("the cell was forgotten while the clock was ahead")
	}
}

func FuzzLateRenewal(f *testing.F) {
	db := storetest.Open(f)
	ca, err1 := auth.OpenCA(db)
	s, err2 := auth.OpenSecrets(db)
	csr, _, err3 := auth.NewRequest("c1")
	if err := errors.Join(err1, err2, err3); err != nil {
		f.Fatal(err)
	}

	cert, err := s.JoinLocal(ca, "c1", csr, life)
	if err != nil {
		f.Fatal(err)
	}

	f.Add(string(cert), string(csr), []byte("signature"))
	f.Add(string(ca.PEM()), "", []byte{})
	f.Fuzz(func(t *testing.T, cert, csr string, signature []byte) {
		r := api.LateRenewal{Certificate: cert, CSR: csr, Signature: signature}
		if _, err := s.RenewLate(ca, "c1", r, life, func(*x509.Certificate) error { return nil }); !errors.Is(err, app.ErrUnauthorized) {
			t.Errorf("without the key: got %v", err)
		}
	})
}
