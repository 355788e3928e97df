package server

import (
	"context"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
)

// Cells manages cells and receives their reports. All methods can be called
// concurrently. Callers must not modify returned values.
type Cells interface {
	Cells() []app.Cell                            // sorted by ID
	InstanceCounts() map[string]app.InstanceCount // by cell ID; cells without instances may be missing
	Strays() []app.Instance                       // sorted by cell and GUID

	// DesiredState returns ErrNotFound if no such cell has joined.
	DesiredState(cell string) (wire.CellDesiredState, error)

	// Report replaces a cell's last report. Implementations must not retain r.Instances.
	Report(r wire.CellReport) error

	// Drain moves the cell's instances to other cells, at most maxInFlight at the same time (0:
	// app.DefaultDrainInFlight). The cell gets no new instances until Undrain is called.
	Drain(ctx context.Context, cell string, maxInFlight int) error
	Undrain(ctx context.Context, cell string) error

	// RebalanceStatus returns the moves that Rebalance would make. Rebalance starts moving at most maxInFlight
	// instances at the same time (0: app.DefaultRebalanceInFlight).
	RebalanceStatus() app.RebalanceStatus
	Rebalance(ctx context.Context, maxInFlight int) (app.RebalanceStatus, error)
	StopRebalance(ctx context.Context) error

	// Domains returns the domains, besides the cluster's, in which hosts with a route resolve to the routers for
	// containers. SetDomain adds or removes a domain.
	Domains() []string
	SetDomain(ctx context.Context, domain string, added bool) error

	// Adopt brings strays under management, and Discard stops strays. Both act on the named app, or on all apps if app
	// is "", and return the affected instances.
	Adopt(ctx context.Context, app string) ([]app.Instance, error)
	Discard(ctx context.Context, app string) ([]app.Instance, error)
}

// desiredStateInterval is the minimum average time between updates of a cell's desired state. The interval is short
// because starting instances wait for the update.
const desiredStateInterval = 5 * time.Millisecond

func (s *server) listDomains(*gin.Context) ([]string, error) {
	return s.cfg.Cells.Domains(), nil
}

func (s *server) addDomain(c *gin.Context) error {
	return s.cfg.Cells.SetDomain(c.Request.Context(), c.Param("name"), true)
}

func (s *server) removeDomain(c *gin.Context) error {
	return s.cfg.Cells.SetDomain(c.Request.Context(), c.Param("name"), false)
}

func (s *server) listCells(*gin.Context) ([]api.CellStatus, error) {
	return cellStatuses(s.cfg.Cells), nil
}

// cellStatuses returns the cells with their numbers of instances.
func cellStatuses(from Cells) []api.CellStatus {
	cells := from.Cells()
	counts := from.InstanceCounts()
	list := make([]api.CellStatus, len(cells))
	for i, cell := range cells {
		n := counts[cell.ID]
		list[i] = api.CellStatus{Cell: cell, Running: n.Running, Claimed: n.Claimed}
	}
	return list
}

func (s *server) listStrays(*gin.Context) ([]app.Instance, error) {
	return s.cfg.Cells.Strays(), nil
}

func (s *server) listRoutes(*gin.Context) ([]app.RouteStatus, error) {
	return s.cfg.Routes.RouteStatuses(), nil
}

func (s *server) watchDesiredState(c *gin.Context) {
	id := c.Param("id")
	feed := s.cfg.Apps.Subscribe(changes.Key{Kind: changes.DesiredState, Name: id})
	s.watch(c, s.cellStream, watchSource{
		changed:  feed.Changed,
		get:      func() (any, error) { return s.cfg.Cells.DesiredState(id) },
		interval: desiredStateInterval,
		release:  feed.Close,
	})
}

func (s *server) acceptReport(c *gin.Context) {
	var r wire.CellReport
	if c.Request.Method == http.MethodPost { // else there are no instances
		reused := getInstanceBuffer()
		r.Instances = *reused
		defer func() {
			*reused = r.Instances
			putInstanceBuffer(reused)
		}()
	}

	if err := readReport(c, &r); err != nil {
		s.respondError(c, err)
		return
	}
	s.respond(c, http.StatusNoContent, nil, s.cfg.Cells.Report(r))
}

// readReport reads a report, and checks that it only concerns the cell in the request's path.
func readReport(c *gin.Context, r *wire.CellReport) error {
	if err := readLenient(c, r); err != nil {
		return err
	}
	if r.Cell != c.Param("id") {
		return app.Invalid("the report of cell %.100q was sent to the path of cell %.100q", r.Cell, c.Param("id"))
	}

	for _, in := range r.Instances {
		if in.Cell != r.Cell {
			return app.Invalid("the report of cell %.100q contains an instance of cell %.100q", r.Cell, in.Cell)
		}
	}
	return nil
}

func (s *server) logCursors(c *gin.Context, guids []string) (map[string]uint64, error) {
	cursors := s.cfg.Logs.CursorsOf(c.Param("id"), guids)
	if cursors == nil {
		cursors = map[string]uint64{}
	}
	return cursors, nil
}

func (s *server) showRebalance(*gin.Context) (app.RebalanceStatus, error) {
	return s.cfg.Cells.RebalanceStatus(), nil
}

func (s *server) rebalance(c *gin.Context, r api.RebalanceRequest) (app.RebalanceStatus, error) {
	if err := app.ValidateMaxInFlight(r.MaxInFlight); err != nil {
		return app.RebalanceStatus{}, err
	}
	return s.cfg.Cells.Rebalance(c.Request.Context(), r.MaxInFlight)
}

func (s *server) stopRebalance(c *gin.Context) error {
	return s.cfg.Cells.StopRebalance(c.Request.Context())
}
