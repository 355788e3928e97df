package deploys

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/app/fork"
	"lattice/app/human"
	"lattice/apply/compose"
	"lattice/apply/source"
)

const variablesKind = "variables"

// Limits of stored variables, besides those in package app.
const (
	maxProjectsWithVariables = 100                  // for each user who isn't an admin
	maxRememberedBytes       = 1 << 20              // of a project, as JSON
	maxRemovedBytes          = 256 << 10            // of app.ProjectVariables.Removed, as JSON
	maxUnsetAtOnce           = 4 * app.MaxVariables // remembered values can be removed, too
)

// A variablesRow has the variables of a project.
type variablesRow struct {
	app.ProjectVariables

	Release string               `json:"release,omitempty"` // the ID of the release that made the last change, if one did
	Before  app.ProjectVariables `json:"before,omitzero"`   // in case that release fails after all

	HadAdminValue bool `json:"had_admin_value,omitempty"` // an admin has set or remembered a value at some time
}

// Variables returns the variables of a project. The error is an ErrConflict if they are damaged.
func (r *Runner) Variables(project string) (app.ProjectVariables, error) {
	if slices.Contains(r.variables.Damaged(), project) {
		return app.ProjectVariables{}, app.Conflict("the stored variables of %s are damaged: "+
			"set all of them again with 'ltc env import --project %[1]s --no-deploy FILE'", project)
	}
	row, _ := r.variables.Get(project)
	return row.ProjectVariables, nil
}

// ListVariables implements server.Variables.
func (r *Runner) ListVariables() []app.Variable {
	all := []app.Variable{}
	rows := r.variables.All()
	for _, project := range slices.Sorted(maps.Keys(rows)) {
		for _, v := range rows[project].List() {
			v.Project = project
			all = append(all, v)
		}
	}
	return all
}

// VariablesFor implements server.Variables.
func (r *Runner) VariablesFor(who app.Principal, project string) (app.ProjectVariables, error) {
	vars, err := r.Variables(project)
	vars = r.markForeign(vars.UsableBy(who, ""), who)
	if f := r.project(project).Fork; f != nil && who.IsAdmin() && api.HasEditors(r.cfg.Users(), f.Parent) {
		for name, v := range vars.Values { // any editor may have chosen the values that the fork began with
			v.Foreign = v.Foreign || (v.OfFork && v.UpdatedAt.Equal(f.CreatedAt))
			vars.Values[name] = v
		}
	}
	reserved := fork.CheckReserved(r.project(project)) // local deploys ask for this first
	vars = r.withProvided(project, vars)
	if len(who.Projects) > 0 { // the other names belong to other projects
		vars.Addresses.Routers = vars.Addresses.Routers.VisibleTo(r.hostsOf(project), r.project(project).Domains)
	}
	return vars, cmp.Or(err, reserved)
}

// hostsOf returns the hosts in the routes of a project's apps, and their default hosts.
func (r *Runner) hostsOf(project string) (hosts []string) {
	for _, a := range r.appsOf(project) {
		hosts = append(hosts, a.DefaultHost(0))
		for _, route := range a.Routes {
			hosts = append(hosts, route.Host)
		}
	}
	return hosts
}

// markForeign returns a copy of vars with app.Variable.Foreign set.
func (r *Runner) markForeign(vars app.ProjectVariables, who app.Principal) app.ProjectVariables {
	mark := func(v app.Variable) app.Variable {
		author, err := r.user(v.User, v.UserID)
		isTrusted := err == nil && (author.IsAdmin() || author.Name == who.Name)
		v.Foreign = !isTrusted
		return v
	}

	vars = vars.Clone()
	for name, v := range vars.Values {
		vars.Values[name] = mark(v)
	}
	for name, v := range vars.Removed {
		vars.Removed[name] = mark(v)
	}
	for _, remembered := range vars.Remembered {
		for i, v := range remembered.Values {
			remembered.Values[i] = mark(v)
		}
	}
	return vars
}

