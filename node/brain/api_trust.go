package brain

import (
	"context"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/app/wire"
	"lattice/auth"
	"lattice/scheduler"
)

// cellsAPI implements api.Cells. It adds a check for revoked cells to the
// scheduler's.
type cellsAPI struct {
	*scheduler.Scheduler
	l *leader
}

// Cells returns the cells, along with the routers' reports about the private network.
func (a cellsAPI) Cells() []app.Cell {
	cells := a.Scheduler.Cells()
	a.l.tunnels.AddUnreachable(cells, a.l.sched.NetworkPeers())
	return cells
}

// Report ignores the instances of a revoked cell. Such a cell's last report can arrive after the revocation and would
// otherwise be shown forever.
func (a cellsAPI) Report(r wire.CellReport) error {
	err := a.Scheduler.Report(r)
	if err == nil && !a.l.allowed(r.Cell) {
		err = a.Scheduler.Report(wire.CellReport{Cell: r.Cell})
	}

	_, wasInDoubt := a.l.inDoubt.LoadAndDelete(r.Cell)
	wasDisconnected := a.l.reports.recordReport(r.Cell, time.Now())
	if wasInDoubt || wasDisconnected {
		a.l.cellsChanged.Notify()
	}
	return err
}

// trustAPI serves the API for joining, certificates, join tokens and gossip
// keys.
type trustAPI struct{ l *leader }

// maxGossipSeeds is the number of member addresses sent to a cell.
const maxGossipSeeds = 5

func (t trustAPI) Join(r api.JoinRequest) (api.JoinResponse, error) {
	if err := t.l.checkCellID(r.Cell, r.RemoteAddr); err != nil {
		return api.JoinResponse{}, err
	}

	cert, err := t.l.secrets.Join(t.l.ca, r.Token, r.Cell, []byte(r.CSR), t.l.cfg.CertificateLife)
	if err != nil {
		return api.JoinResponse{}, err
	}

	t.l.admit(context.Background(), r.Cell, r.RemoteAddr)
	t.l.log.Info("cell joined", "cell", r.Cell, "addr", r.RemoteAddr)
	return api.JoinResponse{Certificate: string(cert), Membership: t.l.membership()}, nil
}

// checkCellID returns an error if another cell with this ID is alive or slow at another
// address: a join token must not allow taking over an existing cell.
func (l *leader) checkCellID(id, addr string) error {
	if l.isBrain(id) {
		return app.Invalid("%s is the name of a brain, or the ID of the cell in a brain's own process: choose another --cell-id", id)
	}
	if at := l.holder(id).Address; at != "" && at != addr {
		return app.Invalid("a cell %s is already running at %s: choose another --cell-id, or stop the other cell first", id, at)
	}
	return nil
}

// holder returns where a cell is alive or slow, or zero if it is neither.
func (l *leader) holder(id string) api.Holder {
	if c, ok := l.presence.Cell(id); ok && l.allowed(id) && (c.State == app.CellAlive || c.Slow()) {
		return api.Holder{Address: c.Address, Slow: c.Slow()}
	}
	return api.Holder{}
}

func (t trustAPI) RenewCertificate(cell string, csr []byte) ([]byte, error) {
	return t.l.secrets.Renew(t.l.ca, cell, csr, t.l.cfg.CertificateLife)
}

// RenewExpiredCertificate always renews a brain's certificate, because a brain's disk has the keys of the cluster
// anyway.
func (t trustAPI) RenewExpiredCertificate(cell string, r api.LateRenewal) ([]byte, error) {
	l := t.l
	var last *x509.Certificate
	cert, err := l.secrets.RenewLate(l.ca, cell, r, l.cfg.CertificateLife, func(shown *x509.Certificate) error {
		last = shown
		if l.isBrain(cell) {
			return nil
		}
		if err := auth.CheckLateRenewal(last, l.cfg.RenewExpired, time.Now()); err != nil {
			return err
		}
		return l.checkCellID(cell, r.RemoteAddr)
	})
	if err != nil {
		return nil, err
	}

	l.journal.Emit(app.Event{
		Kind:  app.EventCellRenewed,
		Cell:  cell,
		Actor: app.ActorCell.Named(cell),
		Index: app.NoIndex,
		Message: fmt.Sprintf(
			"from %s, with the key of a certificate whose end date is %s UTC", r.RemoteAddr, last.NotAfter.UTC().Format(time.DateTime)),
	})
	return cert, nil
}

