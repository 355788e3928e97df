package brain

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/internal/table"
	"lattice/node/cell"
	"lattice/node/replica/peer"
	"lattice/node/replica/state"
)

// enrollPath is where the leader issues a certificate to another brain.
const enrollPath = "/enroll"

const (
	enrollTimeout = 10 * time.Second
	maxPEMBytes   = 16 << 10 // of a certificate or a signing request
)

// openCredentials sets b.credentials. A single brain begins its first term for that, and enrolls itself. A member of a
// group has the credentials on disk, and so starts without a leader.
func (b *brain) openCredentials(ctx context.Context) (err error) {
	b.link.Enroll = b.enrollAgain
	b.peers.Mux.HandleFunc("POST "+enrollPath, b.serveEnrollment)
	if b.quorum.Single() {
		l, err := b.campaign(ctx)
		if err != nil {
			return err
		}
		b.credentials, err = b.enroll(l.ca, l.secrets, l.cfg.Domain)
		return err
	}

	path := cell.CredentialsPath(b.cfg.Common)
	if b.credentials, err = auth.OpenCredentials(path); err == nil && b.credentials.UnusableReason(b.node, "") == "" {
		return nil
	}

	b.log.Warn("this brain's certificate is missing or damaged, asking the leader for a new one", "file", path)
	if b.credentials, err = b.provisionalCredentials(); err != nil {
		return fmt.Errorf("replace %s: %w", path, err)
	}
	return b.saveCredentials()
}

// provisionalCredentials are enough to gossip. The leader rejects their certificate, which enrollAgain then replaces.
func (b *brain) provisionalCredentials() (*auth.Credentials, error) {
	rows, err := state.ReadCopy(b.dir)
	if err != nil {
		return nil, err
	}

	ca, err := auth.ReadCA(rows)
	if err != nil {
		return nil, err
	}

	secrets, err := auth.OpenSecrets(discardWrites{rows})
	if err != nil {
		return nil, err
	}
	return b.enroll(ca, secrets, b.cfg.Domain)
}

type discardWrites struct{ state.Copy }

func (discardWrites) Write(table.Batch) error { return nil }

// saveCredentials must be called before a single brain becomes one of several.
func (b *brain) saveCredentials() error {
	if err := b.credentials.SaveAt(cell.CredentialsPath(b.cfg.Common)); err != nil {
		return fmt.Errorf("save this brain's certificate: %w", err)
	}
	return nil
}

// enroll returns new credentials for this brain's node, which needs no token. They are only in memory.
func (b *brain) enroll(ca *auth.CA, secrets *auth.Secrets, domain string) (*auth.Credentials, error) {
	csr, key, err := auth.NewRequest(b.node)
	if err != nil {
		return nil, err
	}

	cert, err := secrets.JoinLocal(ca, b.node, csr, b.cfg.CertificateLife)
	if err != nil {
		return nil, err
	}

	hash := ca.Hash()
	return auth.NewCredentials(auth.CredentialsFile{
		URL:         "https://" + b.apiAddress(),
		CAHash:      hex.EncodeToString(hash[:]),
		Cell:        b.node,
		Certificate: string(cert),
		Key:         string(key),
		Membership:  storedMembership(ca, secrets, domain),
	})
}

// enrollAgain is cell.Link.Enroll.
func (b *brain) enrollAgain(ctx context.Context, csr []byte) ([]byte, error) {
	if l := b.leader.Load(); l != nil {
		return l.secrets.JoinLocal(l.ca, b.node, csr, l.cfg.CertificateLife)
	}

	all, _ := b.quorum.Brains()
	to := app.LeaderOf(all)
	if to.Name == "" || to.Name == b.node {
		return nil, app.ErrNoLeader
	}

	ctx, cancel := context.WithTimeout(ctx, enrollTimeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, peer.URL(to, enrollPath), bytes.NewReader(csr))
	if err != nil {
		return nil, err
	}

	resp, err := b.peers.Client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("the leader %s is %w: %v", to.Name, app.ErrUnavailable, err)
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(io.LimitReader(resp.Body, maxPEMBytes))
	if err != nil || resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("a certificate from the leader %s is %w: %s", to.Name, app.ErrUnavailable, bytes.TrimSpace(body))
	}
	return body, nil
}

// serveEnrollment answers enrollAgain of another brain.
func (b *brain) serveEnrollment(w http.ResponseWriter, r *http.Request) {
	l := b.leader.Load()
	name := peer.Caller(r)
	csr, err := io.ReadAll(io.LimitReader(r.Body, maxPEMBytes))
	var cert []byte

	switch {
	case l == nil:
		err = app.ErrNoLeader
	case !b.isBrain(name):
		err = fmt.Errorf("%s is no longer a brain", name)
	case err == nil:
		cert, err = l.secrets.JoinLocal(l.ca, name, csr, l.cfg.CertificateLife)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_, _ = w.Write(cert) // if that fails, it asks again
}
