package deploys

import (
	"slices"

	"lattice/api"
	"lattice/app"
	"lattice/app/merge"
)

// This file keeps editors from gaining access to a host when apps go back to an earlier state.

// userOrProject returns the rights that the user of d has now, or the project's if that user has left.
func (r *Runner) userOrProject(d app.Release) app.Principal {
	who, err := r.user(d.User, d.UserID)
	if err != nil {
		return app.ProjectPrincipal(d.Project)
	}
	return who
}

// An undoPolicy decides which access to the host a failed release may give back.
type undoPolicy struct {
	project app.Project
	revoked []app.Permission // since the release changed the app

	isLocal, ofAdmin bool
	editorsCanFailIt bool // such as by making an app crash
}

// allows reports whether an app may go back from now to earlier. now is zero if the release has removed the app.
func (p undoPolicy) allows(now, earlier app.App) bool {
	earlier.PortRoutes = nil // they come back unless revoked, or a mistake in a file would take a site offline
	isClosedToEditors := now.HasGrants() && earlier.HasGrants()

	switch {
	case p.isLocal && !p.ofAdmin: // an editor can keep it open for any time
		return p.project.CheckPermissions(now, earlier) == nil
	case p.editorsCanFailIt && !isClosedToEditors:
		return p.project.CheckNewAccess(now, earlier) == nil
	}
	return p.project.WithPermissions(app.Permissions(), p.revoked).CheckNewAccess(now, earlier) == nil
}

// mayUndo reports whether the failure of l may give an app its earlier state.
func (r *Runner) mayUndo(l *runningRelease, now, earlier app.App) bool {
	rec := l.record()
	p := undoPolicy{project: r.cfg.Scheduler.Project(rec.Project), isLocal: rec.Trigger.IsLocal()}
	p.ofAdmin = r.userOrProject(rec.Release).IsAdmin()
	p.editorsCanFailIt = !rec.CancelledByAdmin && api.HasEditors(r.cfg.Users(), rec.Project)

	j := l.content().journal
	if i := j.index(subject{ofApp, earlier.Name}); i >= 0 {
		p.revoked = without(j[i].Grants.Permissions, r.grantsFor(rec.Release).Permissions)
	}
	return p.allows(now, earlier)
}

// checkCancel returns an ErrForbidden if undoing an admin's release requires a permission that who doesn't have.
func (r *Runner) checkCancel(who app.Principal, l *runningRelease) error {
	d := l.record().Release
	if who.IsAdmin() || !r.userOrProject(d).IsAdmin() {
		return nil
	}

	project := r.cfg.Scheduler.Project(d.Project)
	for _, p := range planUndo(l.content().journal, r.appNow, nil, d.Trigger.IsLocal(), nil) {
		var err error
		switch {
		case p.recreate:
			err = project.CheckPermissions(app.App{}, *p.Before.App)
		case p.settings:
			err = project.CheckPermissions(*p.now, p.want(*p.now))
		}
		if err != nil {
			return app.Forbidden("reverting %s requires a permission that the project %s doesn't have: ask an admin to cancel release %d",
				p.Name, d.Project, d.Number)
		}
	}
	return nil
}

// mountsIntoChangedApp reports whether a rollback from now to want gives an app its first directory, and keeps later
// settings that can choose its code. then is the app in the earlier release.
func mountsIntoChangedApp(now, then, want app.App) bool {
	return !now.HasGrants() && want.HasGrants() && merge.MayRunOtherCode(want, then.Spec)
}

// checkNewMounts refuses to give a user's directories to a container that an editor may have prepared, as a deploy does.
func (r *Runner) checkNewMounts(p rollback) error {
	if len(p.prepared) == 0 || slices.Contains(r.cfg.Scheduler.Project(p.Project).Allowed, app.PermissionFolders) {
		return nil
	}
	if !api.HasEditors(r.cfg.Users(), p.Project) {
		return nil
	}
	return app.Invalid("%s would mount directories again, and has settings that an editor may have made since release %d: "+
		"undo them with 'ltc update %[1]s', or deploy the earlier files with --reset", p.prepared[0], p.target.Number)
}