// CheckVariables returns the variables of a project after a change, or why who can't make that change.
func (r *Runner) CheckVariables(who app.Principal, project string, change app.VariablesChange) (app.ProjectVariables, error) {
	if len(change.Unset) > maxUnsetAtOnce {
		return app.ProjectVariables{}, app.Invalid("too many variables to remove: name at most %d at a time", maxUnsetAtOnce)
	}

	row, _ := r.variables.Get(project)
	next := row.With(change, who.Owner(), time.Now())
	if len(change.Names()) == 0 {
		return next, nil
	}

	if err := r.cfg.Scheduler.Mounts(project).CheckInput(who, func(*app.App) bool { return true }); err != nil {
		return next, err
	}
	if err := checkRemovals(who, project, next); err != nil && len(change.Unset) > 0 {
		return next, err
	}
	if err := r.checkNotInUse(project, row.ProjectVariables, change); err != nil {
		return next, err
	}
	if len(change.Set) == 0 { // the way back within the limits
		return next, nil
	}

	others := 0
	isOwn := func(v app.Variable) bool { return v.User == who.Name }
	for name, row := range r.variables.Each {
		if name != project && slices.ContainsFunc(slices.Collect(maps.Values(row.Values)), isOwn) {
			others++
		}
	}
	if others >= maxProjectsWithVariables && !who.IsAdmin() {
		return next, app.Forbidden("%s has set variables in %d projects, which is the limit: remove those of one project first", who.Name, others)
	}
	return next, next.Validate()
}

// checkNotInUse returns an ErrConflict if a change removes a value that the project's apps need. It may be the only copy of a password.
func (r *Runner) checkNotInUse(project string, vars app.ProjectVariables, change app.VariablesChange) error {
	if len(change.Unset) == 0 || change.UnsetUsed {
		return nil
	}
	current, err := r.Current(project)
	if err != nil {
		return err
	}

	provided := r.withProvided(project, vars).Provided
	var removed []string
	for _, v := range vars.List() {
		if _, hasSuccessor := provided[v.Name]; slices.Contains(change.Unset, v.Name) && !hasSuccessor {
			removed = append(removed, v.Name)
		}
	}

	for _, release := range current {
		if used := source.VariablesInUse(release.Source, release.Resolved, vars, removed); len(used) > 0 {
			return app.Conflict("nothing was changed, because release %d uses %s, and would get an empty value or a default instead: "+
				"if its apps can do without, run 'ltc env unset --project %s --force %s'",
				release.Number, strings.Join(used, ", "), project, strings.Join(used, " "))
		}
	}
	return nil
}

// StoreVariables makes a change that CheckVariables has allowed, without a release.
func (r *Runner) StoreVariables(by app.Owner, project string, change app.VariablesChange) error {
	return r.editVariables(project, "", func(vars app.ProjectVariables) (app.ProjectVariables, error) {
		next := boundUnset(vars, vars.With(change, by, time.Now().UTC()))
		if len(change.Set) == 0 {
			return next, nil
		}
		return next, next.Validate() // another change may have come first
	})
}

// AddVariables is StoreVariables for new variables, which may contain generated secrets. If one of them exists, it stores none, and
// returns an ErrConflict.
func (r *Runner) AddVariables(by app.Owner, project string, values map[string]string, generated []app.GeneratedSecret) error {
	return r.editVariables(project, "", func(vars app.ProjectVariables) (app.ProjectVariables, error) {
		for name := range values {
			if _, exists := vars.Values[name]; exists {
				return vars, app.Conflict("the project %s already has the variable %s: try again, or choose another project", project, name)
			}
		}

		vars.Generated = slices.Concat(vars.Generated, generated)
		next := vars.With(app.VariablesChange{Set: values}, by, time.Now().UTC())
		return next, next.Validate()
	})
}

// boundUnset returns next, with the lists of unset names from before if they have grown too long. A deploy that needs a
// missing name asks for its value.
func boundUnset(before, next app.ProjectVariables) app.ProjectVariables {
	size := 0
	for _, remembered := range next.Remembered {
		for _, name := range remembered.Unset {
			size += len(name) + len(`"",`)
		}
	}
	if size <= maxRememberedBytes/4 {
		return next
	}

	for set, remembered := range next.Remembered {
		remembered.Unset = before.Remembered[set].Unset
		next.Remembered[set] = remembered
	}
	return next
}

// editVariables stores what edit makes of a project's variables. release may be empty.
func (r *Runner) editVariables(project, release string, edit func(app.ProjectVariables) (app.ProjectVariables, error)) error {
	return r.variables.Change(func(changes map[string]*variablesRow) error {
		row, _ := r.variables.Get(project)
		next, err := edit(row.ProjectVariables)
		if err != nil || bytes.Equal(encode(next), encode(row.ProjectVariables)) {
			return err
		}

		for _, unused := range r.unusedVariables() {
			changes[unused] = nil
		}
		changes[project] = &variablesRow{ProjectVariables: next, HadAdminValue: row.HadAdminValue || r.hasAdminValue(next)}
		if release != "" {
			changes[project].Release = release
			changes[project].Before = row.ProjectVariables
		}
		return nil
	})
}

