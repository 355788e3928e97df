package auth

import (
	"crypto/tls"
	"fmt"
	"sync"
	"sync/atomic"

	"lattice/api"
	"lattice/internal/atomicfile"
	"lattice/internal/salvage"
)

// A CredentialsFile has everything a cell needs to restart without a brain: certificate, key, and the last known state
// of the cluster. The content is secret.
type CredentialsFile struct {
	URL         string   `json:"url"`
	CAHash      string   `json:"ca_hash"` // hexadecimal
	Cell        string   `json:"cell"`
	Certificate string   `json:"certificate"`      // PEM
	Key         string   `json:"key"`              // PEM; not a Secret, which would be written masked
	Brain       string   `json:"brain,omitempty"`  // the brain's gossip address when URL last worked; empty: the first of Gossip
	Brains      []string `json:"brains,omitempty"` // URLs of all brains, if there are several
	api.Membership

	Superseded []string `json:"superseded,omitempty"` // IDs of the stores that the cell refuses; see app.Term
}

// Credentials store a cell's certificate and membership, and are safe for concurrent use.
type Credentials struct {
	mu   sync.Mutex // held while a change is made and written
	path string     // of the file; empty: in memory only
	file CredentialsFile
	cert atomic.Pointer[tls.Certificate]
}

// OpenCredentials reads the credentials stored at path. If nothing is stored there, the result has an empty URL.
func OpenCredentials(path string) (*Credentials, error) {
	c := &Credentials{path: path}
	err := atomicfile.ReadJSON(path, &c.file)
	if err == nil && c.file.Certificate != "" {
		err = c.load(c.file)
	}
	if err != nil {
		return nil, fmt.Errorf("read the cell's credentials in %s: %w; run %s and join again with a new token",
			path, err, salvage.MoveCommand(path))
	}
	return c, nil
}

// NewCredentials returns credentials that are not stored on disk.
func NewCredentials(file CredentialsFile) (*Credentials, error) {
	c := &Credentials{}
	return c, c.Update(func(f *CredentialsFile) { *f = file })
}

// SaveAt writes the credentials to path, now and after each change.
func (c *Credentials) SaveAt(path string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := atomicfile.WriteJSON(path, c.file); err != nil {
		return err
	}
	c.path = path
	return nil
}

// Get returns the current credentials.
func (c *Credentials) Get() CredentialsFile {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.file
}

// Certificate returns the cell's certificate, or nil if the cell has no certificate.
func (c *Credentials) Certificate() *tls.Certificate { return c.cert.Load() }

// Update applies fn to the credentials, and returns when the result is on disk.
func (c *Credentials) Update(fn func(*CredentialsFile)) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	next := c.file
	fn(&next)
	if c.path != "" {
		if err := atomicfile.WriteJSON(c.path, next); err != nil {
			return err
		}
	}

	c.file = next
	return c.load(next)
}

// UpdateInMemory applies fn, which must not change the certificate. The next Update saves the result.
func (c *Credentials) UpdateInMemory(fn func(*CredentialsFile)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fn(&c.file)
}

func (c *Credentials) load(j CredentialsFile) error {
	cert, err := KeyPair([]byte(j.Certificate), Secret(j.Key))
	if err != nil {
		return err
	}
	c.cert.Store(cert)
	return nil
}

// UnusableReason returns why the cell can't rejoin with these credentials, or "" if the credentials are usable. ca is
// the hash of the CA in the cell's join token, or "" if there is no token.
func (c *Credentials) UnusableReason(cell, ca string) string {
	j := c.Get()
	cert := c.Certificate()
	switch {
	case cert == nil:
		return "this cell has not joined a cluster yet"
	case j.Cell != cell:
		return fmt.Sprintf("this cell joined as %s, but is now configured as %s", j.Cell, cell)
	case ca != "" && j.CAHash != ca:
		return "the token belongs to a different cluster than the one this cell has joined"
	}
	return ""
}
