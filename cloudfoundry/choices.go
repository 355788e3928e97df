package cloudfoundry

import (
	"context"
	"slices"

	"lattice/api/server"
	"lattice/app"
)

// In Cloud Foundry, a user can make a choice that only takes effect when a second user starts, stages or binds an app.
// Such a choice must not get the second user's rights, and so is either checked at once, or stored with an owner.

// caller returns the rights of the user who makes the request.
func (c *call) caller() app.Principal { return c.cfg.Account(c.who.Name) }

// contextAs returns a context in which c.lattice has the rights of who instead of the caller's.
func (c *call) contextAs(who app.Principal) context.Context {
	return server.WithInternalCaller(c.r.Context(), func() (app.Principal, error) { return who, nil })
}

// rightsIn returns an owner's rights, or the project's if the owner can no longer change it.
func (s *Server) rightsIn(project string, owner app.Owner) app.Principal {
	who := owner.Principal(s.cfg.Account(owner.Name))
	if who.CheckEdit(project) != nil {
		return app.ProjectPrincipal(project)
	}
	return who
}

// checkImage returns an app.ErrForbidden for an image of the cluster that the caller may not use. The image may be empty.
func (c *call) checkImage(image string) error {
	if repo, own := app.ClusterRepo(image); image != "" && own && !c.caller().HasRepo(repo) {
		return app.Forbidden("%s can't use the image %.200s: of the cluster's images, only those named %sPROJECT/NAME belong to a project.",
			c.who.Name, image, app.ClusterImagePrefix)
	}
	return nil
}

// stagingContext returns the context for starting a build. A Dockerfile chooses which images to pull, so the build only
// gets the rights that both the caller and the package's uploader have.
func (c *call) stagingContext(b buildRecord, project string) context.Context {
	source, _ := c.packages.get(b.Package)
	if source.UploadedBy.ID == "" || source.UploadedBy.ID == c.caller().ID {
		return c.r.Context()
	}
	return c.contextAs(c.caller().LimitedTo(c.rightsIn(project, source.UploadedBy)))
}

// drainRights returns the rights of the user who has set the drain URL of a service, or the zero value if that user has lost them.
func (c *call) drainRights(s cfService) (app.Principal, error) {
	if s.DrainOwner.ID != "" {
		user := c.cfg.Account(s.DrainOwner.Name)
		work := app.Work{Project: s.project(), Owner: s.DrainOwner, NeedsAdmin: s.DrainOfAdmin}
		if !work.IsCoveredBy(user) {
			return app.Principal{}, nil
		}
		return user, nil
	}

	// A drain whose user is unknown can keep, but never gain, an admin's rights.
	drains, err := c.lattice.LogDrains(c.r.Context())
	if slices.ContainsFunc(drains, func(d app.LogDrainStatus) bool { return d.Name == s.DrainName() && !d.Restricted }) {
		return c.caller(), err
	}
	return c.caller().LimitedTo(app.ProjectPrincipal(s.project())), err
}
