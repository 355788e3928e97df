package server

import (
	"cmp"
	"context"
	"strconv"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Deploys runs the deploy engine on the brain, and keeps the releases of projects. All methods can be called concurrently.
type Deploys interface {
	Variables
	ProjectLifecycle

	// StartFiles begins a deploy for a user in the background. PlanFiles returns the changes that the deploy would
	// make.
	StartFiles(user string, r app.DeployRequest) (app.Release, error)
	PlanFiles(ctx context.Context, user string, r app.DeployRequest) (app.DeployPlan, error)

	// CheckNew returns an ErrConflict if a project has apps other than databases, or is being deployed.
	CheckNew(project string) error

	History(project string) []app.Release // newest first; an empty project stands for all
	Release(id string) (app.Release, bool)

	// Output returns a deploy's output, starting at offset. If there is no output yet, the call waits, at most until
	// ctx ends.
	Output(ctx context.Context, id string, offset int64) (app.ReleaseOutput, error)

	// Cancel returns ErrConflict if the deploy has ended, and ErrForbidden if who may not undo it.
	Cancel(who app.Principal, id string) error

	// Reserve passes what it waits for to print, calls granted, and blocks until the release has begun or ctx has ended. The error is an
	// ErrConflict if somebody has cancelled the reservation.
	Reserve(ctx context.Context, r app.ReleaseReservation, print func(line string), granted func(app.Operation)) error

	// Begin begins a release whose changes the caller makes, or returns the zero value if nothing would change. Report
	// returns ErrConflict if that release has ended without success.
	Begin(ctx context.Context, r app.ReleaseRequest) (app.Release, error)
	Report(ctx context.Context, id string, r app.ReleaseReport) error

	// AcceptPlan takes over the caller's releases with the plan's key. Unless it fails, the caller must run the result.
	AcceptPlan(ctx context.Context, p app.ReleasePlan) (Execution, error)

	// RollBack begins a rollback with the caller's rights. Before it returns, it calls check for each app that would change.
	RollBack(ctx context.Context, r app.ProjectRollback, check func(before, after app.App) error) (app.Release, error)
	PlanRollBack(ctx context.Context, r app.ProjectRollback, check func(before, after app.App) error) (app.DeployPlan, error)

	// Compare returns how the apps of two releases differ.
	Compare(from, to app.Release) (app.DeployPlan, error)

	// Files returns the files of a release, as far as who may read them. StartEdit and PlanEdit are StartFiles and PlanFiles for
	// a changed version, and return ErrConflict if the current release has other files than base.
	Files(who app.Principal, d app.Release) (api.ReleaseFiles, error)
	StartEdit(who app.Principal, base app.Release, edit api.ReleaseEdit) (app.Release, error)
	PlanEdit(ctx context.Context, who app.Principal, base app.Release, edit api.ReleaseEdit) (app.DeployPlan, error)

	// Hold keeps commits that don't change an app from undoing its rollback.
	Hold(app string) error
}

// An Execution is a plan that the leader has accepted.
type Execution interface {
	// Run carries out the plan, passes its progress to send, and ends its releases. It stops when permitted ends, but outlasts watched.
	Run(permitted, watched context.Context, send func(any)) error
}

func (s *server) listDeploys(c *gin.Context) ([]app.Release, error) {
	if s.cfg.Deploys == nil {
		return nil, nil
	}
	return s.cfg.Deploys.History(askedProject(c)), nil
}

func (s *server) showDeployOutput(c *gin.Context) (app.ReleaseOutput, error) {
	offset, err := strconv.ParseInt(cmp.Or(c.Query("offset"), "0"), 10, 64)
	if err != nil || offset < 0 {
		return app.ReleaseOutput{}, app.Invalid("invalid query parameter offset: use the offset of the previous response")
	}

	ctx, cancel := context.WithTimeout(c.Request.Context(), s.cfg.Heartbeat)
	defer cancel()
	if !boolQuery(c, "wait") {
		cancel()
	}
	readTurnOf(c).end() // the response is small, and waiting must not hold up the user's other requests
	return s.cfg.Deploys.Output(ctx, c.Param("id"), offset)
}

func (s *server) startDeploy(c *gin.Context, r app.DeployRequest) (app.Release, error) {
	if err := s.checkDeployRequest(r); err != nil {
		return app.Release{}, err
	}
	return s.cfg.Deploys.StartFiles(callerOf(c).Name, r)
}

func (s *server) planDeploy(c *gin.Context, r app.DeployRequest) (app.DeployPlan, error) {
	if err := s.checkDeployRequest(r); err != nil {
		return app.DeployPlan{}, err
	}
	return s.cfg.Deploys.PlanFiles(c.Request.Context(), callerOf(c).Name, r)
}

func (s *server) checkDeployRequest(r app.DeployRequest) error {
	if r.NewProject {
		if err := s.checkNewProject(r.Project); err != nil {
			return err
		}
	}
	return s.checkBindingsStay(r.Project, r.Variables)
}

// checkNewProject returns an ErrConflict if a request that is meant to begin a project could replace something.
func (s *server) checkNewProject(project string) error {
	if err := (app.Project{Name: project}).Validate(); err != nil {
		return err
	}
	if _, err := s.cfg.Repositories.Repository(project); err == nil {
		return app.Conflict("the project %s already exists, and follows a repository: choose another name, or open that project", project)
	}
	return s.cfg.Deploys.CheckNew(project)
}

func (s *server) cancelDeploy(c *gin.Context) error {
	return s.cfg.Deploys.Cancel(callerOf(c), c.Param("id"))
}

func (s *server) reserveRelease(c *gin.Context, r app.ReleaseReservation) {
	if err := r.Validate(); err != nil {
		s.respondError(c, err)
		return
	}

	s.stream(c, func(ctx context.Context, out *stream) error {
		if s.cfg.Deploys == nil {
			return send(out, app.Operation{})
		}
		print := func(line string) { _ = send(out, api.OutputLine{Line: line}) } // if it fails, ctx ends
		return s.cfg.Deploys.Reserve(ctx, r, print, func(o app.Operation) { _ = send(out, o) })
	})
}

func (s *server) beginRelease(c *gin.Context, r app.ReleaseRequest) (app.Release, error) {
	if s.cfg.Deploys == nil {
		return app.Release{}, nil
	}
	return s.cfg.Deploys.Begin(c.Request.Context(), r)
}

func (s *server) executeRelease(c *gin.Context, p app.ReleasePlan) {
	if s.cfg.Deploys == nil {
		s.respondError(c, app.Invalid("this brain keeps no releases"))
		return
	}
	execution, err := s.cfg.Deploys.AcceptPlan(c.Request.Context(), p)
	if err != nil {
		s.respondError(c, err)
		return
	}

	permitted, stop := s.operationContext(c)
	defer stop()
	s.stream(c, func(watched context.Context, out *stream) error {
		return execution.Run(permitted, watched, func(v any) { _ = send(out, v) }) // if it fails, watched ends
	})
}

func (s *server) reportRelease(c *gin.Context, r app.ReleaseReport) error {
	return s.cfg.Deploys.Report(c.Request.Context(), c.Param("id"), r)
}

func (s *server) rollBackProject(c *gin.Context, r app.ProjectRollback) (app.Release, error) {
	return s.cfg.Deploys.RollBack(c.Request.Context(), r, func(before, after app.App) error { return s.checkChange(c, before, after) })
}

func (s *server) planProjectRollback(c *gin.Context, r app.ProjectRollback) (app.DeployPlan, error) {
	return inTurn(c, &s.limits.dryRuns, func(ctx context.Context) (app.DeployPlan, error) {
		return s.cfg.Deploys.PlanRollBack(ctx, r, func(before, after app.App) error { return s.checkChange(c, before, after) })
	})
}

func (s *server) compareReleases(c *gin.Context) (app.DeployPlan, error) {
	to, err := s.findDeploy(c)
	if err != nil {
		return app.DeployPlan{}, err
	}

	for _, from := range s.cfg.Deploys.History(to.Project) {
		if strconv.Itoa(from.Number) == c.Query("from") {
			return s.cfg.Deploys.Compare(from, to)
		}
	}
	return app.DeployPlan{}, app.Invalid("invalid query parameter from: use a number from 'ltc releases --project %s'", to.Project)
}

func (s *server) showReleaseFiles(c *gin.Context) (api.ReleaseFiles, error) {
	d, err := s.findDeploy(c)
	if err != nil {
		return api.ReleaseFiles{}, err
	}
	return s.cfg.Deploys.Files(callerOf(c), d)
}

func (s *server) editRelease(c *gin.Context, edit api.ReleaseEdit) (app.Release, error) {
	base, err := s.findDeploy(c)
	if err != nil {
		return app.Release{}, err
	}
	return s.cfg.Deploys.StartEdit(callerOf(c), base, edit)
}

func (s *server) planReleaseEdit(c *gin.Context, edit api.ReleaseEdit) (app.DeployPlan, error) {
	base, err := s.findDeploy(c)
	if err != nil {
		return app.DeployPlan{}, err
	}
	return s.cfg.Deploys.PlanEdit(c.Request.Context(), callerOf(c), base, edit)
}

// rollBackAndHold rolls an app back, and keeps the next commit from undoing that.
func (s *server) rollBackAndHold(c *gin.Context, r api.RollbackRequest) (app.App, error) {
	a, err := s.rollbackApp(c, r)
	if err != nil || s.cfg.Deploys == nil {
		return a, err
	}
	return a, s.cfg.Deploys.Hold(a.Name)
}
