package server

import (
	"context"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/app/wire"
)

// Routes reports the state of the brain's router. Implementations must be safe for concurrent use.
type Routes interface {
	// RouteStatuses is sorted by host and path.
	RouteStatuses() []app.RouteStatus
}

// CellRouters configures the routers on cells. All methods can be called
// concurrently.
type CellRouters interface {
	// FollowRoutes calls fn with the complete route table of the cell's
	// router and then with every change, until ctx is done or fn fails.
	FollowRoutes(ctx context.Context, cell string, fn func(wire.RouteUpdate) error) error

	// ReportRouter receives the state of a cell's router.
	ReportRouter(r wire.RouterReport) error

	// AppsCertificate issues a certificate (PEM) that lets the cell's router serve HTTPS for the names in the
	// certificate signing request. The error is ErrInvalid if a name is not under the cluster's domain.
	AppsCertificate(cell string, csr []byte) ([]byte, error)

	// ShareACME carries out a request from the cell's router for the shared ACME certificates. The error is
	// ErrForbidden if the cell has no router.
	ShareACME(ctx context.Context, cell string, r wire.ACMERequest) (wire.ACMEResponse, error)
}

func (s *server) watchRoutes(c *gin.Context) {
	id := c.Param("id")
	follow := s.cfg.CellRouters.FollowRoutes
	s.cellStream(c, func(ctx context.Context, out *stream) error {
		return follow(ctx, id, func(r wire.RouteUpdate) error { return send(out, r) })
	})
}

func (s *server) acceptRouterReport(c *gin.Context, r wire.RouterReport) error {
	if r.Cell != c.Param("id") {
		return app.Invalid("the router report of cell %.100q was sent to the path of cell %.100q", r.Cell, c.Param("id"))
	}
	return s.cfg.CellRouters.ReportRouter(r)
}

func (s *server) issueAppsCertificate(c *gin.Context, r api.CertificateRenewal) (api.CertificateRenewal, error) {
	cert, err := s.cfg.CellRouters.AppsCertificate(c.Param("id"), []byte(r.CSR))
	return api.CertificateRenewal{Certificate: string(cert)}, err
}

func (s *server) shareACME(c *gin.Context, r wire.ACMERequest) (wire.ACMEResponse, error) {
	ctx, cancel := context.WithCancel(c.Request.Context())
	defer cancel()
	defer context.AfterFunc(s.cfg.Done, cancel)() // a list waits for changes
	return s.cfg.CellRouters.ShareACME(ctx, c.Param("id"), r)
}
