package server

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// checkScope returns an error unless the caller has access to the project that the path names.
func (s *server) checkScope(c *gin.Context, op *api.Operation) error {
	who := callerOf(c)
	switch op.Scope {
	case api.NoProject, api.ByBody, api.ByFilter: // see withInput and visible
		return nil
	case api.WholeCluster:
		if len(who.Projects) > 0 {
			refusal := app.Forbidden("%s only has access to %s, and this concerns all projects: ask an admin to do it", who.Name, who.ProjectsText())
			return app.WithCause(refusal, app.ErrOutsideProject)
		}
		return nil
	case api.ByName:
		return checkNames(who, c.Param("name"))
	case api.ByProject:
		return findProject(who, c.Params[0].Value)
	case api.ByVolume:
		return s.checkVolumes(who, c.Param("id"))
	case api.ByVolumeGroup:
		if err := s.checkVolumes(who, c.Param("id")); err != nil {
			return err
		}
		return s.checkVolumeGroup(who, c.Param("id"))
	case api.ByDeploy:
		_, err := s.findDeploy(c)
		return err
	case api.ByOperation:
		_, err := s.findOperation(c)
		return err
	case api.ByHandler:
		if op.OwnCheck != "" {
			return nil
		}
	}

	return app.Forbidden("%s doesn't declare which projects it concerns: please report this bug", op.Route())
}

var errClusterNeedsAdmin = app.Forbidden("only an admin can do this for the whole cluster: choose a project with --project")

// checkSubjects returns an error unless the caller has access to everything that a request's body names.
func (s *server) checkSubjects(c *gin.Context, named api.Subjects) error {
	auditOf(c).subject = cmp.Or(named.NewName, named.WorksIn, named.Project, strings.Join(slices.Concat(named.Names, named.Volumes), ", "))

	who := callerOf(c)
	if named.Cluster && !who.IsAdmin() {
		return errClusterNeedsAdmin
	}
	if named.NewName != "" {
		if err := checkNewName(who, named.NewName); err != nil {
			return err
		}
	}
	if named.WorksIn != "" {
		if err := checkAccess(who, named.WorksIn); err != nil {
			return err
		}
	}
	if named.Project != "" {
		if err := findProject(who, named.Project); err != nil {
			return err
		}
	}
	if err := s.checkVolumes(who, named.Volumes...); err != nil {
		return err
	}
	return checkNames(who, named.Names...)
}

// visible returns the part of an endpoint's response that the caller may see, and has asked for.
func visible[In, Out any](c *gin.Context, e api.Endpoint[In, Out], out Out) Out {
	if who := callerOf(c); e.Filter != nil && !who.HasAllProjects() {
		out = e.Filter(who, out)
	}
	if project := askedProject(c); e.Narrow != nil && project != "" {
		out = e.Narrow(project, out)
	}
	return out
}

// askedProject returns the project to which the caller has limited a list, or "". visible removes the rest, so a
// handler only needs this to save work.
func askedProject(c *gin.Context) string { return c.Request.URL.Query().Get("project") }

// checkAccess returns an ErrForbidden unless who has access to a project.
func checkAccess(who app.Principal, project string) error {
	if who.HasProject(project) {
		return nil
	}
	return app.Forbidden("%s has no access to the project %.100s, only to %s: choose it with --project", who.Name, project, who.ProjectsText())
}

// findProject is checkAccess with an ErrNotFound.
func findProject(who app.Principal, project string) error {
	if err := checkAccess(who, project); err != nil {
		return api.Errorf(app.ErrNotFound, "%v", err)
	}
	return nil
}

// checkNewName is checkAccess for the unique name of something new.
func checkNewName(who app.Principal, name string) error {
	err := checkAccess(who, app.ProjectOf(name))
	switch {
	case err == nil:
		return nil
	case who.Deploy != nil:
		return app.Forbidden("%.200s is in another project, and this deploy can only change %s: use a name without a project",
			name, who.Deploy.Project)
	}
	return fmt.Errorf("%w, or add it to the name", err)
}

// checkNames returns an ErrNotFound unless who sees these unique names.
func checkNames(who app.Principal, names ...string) error {
	for _, name := range names {
		if !who.Sees(name) {
			return who.NotFound(name)
		}
	}
	return nil
}

// checkVolumes returns an ErrNotFound unless the volumes exist and who sees them.
func (s *server) checkVolumes(who app.Principal, ids ...string) error {
	if len(ids) == 0 {
		return nil
	}

	seen := seenVolumes(who, s.cfg.Volumes.WithDeleted())
	for _, id := range ids {
		if !seen[id] {
			return fmt.Errorf("volume %.200q %w", id, app.ErrNotFound)
		}
	}
	return nil
}

// seenVolumes reports, by ID, whether who can see each volume. A spare volume has whatever name and ID the cell
// reports, and so gives no access to another volume with that ID.
func seenVolumes(who app.Principal, all []app.VolumeStatus) map[string]bool {
	seen := map[string]bool{}
	for _, v := range all {
		seesOthers, hasOthers := seen[v.ID]
		seen[v.ID] = who.Sees(v.Owner()) && (seesOthers || !hasOthers)
	}

	for _, v := range all {
		if v.State != app.VolumeSpare {
			seen[v.ID] = who.Sees(v.Owner()) && !v.IsHiddenFrom(who)
		}
	}
	return seen
}

// checkVolumeGroup returns an ErrForbidden if a volume is used together with a volume that who can't see.
func (s *server) checkVolumeGroup(who app.Principal, id string) error {
	all := s.cfg.Volumes.List()
	i := slices.IndexFunc(all, func(v app.VolumeStatus) bool { return v.ID == id && v.Group != "" })
	if i >= 0 && slices.ContainsFunc(all, func(v app.VolumeStatus) bool { return v.Group == all[i].Group && !who.Sees(v.Owner()) }) {
		return app.Forbidden("volume %s is used together with a volume of another project: ask an admin", all[i].VolumeKey)
	}
	return nil
}

// findDeploy returns the deploy of the request's path, if the caller has access to its project.
func (s *server) findDeploy(c *gin.Context) (app.Release, error) {
	d, ok := s.cfg.Deploys.Release(c.Param("id"))
	if !ok || !callerOf(c).HasProject(d.Project) {
		return app.Release{}, app.WithRemedies(api.Errorf(app.ErrNotFound, "there is no release %.100q", c.Param("id")),
			app.NewRemedy("lists the last ones", "releases"))
	}
	return d, nil
}
