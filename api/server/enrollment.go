package server

import (
	"context"
	"net"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/internal/lazy"
)

// Enrollment controls which cells belong to the cluster. All methods can be
// called concurrently.
type Enrollment interface {
	// Join admits a cell that has a join token.
	Join(r api.JoinRequest) (api.JoinResponse, error)

	// RenewCertificate issues a certificate (PEM) for a cell's signing
	// request.
	RenewCertificate(cell string, csr []byte) ([]byte, error)

	// RenewExpiredCertificate is RenewCertificate for a caller that is not authenticated, except by r.
	RenewExpiredCertificate(cell string, r api.LateRenewal) ([]byte, error)

	// Membership returns the current cluster membership data for a cell.
	// ConfirmKeyring records that the cell uses the gossip keyring of a
	// revision.
	Membership(cell string) (api.Membership, error)
	ConfirmKeyring(cell string, revision uint64)

	// Changed returns a channel that is closed when the result of Membership or JoinTokens next changes. Get the
	// channel before calling these methods.
	Changed() <-chan struct{}

	// RevokeCell removes a cell from the cluster. RotateGossipKey replaces the gossip encryption key, and returns when
	// all reachable cells use the new key.
	RevokeCell(cell string) (api.CellRevocation, error)
	RotateGossipKey(ctx context.Context) (api.GossipKeyRotation, error)

	JoinTokens() []api.JoinTokenStatus // oldest first
	CreateJoinToken(api.JoinTokenRequest) (api.NewJoinToken, error)
	RevokeJoinToken(id string) error
}

// cellID matches valid cell IDs, which appear in paths, gossip and output.
var cellID = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)

func (s *server) joinCell(c *gin.Context, r api.JoinRequest) (api.JoinResponse, error) {
	if !cellID().MatchString(r.Cell) {
		return api.JoinResponse{},
			app.Invalid("invalid cell ID %.100q: use 1 to 128 letters, digits, dots, - and _, starting with a letter or digit", r.Cell)
	}
	r.Token = bearerToken(c.GetHeader("Authorization"))
	r.RemoteAddr, _, _ = net.SplitHostPort(c.Request.RemoteAddr)
	auditOf(c).subject = r.Cell + " at " + r.RemoteAddr
	return s.cfg.Enrollment.Join(r)
}

func (s *server) renewCertificate(c *gin.Context, r api.CertificateRenewal) (api.CertificateRenewal, error) {
	cert, err := s.cfg.Enrollment.RenewCertificate(c.Param("id"), []byte(r.CSR))
	return api.CertificateRenewal{Certificate: string(cert)}, err
}

func (s *server) renewExpiredCertificate(c *gin.Context, r api.LateRenewal) (api.CertificateRenewal, error) {
	r.RemoteAddr, _, _ = net.SplitHostPort(c.Request.RemoteAddr)
	cert, err := s.cfg.Enrollment.RenewExpiredCertificate(c.Param("id"), r)
	return api.CertificateRenewal{Certificate: string(cert)}, err
}

// membershipInterval is the least average time between updates of a cell's
// membership. It is short because key rotation waits for every cell.
const membershipInterval = 5 * time.Millisecond

func (s *server) watchMembership(c *gin.Context) {
	id := c.Param("id")
	s.watch(c, s.cellStream, watchSource{
		changed:  s.cfg.Enrollment.Changed,
		get:      func() (any, error) { return s.cfg.Enrollment.Membership(id) },
		interval: membershipInterval,
	})
}

func (s *server) confirmKeyring(c *gin.Context, r api.KeyringConfirmation) error {
	s.cfg.Enrollment.ConfirmKeyring(c.Param("id"), r.Revision)
	return nil
}

func (s *server) revokeCell(c *gin.Context) (api.CellRevocation, error) {
	r, err := s.cfg.Enrollment.RevokeCell(c.Param("id"))
	if err == nil {
		s.emit(app.Event{Kind: app.EventCellRevoked, Cell: c.Param("id"), Actor: callerOf(c).Actor(), Message: "it was removed from the cluster"})
	}
	return r, err
}

func (s *server) rotateGossipKey(c *gin.Context) (api.GossipKeyRotation, error) {
	return s.cfg.Enrollment.RotateGossipKey(c.Request.Context())
}

func (s *server) listJoinTokens(*gin.Context) ([]api.JoinTokenStatus, error) {
	return s.cfg.Enrollment.JoinTokens(), nil
}

func (s *server) createJoinToken(c *gin.Context, r api.JoinTokenRequest) (api.NewJoinToken, error) {
	if r.TTL == 0 && r.Brain {
		r.TTL = app.Duration(api.BrainTokenTTL)
	} else if r.TTL == 0 {
		r.TTL = app.Duration(api.DefaultJoinTokenTTL)
	}
	r.Owner = callerOf(c).Owner()
	return s.cfg.Enrollment.CreateJoinToken(r)
}

func (s *server) revokeJoinToken(c *gin.Context) error {
	return s.cfg.Enrollment.RevokeJoinToken(c.Param("id"))
}