func (r *Runner) hasAdminValue(vars app.ProjectVariables) bool {
	return slices.ContainsFunc(vars.List(), func(v app.Variable) bool {
		who, _ := r.user(v.User, "")
		return who.IsAdmin()
	})
}

// unusedVariables returns the projects that have neither variables of their own nor a release, such as those of old CI jobs.
// An editor can bring that about, and must not be able to make an admin's value vanish without a record.
func (r *Runner) unusedVariables() (projects []string) {
	hasRelease := map[string]bool{}
	for _, rec := range r.records.Each {
		hasRelease[rec.Project] = true
	}

	users := r.cfg.Users()
	for project, row := range r.variables.Each {
		protectsAdmin := row.HadAdminValue && (len(row.Removed) > 0 || api.HasEditors(users, project))
		if len(row.Values) == 0 && !hasRelease[project] && !protectsAdmin {
			projects = append(projects, project)
		}
	}
	return projects
}

// commitVariables stores the variables of a release that is about to succeed, and gives its source an author.
func (r *Runner) commitVariables(l *runningRelease) error {
	d := l.record().Release
	var remembered *app.Remembered
	var source app.ReleaseSource
	if own := l.content().source; own != nil && (d.Trigger.BringsSource() || l.storedSource != nil) {
		source = *own
		remembered = source.Remembered
		source.Remembered = nil
		source.Author = app.SourceAuthor{User: d.User, UserID: d.UserID, Trigger: d.Trigger, Repository: d.Repository, Commit: d.Commit}
		if l.storedSource != nil {
			source.Author = l.storedSource.Author
		}
		l.setSource(&source)
	}

	by := app.Owner{ID: d.UserID, Name: d.User}
	return r.editVariables(d.Project, d.ID, func(vars app.ProjectVariables) (app.ProjectVariables, error) {
		now := time.Now().UTC()
		next := boundUnset(vars, vars.With(l.variables, by, now))
		before := next.Remembered[d.Name]
		if remembered != nil {
			next.Remembered[d.Name] = remembered.After(before, by, now)
		}
		if len(encode(next.Remembered)) > maxRememberedBytes {
			l.printf("warning: the values of this deploy aren't remembered, because a project can only have %s of them",
				human.Size(maxRememberedBytes))
			delete(next.Remembered, d.Name)
		}

		displaced := displacedNames(before, next.Remembered[d.Name], by)
		for _, name := range displaced {
			next.Removed[name] = app.Variable{User: by.Name, UserID: by.ID}
		}
		if len(displaced) == 0 {
			return next, nil
		}
		return next, checkRemovals(r.userOrProject(d), d.Project, next)
	})
}

// displacedNames returns the names of other users' remembered values that a deploy drops or replaces. Replacing counts,
// because the same user's next deploy could drop the new value.
func displacedNames(before, after app.Remembered, by app.Owner) (names []string) {
	kept := map[app.Variable]bool{}
	for _, v := range after.Values {
		kept[v] = true
	}

	for _, v := range before.Values {
		isOwn := v.User == by.Name && v.UserID == by.ID
		if !kept[v] && !isOwn && v.Value != "" && !compose.IsOption(v.Name) {
			names = append(names, v.Name)
		}
	}
	return names
}

// checkRemovals returns an ErrForbidden if the record of removed variables is too long for who to add to it.
func checkRemovals(who app.Principal, project string, vars app.ProjectVariables) error {
	if who.IsAdmin() || len(encode(vars.Removed)) <= maxRemovedBytes {
		return nil
	}
	return app.Forbidden("too many variables of %s have been removed: ask an admin to make this change", project)
}

// restoreVariables undoes commitVariables for a release that has failed since, unless somebody has made another change.
func (r *Runner) restoreVariables(d app.Release) {
	err := r.variables.Change(func(changes map[string]*variablesRow) error {
		if row, _ := r.variables.Get(d.Project); row.Release == d.ID {
			changes[d.Project] = &variablesRow{ProjectVariables: row.Before, HadAdminValue: row.HadAdminValue}
		}
		return nil
	})
	if err != nil && r.term.Err() == nil {
		r.cfg.Log.Warn("can't restore the variables of a failed release", "release", d.ID, "err", err)
	}
}

// ParseEnvFile implements server.Variables.
func (r *Runner) ParseEnvFile(text string) (app.EnvFileValues, error) {
	return compose.ParsePastedEnvFile(text)
}
