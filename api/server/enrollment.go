package server

import (
	"context"
	"net"
	"net/http"
	"regexp"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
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

	// Changed returns a channel that is closed at the next change of what
	// Membership and JoinTokens return. Get the channel before calling them.
	Changed() <-chan struct{}

	// RevokeCell removes a cell from the cluster. RotateGossipKey replaces
	// the gossip encryption key and returns when all reachable cells use it.
	RevokeCell(cell string) (api.CellRevocation, error)
	RotateGossipKey(ctx context.Context) (api.GossipKeyRotation, error)

	JoinTokens() []api.JoinTokenStatus // oldest first
	CreateJoinToken(api.JoinTokenRequest) (api.NewJoinToken, error)
	RevokeJoinToken(id string) error
}

// cellID matches valid cell IDs, which appear in paths, gossip and output.
var cellID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)

func (s *server) joinCell(c *gin.Context) {
	var r api.JoinRequest
	if err := readLenient(c, &r); err != nil {
		s.respondError(c, err)
		return
	}
	if !cellID.MatchString(r.Cell) {
		s.respondError(c,
			app.Invalid("invalid cell ID %.100q: use 1 to 128 letters, digits, dots, - and _, starting with a letter or digit", r.Cell))
		return
	}
	r.Token = bearerToken(c.GetHeader("Authorization"))
	r.RemoteAddr, _, _ = net.SplitHostPort(c.Request.RemoteAddr)
	reply, err := s.cfg.Enrollment.Join(r)
	s.respond(c, http.StatusOK, reply, err)
}

func (s *server) renewCertificate(c *gin.Context) {
	var r api.CertificateRenewal
	if err := readLenient(c, &r); err != nil {
		s.respondError(c, err)
		return
	}
	cert, err := s.cfg.Enrollment.RenewCertificate(c.Param("id"), []byte(r.CSR))
	s.respond(c, http.StatusOK, api.CertificateRenewal{Certificate: string(cert)}, err)
}

func (s *server) renewExpiredCertificate(c *gin.Context) {
	var r api.LateRenewal
	if err := readLenient(c, &r); err != nil {
		s.respondError(c, err)
		return
	}
	r.RemoteAddr, _, _ = net.SplitHostPort(c.Request.RemoteAddr)
	cert, err := s.cfg.Enrollment.RenewExpiredCertificate(c.Param("id"), r)
	s.respond(c, http.StatusOK, api.CertificateRenewal{Certificate: string(cert)}, err)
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

func (s *server) confirmKeyring(c *gin.Context) {
	var r api.KeyringConfirmation
	if err := readLenient(c, &r); err != nil {
		s.respondError(c, err)
		return
	}
	s.cfg.Enrollment.ConfirmKeyring(c.Param("id"), r.Revision)
	c.Status(http.StatusNoContent)
}

func (s *server) revokeCell(c *gin.Context) {
	r, err := s.cfg.Enrollment.RevokeCell(c.Param("id"))
	s.respond(c, http.StatusOK, r, err)
}

func (s *server) rotateGossipKey(c *gin.Context) {
	r, err := s.cfg.Enrollment.RotateGossipKey(c.Request.Context())
	s.respond(c, http.StatusOK, r, err)
}

func (s *server) listJoinTokens(c *gin.Context) {
	s.writeJSON(c, http.StatusOK, nonNil(s.cfg.Enrollment.JoinTokens()))
}

func (s *server) createJoinToken(c *gin.Context) {
	var r api.JoinTokenRequest
	if err := readStrict(c, &r); err != nil {
		s.respondError(c, err)
		return
	}
	if r.TTL == 0 && r.Brain {
		r.TTL = app.Duration(api.BrainTokenTTL)
	} else if r.TTL == 0 {
		r.TTL = app.Duration(api.DefaultJoinTokenTTL)
	}
	r.Owner = callerOf(c).Owner()
	t, err := s.cfg.Enrollment.CreateJoinToken(r)
	s.respond(c, http.StatusCreated, t, err)
}

func (s *server) revokeJoinToken(c *gin.Context) {
	s.respondNoContent(c, s.cfg.Enrollment.RevokeJoinToken(c.Param("id")))
}
