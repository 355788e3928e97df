package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Projects manages the settings of projects. All methods can be called concurrently.
type Projects interface {
	Projects() []app.Project         // the projects with apps or settings, sorted by name and with their usage
	Project(name string) app.Project // with the defaults if there are no settings

	// ChangeProject applies change to the settings of a project and stores the result. The error is ErrInvalid if the
	// new settings are invalid.
	ChangeProject(ctx context.Context, name string, change func(app.Project) app.Project) (app.Project, error)

	// DryRunChangeProject returns the deleted data that would go for good after ChangeProject.
	DryRunChangeProject(name string, change func(app.Project) app.Project) ([]app.KeptData, error)

	// ForgetHostPath deletes the record that a project has data in a path on a cell, or returns ErrNotFound if there is
	// no such record.
	ForgetHostPath(ctx context.Context, project, path, cell string) error
}

func (s *server) listProjects(c *gin.Context) ([]app.Project, error) {
	all := s.cfg.Projects.Projects()
	own := callerOf(c).DeployRights().Project
	if own != "" && !slices.ContainsFunc(all, func(p app.Project) bool { return p.Name == own }) { // its first deploy has the same rights
		all = append(all, s.cfg.Projects.Project(own))
	}

	for i, p := range all {
		all[i] = p.For(callerOf(c))
		if p.Fork != nil {
			all[i].OwnURLs = s.cfg.ForkURLs(p)
		}
	}
	return all, nil
}

func (s *server) showProject(c *gin.Context) (app.Project, error) {
	p := s.cfg.Projects.Project(c.Param("name"))
	if p.Fork.IsRemoved() {
		p = app.Project{Name: p.Name}
	}
	return p.For(callerOf(c)), nil
}

func (s *server) listProjectSummaries(c *gin.Context) ([]api.ProjectSummary, error) {
	return s.cfg.ProjectSummaries(askedProject(c)), nil
}

func (s *server) changeProject(c *gin.Context, r api.ProjectChange) (app.Project, error) {
	return s.cfg.Projects.ChangeProject(c.Request.Context(), c.Param("name"), r.Apply)
}

func (s *server) dryRunChangeProject(c *gin.Context, r api.ProjectChange) (api.ProjectChangePlan, error) {
	going, err := s.cfg.Projects.DryRunChangeProject(c.Param("name"), r.Apply)
	return api.ProjectChangePlan{DeletesForGood: going}, err
}

// setProjectFollow needs no admin, unlike the other settings: editors could do the same for each app.
func (s *server) setProjectFollow(c *gin.Context, f app.Follow) (app.Project, error) {
	if f = f.Settings(); f.Tags == app.FollowOff {
		f = app.Follow{}
	}
	return s.cfg.Projects.ChangeProject(c.Request.Context(), c.Param("name"), func(p app.Project) app.Project {
		p.Follow = f.SetBy(callerOf(c), p.Follow, time.Now().UTC())
		return p
	})
}

// changeProjectSleep needs no admin, for the same reason as setProjectFollow.
func (s *server) changeProjectSleep(c *gin.Context, r api.SleepChange) (app.Project, error) {
	return s.cfg.Projects.ChangeProject(c.Request.Context(), c.Param("name"), r.Apply)
}

// checkBuild returns an ErrForbidden unless the caller may build an image in its project.
func checkBuild(who app.Principal, r app.BuildRequest, owners app.ImageOwners) error {
	project := cmp.Or(r.Project, app.DefaultProject)
	if repo, own := app.ClusterRepo(r.Image); own && !who.HasRepo(repo) {
		return who.ImageRefusal(r.Image, project)
	}
	if repo, own := app.ClusterRepo(r.Builder); r.Builder != "" && own && !who.MayPull(repo, owners) {
		return who.ImageRefusal(r.Builder, project)
	}
	return nil
}

