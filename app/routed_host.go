package app

import "time"

// A RoutedHost is a host name that is routed to an app.
type RoutedHost struct {
	Host        string          `json:"host"` // may be a wildcard, such as *.example.com
	App         string          `json:"app"`
	Certificate HostCertificate `json:"certificate"`
}

// A HostCertificate describes the certificate that the leader's router has for a host.
type HostCertificate struct {
	Source    CertificateSource `json:"source"`
	ExpiresAt time.Time         `json:"expires_at,omitzero"` // zero for Lattice's own, and until the ACME CA has issued one
	Error     string            `json:"error,omitempty"`     // why the last request to the ACME CA failed
}

// A CertificateSource says where the certificate for a host comes from.
type CertificateSource string

// Sources of certificates.
const (
	CertificateFromFile CertificateSource = "file"    // the user's own
	CertificateFromACME CertificateSource = "acme"    // requested with the first visit
	CertificateOwn      CertificateSource = "lattice" // from the cluster's CA, which browsers don't trust by default
	CertificateNone     CertificateSource = "none"    // no certificate matches the host
	CertificateNoHTTPS  CertificateSource = "off"     // the router doesn't serve HTTPS
)

// String describes c in a few words.
func (c HostCertificate) String() string {
	until := ", valid until " + c.ExpiresAt.Format(time.DateOnly)
	switch {
	case c.Source == CertificateFromFile:
		return "your own" + until
	case c.Source == CertificateFromACME && !c.ExpiresAt.IsZero():
		return "from ACME" + until
	case c.Source == CertificateFromACME && c.Error != "":
		return "ACME failed: " + c.Error
	case c.Source == CertificateFromACME:
		return "will be requested from ACME on the first HTTPS visit"
	case c.Source == CertificateOwn:
		return "from Lattice's own CA"
	case c.Source == CertificateNoHTTPS:
		return "none, because HTTPS is off"
	}
	return "none"
}
