package server

import (
	"context"
	"net"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Brains controls which brains belong to the cluster. All methods can be called concurrently.
type Brains interface {
	Brains() []app.Brain // sorted by name

	// JoinBrain admits a brain, if r has a join token for a brain.
	JoinBrain(ctx context.Context, r api.BrainJoinRequest) (api.BrainJoinResponse, error)

	// RemoveBrain begins to remove a brain. The removal continues even if the leader changes.
	RemoveBrain(ctx context.Context, name string) error
}

func (s *server) listBrains(*gin.Context) ([]app.Brain, error) {
	all := []app.Brain{}
	if s.cfg.Brains != nil {
		all = s.cfg.Brains.Brains()
	}
	return all, nil
}

func (s *server) joinBrain(c *gin.Context, r api.BrainJoinRequest) (api.BrainJoinResponse, error) {
	if !cellID().MatchString(r.Cell) {
		return api.BrainJoinResponse{},
			app.Invalid("invalid name %.100q: use 1 to 128 letters, digits, dots, - and _, starting with a letter or digit", r.Cell)
	}
	r.Token = bearerToken(c.GetHeader("Authorization"))
	r.RemoteAddr, _, _ = net.SplitHostPort(c.Request.RemoteAddr)
	auditOf(c).subject = r.Cell + " at " + r.RemoteAddr
	return s.cfg.Brains.JoinBrain(c.Request.Context(), r)
}

func (s *server) removeBrain(c *gin.Context) error {
	return s.cfg.Brains.RemoveBrain(c.Request.Context(), c.Param("name"))
}
