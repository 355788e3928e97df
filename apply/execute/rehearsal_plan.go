package execute

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/merge"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/apply/plan"
	"lattice/apply/source"
)

// A rehearsedPlan is the part of a Deployment that concerns one project.
type rehearsedPlan struct {
	*plan.Deployment
	project   string
	images    map[string]string // with digests, by app; only for those that change
	startsAll bool              // stopped services are started, as by 'compose up'
}

// inFork returns the deployment that makes the same changes in p, a new fork of the project. It only reads local files.
func (rehearsed rehearsedPlan) inFork(p app.Project, state apply.State, vars app.ProjectVariables) (*plan.Deployment, error) {
	values, err := rehearsed.Files.ValuesInFork(p, vars)
	if err != nil {
		return nil, err
	}

	d := &plan.Deployment{Files: &source.Files{Uploads: rehearsed.Files.Uploads}, State: state, IsRehearsal: true}
	d.Options.WaitTimeout = rehearsed.Options.WaitTimeout
	d.Options.RenewVolumes = rehearsed.Options.RenewVolumes
	live := apply.LiveApps(state.Apps)
	users := map[string][]string{}
	for _, s := range rehearsed.Secrets {
		if app.ProjectOf(s.Name) == rehearsed.project && !fork.HasReplaced(p, s.Name) {
			s = values.Secret(s)
			d.Secrets = append(d.Secrets, s)
			users[s.Name] = slices.DeleteFunc(slices.Collect(maps.Keys(live)), func(name string) bool {
				return !source.MountsSecret(live[name], s.Name)
			})
		}
	}

	for _, original := range rehearsed.Steps {
		if !original.IsApp() || app.ProjectOf(original.App) != rehearsed.project {
			continue
		}
		if err := copyNewMounts(d, p, &original); err != nil {
			return nil, err
		}

		have := live[fork.Rename(p, original.App)]
		s, err := rehearsed.stepInFork(original, have, values)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(state.Apps, func(st app.Status) bool { return st.App.Name == have.Name }); i >= 0 {
			s.Have = state.Apps[i]
		}
		s.AddSecretChanges(users)
		d.Steps = append(d.Steps, s)
	}

	for _, h := range rehearsed.Handovers {
		if app.ProjectOf(h.Predecessor) == rehearsed.project {
			d.Handovers = append(d.Handovers, plan.Handover{
				Predecessor: fork.Rename(p, h.Predecessor),
				Successor:   fork.Rename(p, h.Successor),
				Data:        h.Data,
			})
		}
	}
	return d, nil
}

// stepInFork returns the step that changes have, the fork's app or zero, as original changes the parent's.
func (rehearsed rehearsedPlan) stepInFork(original plan.Step, have app.App, values source.ForkValues) (plan.Step, error) {
	before := *cmp.Or(original.Seen, &app.App{})
	want := have
	if original.Action != plan.Keep || have.Name == "" {
		want, _ = fork.Derive(values.Project, original.Want.Inherit(before))
		if have.Name != "" {
			base, _ := fork.Derive(values.Project, before)
			want = merge.Rebase(base, want, have)
		}
		want = values.ApplyTo(want)
		want.Spec = want.Spec.WithResolved(app.Spec{})
	}
	if image := rehearsed.images[original.App]; image != "" && image != before.PinnedImage() {
		want.Image = image
	}

	live := map[string]app.App{}
	if have.Name != "" {
		have.ServiceTemplate = app.App{}.ServiceTemplate // files can't describe a managed database, but an update changes it
		have.DataPeers = want.DataPeers
		live[have.Name] = have
	}

	s, err := plan.NewStep(manifest.Spec{App: want, HasInstances: true, DependsOn: slices.Clone(original.DependsOn)}, live, want.ApplySet)
	for i, d := range s.DependsOn {
		s.DependsOn[i].App = fork.Rename(values.Project, d.App)
	}
	if s.Action == plan.Keep && !slices.Equal(before.DataPeers, original.Want.DataPeers) {
		s.Action = plan.Update
	}
	s.Seen = nil // nobody changes the fork by hand
	s.OneShot = original.OneShot
	s.MustRun = rehearsed.startsAll || !before.Stopped
	return s, err
}

// copyNewMounts takes care of what a step mounts for the first time, so that the fork p has no copy. Read-only parts of the project's
// directory are uploaded, and d.Notes names the rest.
func copyNewMounts(d *plan.Deployment, p app.Project, s *plan.Step) error {
	s.Want.Volumes = slices.DeleteFunc(slices.Clone(s.Want.Volumes), func(v app.Volume) bool {
		isNew := !slices.ContainsFunc(s.Have.App.Volumes, func(o app.Volume) bool { return o.Source == v.Source })
		if !isNew || v.Source == app.NoVolume || v.IsNamed() {
			return false
		}

		data := v.Data(s.App, 0)
		holdsData := slices.ContainsFunc(d.State.Project(p.Fork.Parent).Directories, func(r app.DirectoryUse) bool {
			return r.IsMounted() && app.PathsOverlap(r.HostPath(), data.Path)
		})
		includes := func(o app.ForkedData) bool { return o.From.Overlaps(data) && app.IsWithin(data.Path, o.From.Path) }
		switch {
		case slices.ContainsFunc(p.Fork.Data, includes):
		case v.IsGranted() && v.ReadOnly && !holdsData && !localpath.IsMissing(v.Source):
			s.Want.ConfigFiles = append(slices.Clip(s.Want.ConfigFiles), app.ConfigFile{Path: v.Path, Source: v.Source})
			return true
		default:
			d.Notes = append(d.Notes, fmt.Sprintf("%s is empty in the rehearsal, because %s doesn't mount it yet", data, p.Fork.Parent))
		}
		return false
	})
	return d.Files.Uploads.Pack(&s.Want, "")
}
