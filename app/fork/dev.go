package fork

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"lattice/app"
)

// DevFork returns who's dev fork of parent among projects. A name proves nothing: anybody may have chosen it, and a new user may have
// the name of one who has left.
func DevFork(who app.Principal, parent string, projects []app.Project) (_ app.Project, found bool) {
	for _, p := range projects {
		if f := p.Fork; f != nil && f.Parent == parent && who.ID != "" && f.DeveloperID == who.ID && f.User == who.Name {
			return p, true
		}
	}
	return app.Project{}, false
}

// DevNames returns the names to try for a user's dev fork, such as dev-ann-shop. Another project or user may have the first one.
func DevNames(parent, user string) []string {
	const tries = 20

	names := []string{GeneratedName(parent, "dev-"+user)}
	for n := 2; n <= tries; n++ {
		names = append(names, GeneratedName(parent, "dev"+strconv.Itoa(n)+"-"+user))
	}
	return names
}

// Renewed returns when a dev fork expires that is used again now. The zero time means never.
func Renewed(expiry, now time.Time) time.Time {
	if next := now.Add(app.DefaultForkTTL); !expiry.IsZero() && expiry.Before(next) {
		return next
	}
	return expiry
}

// DevParent returns the project to fork for a directory that is deployed as name. project is the one that the user or an earlier deploy
// has chosen, or "". The result is never a fork, and need not exist.
func DevParent(name, project string, isCompose bool, apps []app.Status, forks []app.ForkStatus) string {
	hasOwnProject := slices.ContainsFunc(apps, func(s app.Status) bool { return app.ProjectOf(s.App.Name) == name })
	isInDefault := slices.ContainsFunc(apps, func(s app.Status) bool { return s.App.Name == name })
	if project == "" && isInDefault && !hasOwnProject && !isCompose {
		return app.DefaultProject
	}

	project = cmp.Or(project, name)
	if i := slices.IndexFunc(forks, func(f app.ForkStatus) bool { return f.Name == project }); i >= 0 {
		return forks[i].Parent
	}
	return project
}

// MainApp returns the app that most likely has the code of a directory that is deployed as name. Databases don't count.
func MainApp(name string, apps []app.Status) (main app.App, found bool) {
	best := -1
	for _, s := range apps {
		short, _ := app.SplitName(s.App.Name)
		_, isBuilt := app.ClusterRepo(s.App.Image)
		signs := []bool{short == name, s.App.ApplySet == name, len(s.App.Services) > 0, isBuilt, short == "web", len(s.URLs) > 0}

		rank := 0
		for _, isPresent := range signs { // each outweighs all later ones
			rank *= 2
			if isPresent {
				rank++
			}
		}
		if rank > best && !s.App.IsDatabase() && !s.App.Origin.OneOff {
			main, best = s.App, rank
		}
	}
	return main, best >= 0
}

// MountedByParent returns the directories and files of a machine that the parent of f mounts, and that overlap with dir. written are
// those that the parent can write to. Paths are absolute and have slashes.
func MountedByParent(f app.Fork, dir string) (all, written []string) {
	for _, d := range f.Data {
		if d.From.Kind != app.DataHostPath || !app.PathsOverlap(d.From.Path, dir) {
			continue
		}
		all = append(all, d.From.Path)
		if d.From.Writable() {
			written = append(written, d.From.Path)
		}
	}
	return all, written
}
