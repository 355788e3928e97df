package apply

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/merge"
	"lattice/apply/compose"
	"lattice/apply/manifest"
)

// A rehearsedPlan is the part of a Deployment that concerns one project.
type rehearsedPlan struct {
	*Deployment
	project   string
	images    map[string]string // with digests, by app; only for those that change
	startsAll bool              // stopped services are started, as by 'compose up'
}

// inFork returns the deployment that makes the same changes in p, a new fork of the project. It only reads local files.
func (plan rehearsedPlan) inFork(p app.Project, state State, vars app.ProjectVariables) (*Deployment, error) {
	values, err := plan.files.valuesInFork(p, vars)
	if err != nil {
		return nil, err
	}

	d := &Deployment{files: &Files{uploads: plan.files.uploads}, state: state, isRehearsal: true}
	d.options.WaitTimeout = plan.options.WaitTimeout
	d.options.RenewVolumes = plan.options.RenewVolumes
	live := liveApps(state.Apps)
	users := map[string][]string{}
	for _, s := range plan.secrets {
		if app.ProjectOf(s.name) == plan.project && !fork.HasReplaced(p, s.name) {
			s = values.secret(s)
			d.secrets = append(d.secrets, s)
			users[s.name] = slices.DeleteFunc(slices.Collect(maps.Keys(live)), func(name string) bool {
				return !Step{Want: live[name]}.mountsSecret(s.name)
			})
		}
	}

	for _, original := range plan.Steps {
		if !original.isApp() || app.ProjectOf(original.App) != plan.project {
			continue
		}
		if err := d.copyNewMounts(p, &original); err != nil {
			return nil, err
		}

		have := live[fork.Rename(p, original.App)]
		s, err := plan.stepInFork(original, have, values)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(state.Apps, func(st app.Status) bool { return st.App.Name == have.Name }); i >= 0 {
			s.have = state.Apps[i]
		}
		s.addSecretChanges(users)
		d.Steps = append(d.Steps, s)
	}

	for _, h := range plan.handovers {
		if app.ProjectOf(h.predecessor) == plan.project {
			d.handovers = append(d.handovers, handover{fork.Rename(p, h.predecessor), fork.Rename(p, h.successor), h.data})
		}
	}
	return d, nil
}

// stepInFork returns the step that changes have, the fork's app or zero, as original changes the parent's.
func (plan rehearsedPlan) stepInFork(original Step, have app.App, values forkValues) (Step, error) {
	before := *cmp.Or(original.seen, &app.App{})
	want := have
	if original.Action != Keep || have.Name == "" {
		want, _ = fork.Derive(values.project, original.Want.Inherit(before))
		if have.Name != "" {
			base, _ := fork.Derive(values.project, before)
			want = merge.Rebase(base, want, have)
		}
		want = values.applyTo(want)
		want.Spec = want.Spec.WithResolved(app.Spec{})
	}
	if image := plan.images[original.App]; image != "" && image != before.PinnedImage() {
		want.Image = image
	}

	live := map[string]app.App{}
	if have.Name != "" {
		have.ServiceTemplate = app.App{}.ServiceTemplate // files can't describe a managed database, but an update changes it
		have.DataPeers = want.DataPeers
		live[have.Name] = have
	}

	s, err := planApp(manifest.Spec{App: want, HasInstances: true, DependsOn: slices.Clone(original.dependsOn)}, live, want.ApplySet)
	for i, d := range s.dependsOn {
		s.dependsOn[i].App = fork.Rename(values.project, d.App)
	}
	if s.Action == Keep && !slices.Equal(before.DataPeers, original.Want.DataPeers) {
		s.Action = Update
	}
	s.seen = nil // nobody changes the fork by hand
	s.oneShot = original.oneShot
	s.mustRun = plan.startsAll || !before.Stopped
	return s, err
}

