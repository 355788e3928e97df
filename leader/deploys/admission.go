package deploys

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/fork"
	"lattice/apply/source"
	"lattice/internal/printable"
)

// Check returns an ErrForbidden unless a user can deploy to a project now.
func (r *Runner) Check(user, project string) error {
	_, err := r.caller(app.Release{User: user, Project: project})
	return err
}

func (r *Runner) caller(d app.Release) (app.Principal, error) {
	who, err := r.user(d.User, d.UserID)
	if err != nil {
		return who, err
	}
	return who.ForDeploy(d)
}

// user returns the rights that a user has now, or an ErrForbidden. id may be empty.
func (r *Runner) user(name, id string) (app.Principal, error) {
	who, ok := r.cfg.Caller(name)
	isNamesake := id != "" && id != who.ID
	if !ok || isNamesake {
		return app.Principal{}, app.Forbidden("the user %s, whose rights this has, was removed: set it up again as another user", name)
	}
	return who, nil
}

func newDeploy(req Request) app.Release {
	subject, _, _ := strings.Cut(req.Subject, "\n")
	return app.Release{
		ID:         app.NewOperationID(),
		Project:    req.Project,
		Name:       cmp.Or(req.Name, req.Project),
		Trigger:    req.Trigger,
		User:       req.User,
		Repository: req.Repository,
		Commit:     req.Commit,
		Subject:    excerpt(subject, maxSubjectBytes),
		Checkout:   printableCheckout(req.Checkout),
		UserID:     req.UserID,
		State:      app.ReleaseQueued,
		CreatedAt:  time.Now().UTC(),
	}
}

// printableCheckout returns what a client has reported, with texts that are short and safe to print.
func printableCheckout(c app.Checkout) app.Checkout {
	c.Subject = excerpt(printable.Line(c.Subject), maxSubjectBytes)
	c.Origin = excerpt(printable.Line(c.Origin), maxSubjectBytes)
	c.Path = excerpt(printable.Line(c.Path), maxSubjectBytes)
	return c
}

// describe returns a new deploy for req, or why it is refused.
func (r *Runner) describe(req Request) (app.Release, error) {
	d := newDeploy(req)
	if err := (app.Project{Name: d.Project}).Validate(); err != nil {
		return d, err
	}
	if (app.Project{Name: d.Name}).Validate() != nil && d.Trigger != app.TriggerVariables { // a local deploy may have named the set
		return d, app.Invalid("invalid name %.100q: use a-z, 0-9 and hyphens", d.Name)
	}

	if p := r.project(d.Project); p.Fork != nil {
		d.Name = fork.SetName(p, d.Name)
	}

	who, err := r.caller(d)
	d.UserID = who.ID
	if err != nil {
		return d, err
	}
	if _, err := r.selectFiles(&d, req.Select); err != nil {
		return d, err
	}
	return d, fork.CheckReserved(r.project(d.Project))
}

// Selection is app.SelectionOf for a set of a project.
func (r *Runner) Selection(project, set string) (_ app.Selection, isKnown bool) {
	p := r.project(project)
	p.Name = project
	releases := r.Releases(project)
	if p.Fork != nil {
		releases = append(releases, r.Releases(p.Fork.Parent)...)
	}
	return app.SelectionOf(releases, p, set)
}

// standingSelection returns the Selection that the set of d has before d.
func (r *Runner) standingSelection(d app.Release) app.Selection {
	s, _ := r.Selection(d.Project, d.Name)
	return s
}

// selectFiles sets d.Selection, and returns the one so far. It's called again in the turn of d, when the earlier deploys have ended.
func (r *Runner) selectFiles(d *app.Release, change app.SelectionChange) (before app.Selection, _ error) {
	before = r.standingSelection(*d)
	after := before.With(change)
	if err := after.Validate(); err != nil {
		return before, err
	}
	d.Selection = after
	return before, nil
}

// CheckNew implements server.Deploys.
func (r *Runner) CheckNew(project string) error {
	if slices.ContainsFunc(r.Releases(project), func(d app.Release) bool { return !d.Ended() }) {
		return app.Conflict("the project %s already exists, and is being deployed: choose another name, or open that project", project)
	}
	return r.checkNoApps(project)
}

// ChooseSet is source.Deployed.ChooseFor for what the project runs now.
func (r *Runner) ChooseSet(repository app.Repository) (string, error) {
	deployed := source.Deployed{Releases: r.Releases(repository.Project)}
	for _, a := range r.appsOf(repository.Project) {
		deployed.Apps = append(deployed.Apps, app.Status{App: a})
	}
	return deployed.ChooseFor(repository)
}

// checkNoApps lets databases pass, because people create them before the first deploy.
func (r *Runner) checkNoApps(project string) error {
	for _, a := range r.appsOf(project) {
		if a.Image != "" && !a.IsDatabase() {
			return app.Conflict("the project %s already exists, with the app %s: choose another name, or open that project", project, a.Name)
		}
	}
	return nil
}

// checkNotOvertaken returns an ErrConflict if another release has succeeded while d was waiting for its turn, and d must not replace it.
// Whoever sent d couldn't check that release.
func (r *Runner) checkNotOvertaken(req Request, d app.Release) error {
	if req.NewProject {
		return r.checkNoApps(d.Project)
	}

	isUpload := d.Trigger == app.TriggerPush && d.Commit == ""
	if !isUpload || r.project(d.Project).Fork != nil {
		return nil
	}
	deployed := app.DeployedCode(r.Releases(d.Project), d.Project, d.Name)
	if deployed.EndedAt.After(d.CreatedAt) && d.Checkout.IsBehind(deployed.CodeCommit(), app.LineageUnknown) {
		return app.Conflict("release %d has deployed the newer commit %s meanwhile: run 'git pull', and deploy again",
			deployed.Number, app.ShortCommit(deployed.CodeCommit().Commit))
	}
	return nil
}
