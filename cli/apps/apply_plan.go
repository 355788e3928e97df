package apps

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply/manifest"
	"lattice/cli/cmdutil"
)

// An action is what apply does with an app.
type action string

const (
	actCreate action = "create"
	actUpdate action = "update"
	actNone   action = "keep"
	actRemove action = "remove"
	actRun    action = "run" // a task
)

// An applyStep is what to do with one app.
type applyStep struct {
	App     string       `json:"app"`
	Action  action       `json:"action"`
	Changes []app.Change `json:"changes,omitempty"` // of actUpdate

	want      app.App // the desired spec, with the revision it was compared with
	dependsOn []manifest.Dependency
	task      *app.TaskOptions // of actRun
	stored    app.App          // as the brain stored it

	newSecret  bool // a secret that it uses changes
	secretOnly bool // and nothing else does
}

// liveApps returns apps by name.
func liveApps(apps []app.Status) map[string]app.App {
	live := map[string]app.App{}
	for _, s := range apps {
		if s.App.Image != "" { // else it was removed and is still stopping
			live[s.App.Name] = s.App.WithDefaults()
		}
	}
	return live
}

// keepInDefault changes the names of Compose projects whose apps an earlier version has put into
// the default project, so that they are updated there.
func (d manifests) keepInDefault(live map[string]app.App) {
	earlier := map[string]bool{} // by project
	for _, s := range d.specs {
		name, project := app.SplitName(s.App.Name)
		if old, ok := live[name]; ok && s.App.AppliedFrom != "" && old.ApplySet == d.set {
			earlier[project] = true
		}
	}
	for _, s := range d.specs {
		if _, ok := live[s.App.Name]; ok {
			_, project := app.SplitName(s.App.Name)
			delete(earlier, project)
		}
	}
	for i, s := range d.specs {
		if _, project := app.SplitName(s.App.Name); earlier[project] {
			keepVolumes(d.specs[i:i+1], project)
		}
	}
	rename := func(full string) string {
		if name, project := app.SplitName(full); earlier[project] {
			return name
		}
		return full
	}
	renameApps(d.specs, rename)
	renameSecrets(d.secrets, rename)
	renameLogDrains(d.logDrains, rename)
}

// otherFolder returns a project that was applied from another folder than the Compose files are
// in, and that folder. They are empty if there is none.
func (d manifests) otherFolder(live map[string]app.App) (project, folder string) {
	for _, s := range d.specs {
		_, project := app.SplitName(s.App.Name)
		for _, a := range live {
			_, in := app.SplitName(a.Name)
			if in == project && a.ApplySet == d.set && s.App.AppliedFrom != "" && a.AppliedFrom != "" && a.AppliedFrom != s.App.AppliedFrom {
				return cmp.Or(d.set, project), a.AppliedFrom
			}
		}
	}
	return "", ""
}

// planApply compares files with the existing apps. It is a pure function.
func planApply(d manifests, apps []app.Status, prune bool, env map[string]string) ([]applyStep, error) {
	live := liveApps(apps)
	var steps []applyStep
	var problems []string
	described, projects := map[string]bool{}, map[string]bool{}
	for _, spec := range d.specs {
		_, project := app.SplitName(spec.App.Name)
		described[spec.App.Name], projects[project] = true, true
		s, err := planApp(spec, live, d.set, env)
		if err != nil {
			problems = append(problems, err.Error())
			continue
		}
		steps = append(steps, s)
	}
	replaceTasks(steps)
	problems = append(problems, portConflicts(steps, live, d.routerPorts)...)
	if len(problems) > 0 {
		return nil, cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("%s", strings.Join(problems, "\n")))
	}
	for _, name := range slices.Sorted(maps.Keys(live)) {
		_, project := app.SplitName(name)
		if prune && d.set != "" && live[name].ApplySet == d.set && projects[project] && !described[name] {
			steps = append(steps, applyStep{App: name, Action: actRemove})
		}
	}
	return steps, nil
}

// portConflicts describes the TCP and UDP routes that can't be added because another app has the
// port. Ports of the router can be shared.
func portConflicts(steps []applyStep, live map[string]app.App, routerPorts []int) []string {
	after := maps.Clone(live)
	for _, s := range steps {
		after[s.App] = s.want
	}
	var problems []string
	for _, s := range steps {
		for _, r := range s.want.PortRoutes {
			if r.Protocol == app.TCP && slices.Contains(routerPorts, r.ExternalPort) {
				continue
			}
			for _, name := range slices.Sorted(maps.Keys(after)) {
				if name != s.App && r.ExternalPort != 0 && slices.ContainsFunc(after[name].PortRoutes, r.ConflictsWith) {
					problems = append(problems, fmt.Sprintf("%s: port %d is used by %s: choose another port for one of them", s.App, r.ExternalPort, name))
				}
			}
		}
	}
	return problems
}