// copyNewMounts takes care of what a step mounts for the first time, so that the fork p has no copy. Read-only parts of the project's
// directory are uploaded, and d.Notes names the rest.
func (d *Deployment) copyNewMounts(p app.Project, s *Step) error {
	s.Want.Volumes = slices.DeleteFunc(slices.Clone(s.Want.Volumes), func(v app.Volume) bool {
		isNew := !slices.ContainsFunc(s.have.App.Volumes, func(o app.Volume) bool { return o.Source == v.Source })
		if !isNew || v.Source == app.NoVolume || v.IsNamed() {
			return false
		}

		data := v.Data(s.App, 0)
		holdsData := slices.ContainsFunc(d.state.project(p.Fork.Parent).Directories, func(r app.DirectoryUse) bool {
			return r.IsMounted() && app.PathsOverlap(r.HostPath(), data.Path)
		})
		includes := func(o app.ForkedData) bool { return o.From.Overlaps(data) && app.IsWithin(data.Path, o.From.Path) }
		switch {
		case slices.ContainsFunc(p.Fork.Data, includes):
		case v.IsGranted() && v.ReadOnly && !holdsData && !isMissing(v.Source):
			s.Want.ConfigFiles = append(slices.Clip(s.Want.ConfigFiles), app.ConfigFile{Path: v.Path, Source: v.Source})
			return true
		default:
			d.Notes = append(d.Notes, fmt.Sprintf("%s is empty in the rehearsal, because %s doesn't mount it yet", data, p.Fork.Parent))
		}
		return false
	})
	return d.files.uploads.Pack(&s.Want, "")
}

// forkValues has what a fork's variables and URLs make of the files, which were loaded for its parent.
type forkValues struct {
	project  app.Project
	env      map[string]string     // app.ProjectVariables.ForkEnv
	services map[string][2]app.App // by name in the fork: as loaded without and with those values
	secrets  map[string][]byte     // by name in the fork: those that come from variables
}

// valuesInFork loads the Compose files of the parent of p again, with the values that differ in p.
func (f *Files) valuesInFork(p app.Project, vars app.ProjectVariables) (forkValues, error) {
	values := forkValues{p, vars.ForkEnv(), map[string][2]app.App{}, map[string][]byte{}}
	stored := compose.Stored{Own: vars.Values, Provided: vars.Provided}
	hasForeign := slices.ContainsFunc(slices.Collect(maps.Values(vars.Values)), func(v app.Variable) bool { return v.OfFork && v.Foreign })
	for _, v := range f.variables {
		if v.project != p.Fork.Parent {
			continue
		}

		without, err := v.load(nil)
		stored.Provided = withURLs(vars.Provided, p.Name, without)
		with, forkErr := v.load(stored.ForkValues())
		if err := cmp.Or(err, forkErr); err != nil {
			return values, fmt.Errorf("read the files with the variables for forks: %w", err)
		}

		if hasForeign && !f.source.isOnBrain() && !slices.Equal(without.LocalFiles, with.LocalFiles) {
			return values, errors.New("a variable for forks chooses files, and an editor may have set it: deploy with --rehearse=false")
		}

		for _, s := range with.Specs {
			if i := slices.IndexFunc(without.Specs, func(o manifest.Spec) bool { return o.App.Name == s.App.Name }); i >= 0 {
				values.services[app.JoinName(s.App.Name, p.Name)] = [2]app.App{without.Specs[i].App, s.App}
			}
		}
		for _, s := range with.Secrets {
			if s.File() == "" {
				values.secrets[app.JoinName(s.Name, p.Name)], _ = s.Read() // the plan has read those that matter
			}
		}
	}
	return values, nil
}

// applyTo returns a with the fork's values in its environment and command.
func (v forkValues) applyTo(a app.App) app.App {
	if a.IsService() { // its password is in its data
		return a
	}

	without, with := v.services[a.Name][0], v.services[a.Name][1]
	env := map[string]string{}
	for name, value := range with.Env {
		if value != without.Env[name] {
			env[name] = fork.OwnHosts(v.project, value)
		}
	}
	maps.Copy(env, v.env)

	if !slices.Equal(without.Command, with.Command) || !slices.Equal(without.Args, with.Args) {
		a.Command = with.Command
		a.Args = with.Args
	}
	return fork.WithVariables(a, env)
}

// secret returns the fork's version of a secret that the plan sets.
func (v forkValues) secret(s secretContent) secretContent {
	s.name = fork.Rename(v.project, s.name)
	if content, isVariable := v.secrets[s.name]; isVariable {
		s.content = content
	}
	s.content = []byte(fork.OwnHosts(v.project, string(s.content)))
	return s
}
