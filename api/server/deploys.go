package server

import (
	"cmp"
	"context"
	"strconv"

	"github.com/gin-gonic/gin"

	"lattice/app"
)

// Deploys runs the deploy engine on the brain, and remembers the last runs. All methods can be called concurrently.
type Deploys interface {
	// StartFiles begins a deploy for a user in the background. PlanFiles returns the changes that the deploy would
	// make.
	StartFiles(user string, r app.DeployRequest) (app.Deploy, error)
	PlanFiles(ctx context.Context, user string, r app.DeployRequest) (app.DeployPlan, error)

	Deploys(project string) []app.Deploy // newest first; an empty project stands for all
	Deploy(id string) (app.Deploy, bool)

	// Output returns a deploy's output, starting at offset. If there is no output yet, the call waits, at most until
	// ctx ends.
	Output(ctx context.Context, id string, offset int64) (app.DeployOutput, error)

	// Cancel returns ErrConflict if the deploy has ended.
	Cancel(id string) error
}

func (s *server) listDeploys(c *gin.Context) ([]app.Deploy, error) {
	return s.cfg.Deploys.Deploys(c.Query("project")), nil
}

func (s *server) showDeployOutput(c *gin.Context) (app.DeployOutput, error) {
	offset, err := strconv.ParseInt(cmp.Or(c.Query("offset"), "0"), 10, 64)
	if err != nil || offset < 0 {
		return app.DeployOutput{}, app.Invalid("invalid query parameter offset: use the offset of the previous response")
	}

	ctx, cancel := context.WithTimeout(c.Request.Context(), s.cfg.Heartbeat)
	defer cancel()
	if !boolQuery(c, "wait") {
		cancel()
	}
	readTurnOf(c).end() // the response is small, and waiting must not hold up the user's other requests
	return s.cfg.Deploys.Output(ctx, c.Param("id"), offset)
}

func (s *server) startDeploy(c *gin.Context, r app.DeployRequest) (app.Deploy, error) {
	return s.cfg.Deploys.StartFiles(callerOf(c).Name, r)
}

func (s *server) planDeploy(c *gin.Context, r app.DeployRequest) (app.DeployPlan, error) {
	return s.cfg.Deploys.PlanFiles(c.Request.Context(), callerOf(c).Name, r)
}

func (s *server) cancelDeploy(c *gin.Context) error {
	return s.cfg.Deploys.Cancel(c.Param("id"))
}