// checkChange returns an error unless the caller may change an app from before to after. before is
// the zero App for a new one, and for the app of a task or schedule. Who may have which name is
// decided when the change is stored, see ownership.Names.
func (s *server) checkChange(c *gin.Context, before, after app.App) error {
	who := callerOf(c)
	if who.IsAdmin() {
		return nil
	}

	project := app.ProjectOf(after.Name)
	for _, image := range after.Images() {
		if repo, own := app.ClusterRepo(image); own && !slices.Contains(before.Images(), image) && !who.MayPull(repo, s.cfg.Images.ImageOwners) {
			return who.ImageRefusal(image, project)
		}
	}

	for _, other := range after.PlacementRules.Avoid { // the placement would reveal where the other app runs
		if !slices.Contains(before.PlacementRules.Avoid, other) && !who.Sees(other) {
			return who.NotFound(other)
		}
	}

	for _, v := range after.Volumes {
		had := slices.ContainsFunc(before.Volumes, func(b app.Volume) bool { return b.Source == v.Source && b.Shared == v.Shared })
		if key := v.Key(after.Name, 0); !had && key.IsShared() && !who.HasProject(key.Project) {
			return who.NotFound(key.String())
		}
	}

	for _, c := range app.ParseClients(after.Clients) {
		if !who.HasProject(c.Project()) && !slices.Contains(app.ParseClients(before.Clients), c) {
			refusal := app.Forbidden("%s has no access to the project %s, and can't connect it to %s: ask an admin to do it",
				who.Name, c.Project(), after.Name)
			return app.WithCause(refusal, app.ErrOutsideProject)
		}
	}

	if after.NetworkOf != "" { // the app can reach the other app's ports on localhost
		name, _ := app.SplitName(after.NetworkOf)
		if err := s.checkEntry(c, app.JoinName(name, project)); err != nil {
			return err
		}
	}

	p, err := s.checkDeploy(who, after)
	if err != nil {
		return err
	}
	return p.CheckPermissions(before, after)
}

// checkEntry returns an error if an app exists, and the caller may not change the code that the app runs. See
// app.Project.CheckEntry.
func (s *server) checkEntry(c *gin.Context, name string) error {
	st, err := s.cfg.Apps.Status(name)
	if err != nil || callerOf(c).IsAdmin() {
		return nil
	}
	p, err := s.checkDeploy(callerOf(c), st.App)
	if err != nil {
		return err
	}
	return p.CheckEntry(st.App)
}

// checkSecretUsers is checkEntry for the apps that would get new containers if a secret had this content.
func (s *server) checkSecretUsers(c *gin.Context, name string, content []byte) error {
	if callerOf(c).IsAdmin() {
		return nil
	}
	change, err := s.cfg.Secrets.SetSecret(c.Request.Context(), name, content, true)
	if err != nil {
		return err
	}
	for _, user := range change.Apps {
		if err := s.checkEntry(c, user); err != nil {
			return err
		}
	}
	return nil
}

// checkNewTask is checkChange for a new task, or for the task of a new schedule.
func (s *server) checkNewTask(c *gin.Context, name string, t app.Task) error {
	t.App.Name = name
	if err := s.checkChange(c, app.App{}, t.App); err != nil || callerOf(c).IsAdmin() || t.CallbackURL == "" {
		return err
	}
	project := app.ProjectOf(name)
	return s.cfg.Projects.Project(project).Check(app.PermissionHostNetwork, "a callback, which the brain sends from its own network")
}

// checkRollback returns an error unless the caller may return an app to a revision; 0 means the previous revision, or
// the revision that the rollout started from.
func (s *server) checkRollback(c *gin.Context, name string, revision uint64) error {
	if callerOf(c).IsAdmin() {
		return nil
	}

	now, err := s.cfg.Apps.Status(name)
	if err != nil {
		return err
	}

	all, err := s.cfg.Apps.Revisions(name)
	if err != nil {
		return err
	}

	wanted := []uint64{revision}
	if revision == 0 {
		if i := slices.IndexFunc(all, func(r app.Revision) bool { return r.App.Revision < now.App.Revision }); i >= 0 {
			wanted = append(wanted, all[i].App.Revision)
		}
		if r := now.App.Rollout; r != nil {
			wanted = append(wanted, r.From)
		}
	}

	for _, r := range all {
		if !slices.Contains(wanted, r.App.Revision) {
			continue
		}
		before, after := now.App, now.App
		after.Spec = r.App.Spec
		before.Image = after.Image // the app has run it
		if err := s.checkChange(c, before, after); err != nil {
			return fmt.Errorf("revision %d: %w", r.App.Revision, err)
		}
	}

	return nil
}