// replaceTasks lets the tasks run that an app waits for which is created or changes. Other tasks only
// run if they are new or have changed, or failed the last time. A step comes after those it depends on.
func replaceTasks(steps []applyStep) {
	needed := map[string]bool{}
	for i := len(steps) - 1; i >= 0; i-- {
		s := &steps[i]
		if s.Action == actRun {
			options := *s.task
			if options.Replace = app.ReplaceChanged; needed[s.App] {
				options.Replace = app.ReplaceFinished
			}
			s.task = &options
		}
		for _, d := range s.dependsOn {
			needed[d.App] = needed[d.App] || needed[s.App] || s.Action == actCreate || s.Action == actUpdate
		}
	}
}

// planApp returns the step for one app.
func planApp(spec manifest.Spec, live map[string]app.App, set string, env map[string]string) (applyStep, error) {
	want := spec.App.WithDefaults() // a copy
	have, there := live[want.Name]
	if there && have.ApplySet != "" && set != "" && have.ApplySet != set {
		return applyStep{}, fmt.Errorf("%s belongs to the set %s: use --set %s, or rename one of the two apps", want.Name, have.ApplySet, have.ApplySet)
	}
	if err := resolveUnset(&want, spec.UnsetEnv, have, env); err != nil {
		return applyStep{}, err
	}
	s := applyStep{App: want.Name, Action: actCreate, dependsOn: spec.DependsOn}
	want.ApplySet = set
	if spec.Task != nil {
		s.Action, s.task, s.want = actRun, spec.Task, want
		return s, nil
	}
	if there {
		want.ApplySet, want.Revision = have.ApplySet, have.Revision
		want.AppliedFrom = cmp.Or(want.AppliedFrom, have.AppliedFrom)
		if want.Clients == nil {
			want.Clients = have.Clients // `ltc connect` is not undone
		}
		if !spec.HasInstances {
			want.Instances = have.Instances
		}
		s.Action = actNone
		have.AppliedFrom = cmp.Or(have.AppliedFrom, want.AppliedFrom) // an app without one gets it with its next change
		if s.Changes = app.Diff(have, want.Inherit(have)); len(s.Changes) > 0 {
			s.Action = actUpdate
		}
	}
	s.want = want
	return s, nil
}

// resolveUnset fills in variables that a file names without a value: from the
// existing app, else from the caller's environment.
func resolveUnset(want *app.App, unset []string, have app.App, env map[string]string) error {
	for _, name := range unset {
		value, ok := have.Env[name]
		if !ok {
			value, ok = env[name]
		}
		if !ok {
			return fmt.Errorf("%s: the variable %s has no value: set it in your environment or in the file", want.Name, name)
		}
		if want.Env == nil {
			want.Env = map[string]string{}
		}
		want.Env[name] = value
	}
	return nil
}

// done describes a finished step.
func (s applyStep) done(soon bool) string {
	switch s.Action {
	case actRun:
		return "completed"
	case actCreate:
		return "created"
	case actUpdate:
		if s.stored.Revision != s.want.Revision || s.newSecret {
			return fmt.Sprintf("updated: revision %d", s.stored.Revision)
		}
		return "updated"
	}
	return "unchanged"
}

// write prints what the step would do, or with --quiet only the app, if it would do anything.
func (s applyStep) write(st *cmdutil.Streams) {
	w := st.Out
	if st.Quiet {
		if s.Action != actNone {
			fmt.Fprintln(w, s.App)
		}
		return
	}
	switch s.Action {
	case actRun:
		when := "if it has changed or failed"
		if s.task.Replace == app.ReplaceFinished {
			when = "before the apps that wait for it"
		}
		fmt.Fprintf(w, "%s would %s once, %s: %s\n", w.Paint(cmdutil.Bold, s.App), w.Paint(cmdutil.Green, "run"), when, s.want.Image)
	case actCreate:
		fmt.Fprintf(w, "%s would be %s: %s of %s\n", w.Paint(cmdutil.Bold, s.App), w.Paint(cmdutil.Green, "created"), app.InstancesText(s.want.Instances), s.want.Image)
	case actUpdate:
		fmt.Fprintf(w, "%s would %s:\n", w.Paint(cmdutil.Bold, s.App), w.Paint(cmdutil.Yellow, "change"))
		changesTable(s.Changes).Write(w)
	case actRemove:
		fmt.Fprintf(w, "%s would be %s\n", w.Paint(cmdutil.Bold, s.App), w.Paint(cmdutil.Red, "removed"))
	default:
		fmt.Fprintf(w, "%s is up to date\n", w.Paint(cmdutil.Bold, s.App))
	}
}