func (t trustAPI) Membership(cell string) (api.Membership, error) {
	if !t.l.allowed(cell) {
		return api.Membership{}, app.Unauthorized("cell %s is no longer in the cluster", cell)
	}
	m := t.l.membership()
	m.Holder = t.l.holder(cell)
	return m, nil
}

// membership returns the information that a cell needs to take part in the
// cluster.
func (l *leader) membership() api.Membership {
	m := storedMembership(l.ca, l.secrets, l.cfg.Domain)
	m.Gossip = []string{l.members.Addr()}
	for _, other := range l.members.Members() {
		if other.Address != m.Gossip[0] && len(m.Gossip) < maxGossipSeeds {
			m.Gossip = append(m.Gossip, other.Address)
		}
	}
	return m
}

// storedMembership returns a membership without the addresses of members.
func storedMembership(ca *auth.CA, secrets *auth.Secrets, domain string) api.Membership {
	ring := secrets.Keyring()
	hash := ca.Hash()
	return api.Membership{
		Cluster: hex.EncodeToString(hash[:8]),
		Domain:  domain,
		CA:      string(ca.PEM()),
		Keyring: api.Keyring{Revision: ring.Revision, Keys: ring.PrimaryFirst()},
	}
}

func (t trustAPI) ConfirmKeyring(cell string, revision uint64) { t.l.keys.Confirm(cell, revision) }

func (t trustAPI) RotateGossipKey(ctx context.Context) (api.GossipKeyRotation, error) {
	return t.l.keys.RotateGossipKey(ctx)
}

func (t trustAPI) Changed() <-chan struct{} { return t.l.secrets.Changed() }

// RevokeCell also starts a rotation of the gossip key, which the KeyRotator continues.
func (t trustAPI) RevokeCell(cell string) (api.CellRevocation, error) {
	if t.l.isBrain(cell) && !t.l.quorum.Single() {
		return api.CellRevocation{}, app.WithRemedies(app.Invalid("%s is a brain and can't be revoked", cell),
			app.NewRemedy("makes that possible", "brain", "remove", cell))
	}
	if t.l.isBrain(cell) {
		return api.CellRevocation{},
			app.Invalid("%s is the cell in the brain's own process and can't be revoked: "+
				"to run the brain without a cell, use 'lattice brain' instead of 'lattice up'",
				cell)
	}

	tokens, err := t.l.secrets.Revoke(cell)
	if err != nil {
		return api.CellRevocation{}, err
	}
	if err := t.l.sched.CloseTunnel(cell); err != nil {
		return api.CellRevocation{}, fmt.Errorf("%s is revoked, but not yet excluded from the private network: try again: %w", cell, err)
	}

	t.l.log.Warn("cell revoked", "cell", cell)
	return api.CellRevocation{Cell: cell, Tokens: append([]string{}, tokens...)}, nil
}

func (t trustAPI) JoinTokens() []api.JoinTokenStatus {
	var all []api.JoinTokenStatus
	for _, token := range t.l.secrets.Tokens() {
		all = append(all, tokenStatus(token))
	}
	return all
}

func (t trustAPI) CreateJoinToken(r api.JoinTokenRequest) (api.NewJoinToken, error) {
	create := t.l.secrets.CreateToken
	if r.Brain {
		create = t.l.secrets.CreateBrainToken
	}
	token, secret, err := create(r.Owner, time.Duration(r.TTL), r.Uses)
	if err != nil {
		return api.NewJoinToken{}, err
	}

	// The cluster only opens for a request that is valid.
	note, err := t.l.openForJoining()
	if err != nil {
		return api.NewJoinToken{}, errors.Join(err, t.l.secrets.RevokeToken(token.ID))
	}
	return api.NewJoinToken{
		JoinTokenStatus: tokenStatus(token),
		Token:           auth.Token{CA: t.l.ca.Hash(), Secret: secret}.Reveal(),
		CA:              string(t.l.ca.PEM()),
		Note:            note,
	}, nil
}

func (t trustAPI) RevokeJoinToken(id string) error { return t.l.secrets.RevokeToken(id) }

func tokenStatus(t auth.JoinToken) api.JoinTokenStatus {
	return api.JoinTokenStatus{
		ID:        t.ID,
		State:     t.State(time.Now()),
		CreatedAt: t.Created,
		ExpiresAt: t.Expires,
		Uses:      t.Uses,
		Used:      t.Used,
		Cells:     append([]string{}, t.Cells...),
		Brain:     t.Brain,
		Owner:     t.Owner,
	}
}
