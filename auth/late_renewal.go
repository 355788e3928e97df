package auth

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"

	"lattice/api"
	"lattice/app"
)

// LateRenewalPeriod is how long after expiry a cell's certificate can still be renewed.
const LateRenewalPeriod = 365 * 24 * time.Hour

// lateRenewalPrefix keeps a signature for a late renewal from meaning anything else.
const lateRenewalPrefix = "lattice late renewal\n"

// NewLateRenewal creates a private key, and a request to renew last for the new key. TLS never accepts an expired
// certificate, so the old key is only good for signing this request.
func NewLateRenewal(last *tls.Certificate) (r api.LateRenewal, key Secret, err error) {
	csr, key, err := NewRequest(CellOf(last.Leaf))
	if err != nil {
		return r, "", err
	}

	r = api.LateRenewal{Certificate: string(encodePEM(pemCertificate, last.Leaf.Raw)), CSR: string(csr)}
	hash := sha256.Sum256([]byte(lateRenewalPrefix + r.CSR))
	if r.Signature, err = last.PrivateKey.(crypto.Signer).Sign(rand.Reader, hash[:], crypto.SHA256); err != nil {
		return r, "", fmt.Errorf("sign the request for a certificate: %w", err)
	}
	return r, key, nil
}

// CheckLateRenewal returns app.ErrUnauthorized unless a cell may renew last, a certificate that is not currently valid.
// enabled is the brain's --renew-expired setting.
func CheckLateRenewal(last *x509.Certificate, enabled bool, now time.Time) error {
	why := "the brain runs with --renew-expired=false"
	if enabled {
		if now.Before(last.NotAfter.Add(LateRenewalPeriod)) {
			return nil
		}
		why = "that is more than a year later"
	}

	when := "expired on " + formatTime(last.NotAfter)
	if now.Before(last.NotAfter) {
		when = fmt.Sprintf("is valid from %s to %s", formatTime(last.NotBefore), formatTime(last.NotAfter))
	}
	return app.Unauthorized("the certificate of the cell %s %s, the brain's clock says %s, and %s: %s",
		CellOf(last), when, formatTime(now), why, again)
}

// RenewLate is like Renew for a cell that authenticates with r, regardless of the certificate's dates. Once the
// certificate is known to be genuine, not revoked and not superseded, may is called and can refuse the renewal by
// returning an error. Other refusals are app.ErrUnauthorized, or app.ErrInvalid for a bad signing request.
func (s *Secrets) RenewLate(ca *CA, cell string, r api.LateRenewal, life time.Duration, may func(*x509.Certificate) error) ([]byte, error) {
	last, join := ca.signerOf(cell, r)
	if last == nil {
		return nil, app.Unauthorized("the request is not signed with the key of a certificate of cell %.100q", cell)
	}
	if _, err := s.state.Load().renewable(cell, join, last); err != nil {
		return nil, err
	}
	if err := may(last); err != nil {
		return nil, err
	}

	cert, until, err := ca.cell([]byte(r.CSR), cell, join, life)
	if err != nil {
		return nil, err
	}

	err = s.update(func(st *state) error {
		a, err := st.renewable(cell, join, last)
		if err != nil {
			return err
		}

		a.Until, a.Superseded = until, last.NotAfter // last stays renewable, as the response may get lost
		if until.Before(last.NotAfter) {             // the clock was set back
			a.Superseded = until
		}
		st.Cells[cell] = a
		return nil
	})
	if err != nil {
		return nil, err
	}
	return cert, nil
}

// renewable is enrolled for a late renewal of last.
func (st *state) renewable(cell, join string, last *x509.Certificate) (enrollment, error) {
	a, err := st.enrolled(cell, join)
	if err == nil && last.NotAfter.Before(a.Superseded) {
		err = app.Unauthorized("the cell %s has used a later certificate than this one, which may be from a copy of its disk: %s", cell, again)
	}
	return a, err
}

// signerOf returns the certificate in r and the enrollment ID. The result is nil unless this CA issued the certificate
// to the cell, and r is signed with the certificate's key.
func (ca *CA) signerOf(cell string, r api.LateRenewal) (_ *x509.Certificate, join string) {
	block, _ := pem.Decode([]byte(r.Certificate))
	if block == nil {
		return nil, ""
	}

	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil || cert.CheckSignatureFrom(ca.cert) != nil {
		return nil, ""
	}

	id, join, ok := parseCellURI(cert)
	if !ok || id != cell || cert.CheckSignature(x509.ECDSAWithSHA256, []byte(lateRenewalPrefix+r.CSR), r.Signature) != nil {
		return nil, ""
	}
	return cert, join
}
