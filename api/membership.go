package api

import (
	"time"

	"lattice/app"
)

// ServerName is the DNS name in the certificate of every brain, regardless of the brain's address.
const ServerName = "brain.lattice.internal"

// A JoinRequest asks to admit a cell to the cluster.
type JoinRequest struct {
	Cell    string `json:"cell"` // ID of the cell
	Version string `json:"version"`
	CSR     string `json:"csr"` // certificate signing request (PEM)

	Token      string `json:"-"` // join token, set by the server
	RemoteAddr string `json:"-"` // IP address of the cell, set by the server
}

// A JoinResponse holds everything that a cell needs to take part in the cluster, including secrets.
type JoinResponse struct {
	Certificate string `json:"certificate"` // of the cell (PEM)
	Membership
}

// A Membership holds everything that a cell needs to communicate with other members, including secrets.
type Membership struct {
	Cluster string   `json:"cluster"` // name of the gossip cluster
	Domain  string   `json:"domain"`
	CA      string   `json:"ca,omitempty"` // of the cluster (PEM)
	Gossip  []string `json:"gossip"`       // host:port of members to contact
	Keyring Keyring  `json:"ring"`
	Holder  Holder   `json:"holder,omitzero"` // of the cell's ID
}

// A Holder is the machine that the brain currently takes for a cell. Copies of the cell's disk have the same certificate.
type Holder struct {
	Address string `json:"address"`        // IP address; empty if the cell is neither alive nor slow
	Slow    bool   `json:"slow,omitempty"` // Lattice runs there, but doesn't respond
}

// A Keyring has the encryption keys for gossip (AES-256). The first key
// encrypts; all keys decrypt.
type Keyring struct {
	Revision uint64   `json:"revision"` // grows with each change
	Keys     [][]byte `json:"keys"`     // in base64
}

// A KeyringConfirmation tells the brain which gossip keyring a cell uses.
type KeyringConfirmation struct {
	Revision uint64 `json:"revision"` // the keyring's revision
}

// A CertificateRenewal carries a certificate signing request, or in the
// response, the certificate. Both are PEM.
type CertificateRenewal struct {
	CSR         string `json:"csr,omitempty"`         // in the request
	Certificate string `json:"certificate,omitempty"` // in the response
}

// A LateRenewal asks for a new certificate when the cell has no valid certificate. A signature proves that the cell has
// the key of the last certificate.
type LateRenewal struct {
	Certificate string `json:"certificate"` // the last certificate (PEM)
	CSR         string `json:"csr"`         // certificate signing request for a new key (PEM)
	Signature   []byte `json:"signature"`   // ECDSA with SHA-256, of "lattice late renewal", a newline and the CSR; in base64

	RemoteAddr string `json:"-"` // IP address of the cell, set by the server
}

// A CellRevocation is the result of revoking a cell.
type CellRevocation struct {
	Cell   string   `json:"cell"`
	Tokens []string `json:"tokens"` // IDs of join tokens that were revoked so that the cell can't rejoin
}

// A GossipKeyRotation is the result of replacing the gossip key.
type GossipKeyRotation struct {
	Cells   []string     `json:"cells"`   // cells that use the new key
	Missing []string     `json:"missing"` // cells that did not confirm in time, and will get the key on their return
	Took    app.Duration `json:"took"`    // duration of the rotation
}

// DefaultJoinTokenTTL is the lifetime of join tokens by default.
const DefaultJoinTokenTTL = 24 * time.Hour

// A JoinTokenRequest creates a join token.
type JoinTokenRequest struct {
	Owner app.Owner `json:"-"` // set by the server to the calling user

	TTL  app.Duration `json:"ttl"`  // 0: DefaultJoinTokenTTL
	Uses int          `json:"uses"` // number of cells that can join; 0: no limit

	// Brain asks for a token that admits a single brain and no cells. The token is valid for at most 10 minutes.
	Brain bool `json:"brain,omitempty"`
}

// A JoinTokenStatus is a join token without the secret.
type JoinTokenStatus struct {
	Owner app.Owner `json:"owner,omitzero"` // the token is revoked when this user is no longer an admin

	ID        string    `json:"id"`
	State     string    `json:"state"` // valid, expired, used up or revoked
	CreatedAt time.Time `json:"created_at"`
	ExpiresAt time.Time `json:"expires_at"`
	Uses      int       `json:"uses"`            // number of cells that can join; 0: no limit
	Used      int       `json:"used"`            // number of cells that have joined
	Cells     []string  `json:"cells"`           // the cells that joined with the token
	Brain     bool      `json:"brain,omitempty"` // the token is for a brain
}

// A NewJoinToken is a join token including the secret, which can't be retrieved again.
type NewJoinToken struct {
	JoinTokenStatus
	Token string `json:"token"`        // the secret
	CA    string `json:"ca,omitempty"` // the cluster's CA certificate (PEM), with which other programs can verify the brain

	// Note says that the token has opened the cluster to other machines. It is empty if the cluster was open already.
	Note string `json:"note,omitempty"`
}
