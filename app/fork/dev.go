package fork

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"lattice/app"
)

// timeToReconnect is how long cells may take to report to a new leader.
const timeToReconnect = time.Minute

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

// CheckNotLost returns an ErrConflict if an app of the fork name needs one of volumes that is lost, as after a restore of the cluster.
// Only the user may give up such data, because its disk or its cell may come back. leading is the age of the leader's term.
func CheckNotLost(name string, volumes []app.VolumeStatus, leading time.Duration) error {
	for _, v := range volumes {
		isExpected := v.CellUnavailable && leading < timeToReconnect
		if !v.IsLost() || len(v.Apps) == 0 || isExpected {
			continue
		}

		err := app.Conflict("the volume %s is missing on cell %s, and forks have no backups", v.VolumeKey, v.Cell)
		if v.CellUnavailable {
			err = app.Conflict("the volume %s is on cell %s, which doesn't respond: try again when that is back, or give up the fork's data",
				v.VolumeKey, v.Cell)
		}
		return app.WithRemedies(err,
			app.NewRemedy("copies production's data again", "fork", "refresh", name),
			app.NewRemedy("lets you start over, also without the volumes that only the fork has", "fork", "remove", name))
	}
	return nil
}

// HostMounts are the directories and files of cells' machines that apps mount. The lists are sorted.
type HostMounts struct {
	Paths    []string // absolute, and with slashes
	Written  []string // the Paths in the directory that an app can write to, which may have data
	Projects []string // of the apps
}

// MountsOf returns what any app mounts in dir, and what the apps of project mount around it. Other projects that mount more than dir,
// such as a file manager, don't run its code. A mount of / doesn't count.
func MountsOf(project string, apps []app.Status, dir string) (m HostMounts) {
	for _, s := range apps {
		owner := app.ProjectOf(s.App.Name)
		for _, d := range s.App.Data(0) {
			isShared := app.IsWithin(d.Path, dir) || (owner == project && app.IsWithin(dir, d.Path))
			if d.Kind != app.DataHostPath || d.Path == "/" || !isShared {
				continue
			}

			m.Paths = append(m.Paths, d.Path)
			m.Projects = append(m.Projects, owner)
			if d.Writable() && !app.IsWithin(dir, d.Path) {
				m.Written = append(m.Written, d.Path)
			}
		}
	}
	return HostMounts{Paths: sortedSet(m.Paths), Written: sortedSet(m.Written), Projects: sortedSet(m.Projects)}
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// Beside returns a path for a second checkout of dir that none of the mounts contains.
func (m HostMounts) Beside(dir string) string {
	for _, mounted := range m.Paths {
		if app.IsWithin(dir, mounted) {
			dir = mounted
		}
	}
	return dir + "-dev"
}
