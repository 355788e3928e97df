// Package plan compares files with the state of a cluster, and decides which apps to create, update, keep and remove. Start at [New],
// which does no I/O, and refuses changes that would leave data behind.
package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/fork"
	"lattice/app/merge"
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

// An Action is the kind of change that a Step makes.
type Action string

// Actions.
const (
	Create Action = "create"
	Update Action = "update" // the Effect of each change says whether new containers are needed
	Keep   Action = "keep"
	Remove Action = "remove"
)

// A Step is the planned action for an app.
type Step struct {
	App     string       `json:"app"`
	Action  Action       `json:"action"`
	Changes []app.Change `json:"changes,omitempty"` // of Update

	ByHand     []app.Change `json:"by_hand,omitempty"`    // the settings made by hand that stay; From is the source's value
	Overridden []app.Change `json:"overridden,omitempty"` // the changes that undo settings made by hand

	Seen *app.App `json:"-"` // the app that the plan is based on; nil for Create and Remove

	Want app.App `json:"-"` // the desired app, with the revision used for the comparison

	Stored app.App `json:"-"` // set by Run: the app as stored by the brain
	Err    error   `json:"-"` // set by Run: why the step failed, or the app didn't become healthy

	NewSecret  bool `json:"-"` // a secret that it uses changes
	SecretOnly bool `json:"-"` // and nothing else does
	MustRun    bool `json:"-"` // in a rehearsal: the app is started even if it is stopped

	// Only for Compose services:
	Have           app.Status            `json:"-"` // before the step; zero for Create
	DependsOn      []manifest.Dependency `json:"-"`
	Replicas       int                   `json:"-"` // the number of instances that 'compose up' scales to
	ImpliedRestart bool                  `json:"-"` // see manifest.Spec
	Detached       bool                  `json:"-"` // see manifest.Spec
	OneShot        bool                  `json:"-"` // another service waits until it has completed
	Forced         bool                  `json:"-"` // the app gets new containers even if nothing has changed
	Named          bool                  `json:"-"` // the command names it, or no service at all
}

// NewRevision reports whether an Update that has run made a new revision.
func (s Step) NewRevision() bool { return s.NewSecret || s.Stored.Revision != s.Want.Revision }

// IsApp reports whether there is an app after the step.
func (s Step) IsApp() bool { return s.Action != Remove }

// Options select the scope of a deployment.
type Options struct {
	Prune    bool     // remove the set's apps that are in no file
	Services []string // only these Compose services and their dependencies; empty: all
	NoDeps   bool     // leave out the dependencies of Services
	Reset    bool     // undo the settings made by hand, except for passwords and allow lists
	Preview  bool     // Prepare changes and builds nothing, Up only reports the plan, and Run must not be called

	Images ImageOptions
	UpOptions
}

// A Deployment is a plan, together with everything needed to carry out the plan.
type Deployment struct {
	Steps []Step   // in dependency order
	Notes []string // notes on behavior that differs from the files

	Orphans []string   // the remaining containers of the set whose services are in no file
	Unused  []app.Data // data that apps have written to, and that nothing mounts afterwards

	Options Options
	Files   *source.Files
	Layout  directories.Layout
	Secrets []source.SecretContent // that have changed

	Handovers []Handover
	LeftOut   []string          // the settings that a fork doesn't get
	skipped   []string          // see app.AppInputs.Skipped
	editions  map[string]string // by app, including skipped apps; see app.Declared.Edition

	ReleaseKey  string      // see app.ReleaseRequest
	State       apply.State // that the plan is based on
	IsRehearsal bool        // it makes no release, so a failure isn't undone
}

// New is a pure function that compares files with the state of the cluster.
func New(f *source.Files, layout directories.Layout, state apply.State, o Options) (*Deployment, error) {
	if o.Prune && f.Set == "" {
		return nil, apply.Fail(apply.BadInput, errors.New("--prune with standard input needs --set NAME, which says whose apps to remove"))
	}

	d := &Deployment{Files: f, Layout: layout, Options: o, State: state, editions: map[string]string{}}
	live := apply.LiveApps(state.Apps)
	if isInDefault(f, live) {
		return nil, &apply.Failure{
			Kind: apply.BadInput,
			Err:  fmt.Errorf("the apps of %s are in the default project", f.Set),
			Hint: "update them with --project default, or create new ones with --project " + f.Set,
		}
	}

	if other := otherProject(f, live); other != "" {
		return nil, &apply.Failure{
			Kind: apply.BadInput,
			Err:  fmt.Errorf("these services run in the project %s, but COMPOSE_PROJECT_NAME is %s", other, f.Compose.Name),
			Hint: fmt.Sprintf("set it to %s to keep the services and their data, or create new ones with --project %s", other, f.Compose.Name),
		}
	}

	if err := checkHostsInForks(f, state); err != nil {
		return nil, apply.Fail(apply.BadInput, err)
	}

	var problems []string
	for _, spec := range f.Specs {
		var err error
		if spec.App, err = d.resolve(spec, live[spec.App.Name], state); err != nil {
			problems = append(problems, err.Error())
			continue
		}

		spec.HasInstances = spec.HasInstances || o.Reset
		s, err := NewStep(spec, live, f.Set)
		note, downgrade := checkDowngrade(spec.App, live[spec.App.Name])
		if err = errors.Join(err, downgrade, checkDowngradeAfterDown(spec.App, state)); err != nil {
			problems = append(problems, err.Error())
			continue
		}

		if note != "" {
			d.Notes = append(d.Notes, note)
		}
		if have, there := live[s.App]; there && !have.Compose && s.Want.Compose {
			d.Notes = append(d.Notes, s.App+": from now on it gets only the variables of its image and its file, as with Docker, "+
				"and no longer PORT, VCAP_* and CF_*: add those that it needs to environment")
		}

		if s.Seen != nil {
			d.compareWithHand(&s, *s.Seen)
			d.setEdition(&s)
		}
		s.AddSecretChanges(state.ChangedSecrets)
		d.Steps = append(d.Steps, s)
	}
	if len(problems) > 0 {
		return nil, apply.Fail(apply.BadInput, errors.New(strings.Join(problems, "\n")))
	}

	var resolved []app.App
	for _, s := range d.Steps {
		resolved = append(resolved, s.Want)
	}

	if err := d.selectServices(state.Apps); err != nil {
		return nil, apply.Fail(apply.BadInput, err)
	}
	if err := d.planHandovers(state.Apps, resolved); err != nil {
		return nil, err
	}
	if problems = portConflicts(d.Steps, live, state.RouterPorts); len(problems) > 0 {
		return nil, apply.Fail(apply.BadInput, errors.New(strings.Join(problems, "\n")))
	}
	if err := d.checkNetworks(state); err != nil {
		return nil, err
	}
	if err := d.checkData(state); err != nil {
		return nil, err
	}
	return d, nil
}

// isInDefault reports whether the apps of a Compose project exist only in the default project, although no project was chosen.
// A second set of apps would share their volumes.
func isInDefault(d *source.Files, live map[string]app.App) (found bool) {
	for _, s := range d.Specs {
		if _, exists := live[s.App.Name]; exists || d.Source.Project != "" {
			return false
		}
		name, _ := app.SplitName(s.App.Name)
		old, exists := live[name]
		found = found || (exists && s.App.AppliedFrom != "" && old.ApplySet == d.Set)
	}
	return found
}

// otherProject returns the project that has plain apps of this directory for the files to take over, if COMPOSE_PROJECT_NAME asks for
// a new project, which would have empty volumes. Otherwise the result is "".
func otherProject(d *source.Files, live map[string]app.App) (other string) {
	if d.Compose.Files == nil || !d.Compose.Files.NamedByVariable || d.Source.Project != "" {
		return ""
	}

	for _, name := range slices.Sorted(maps.Keys(live)) {
		switch a := live[name]; {
		case app.ProjectOf(name) == d.Compose.Name:
			return ""
		case !a.Compose && a.AppliedFrom == d.Source.Host+":"+d.Compose.Dir && d.Compose.Has(d.Compose.AppName(a.ServiceName())):
			other = app.ProjectOf(name)
		}
	}
	return other
}

// NewStep decides whether an app is created, updated or kept. An update recreates its containers if appdiff.Diff finds a change
// in a field of app.Spec.
func NewStep(spec manifest.Spec, live map[string]app.App, set string) (Step, error) {
	want := spec.App
	have, there := live[want.Name]
	if have.IsDatabase() {
		return Step{}, app.ServiceNameTaken(want.Name)
	}
	if there && have.ApplySet != "" && set != "" && have.ApplySet != set {
		return Step{}, fmt.Errorf("%s belongs to the set %s: rename one of the two apps, or replace that set: "+
			"a push needs a URL that ends with /%[3]s/%[2]s, ltc deploy needs --name %[2]s, and ltc apply needs --set %[2]s",
			want.Name, have.ApplySet, app.ProjectOf(want.Name))
	}

	s := Step{App: want.Name, Action: Create, DependsOn: spec.DependsOn, Replicas: want.Instances, ImpliedRestart: spec.ImpliedRestart}
	want.ApplySet = set
	s.Detached = spec.Detached

	if there {
		s.Seen = new(have)
		want.ApplySet = have.ApplySet
		want.Revision = have.Revision
		want.DataPeers = have.DataPeers // see planHandovers
		want.AppliedFrom = cmp.Or(want.AppliedFrom, have.AppliedFrom)
		if !spec.HasInstances {
			want.Instances = have.Instances
		}

		s.Action = Keep
		have.AppliedFrom = cmp.Or(have.AppliedFrom, want.AppliedFrom) // a missing AppliedFrom is filled in with the app's next change
		s.Changes = appdiff.Diff(have, want.Inherit(have))
		if len(s.Changes) > 0 {
			s.Action = Update
		}
	}

	s.Want = want
	return s, nil
}

// resolve returns the app of spec, completed with the values that depend on the cluster and with the settings made by
// hand. have is the current app, or zero.
func (d *Deployment) resolve(spec manifest.Spec, have app.App, state apply.State) (app.App, error) {
	project := state.Project(app.ProjectOf(spec.App.Name))
	if spec.ImageOnly {
		env := d.adapt(project, spec.App).Env
		if have.Name == "" {
			return d.keepProtections(merge.DeployImage(spec.App.Image, env, spec.App.Blank()), have, state.Apps), nil
		}
		return merge.DeployImage(spec.App.Image, env, have), nil
	}

	if err := checkOwnPorts(spec.App, have, state); err != nil && !d.Files.Source.SkipUnsupported {
		return app.App{}, err
	}
	if err := d.Files.CheckExternalVolumes(spec.App, have, state); err != nil {
		return app.App{}, err
	}

	spec.App = source.WithRouteOptions(d.fitToCluster(spec.App, have, state), have, spec.RouteOptions)
	spec.App = spec.App.WithoutDatabaseURL(have.AsDeclared())
	if err := resolveUnset(&spec.App, spec.UnsetEnv, have, d.Files.Source.Env); err != nil {
		return app.App{}, err
	}

	spec.App = d.adapt(project, spec.App)
	a := d.mergeSettings(spec, have, state.Project(project.QuotaOwner()))
	a.Volumes = d.Layout.HostConversions(&a, state).Apply(project.Name, a.Volumes) // for mounts that were added by hand
	if note := keepFollowed(&a, have, project, state.Images[api.TagName{Project: project.Name, Name: a.Image}]); note != "" {
		d.Notes = append(d.Notes, note)
	}
	return d.keepProtections(a, have, state.Apps).GuardPorts(have), checkMerged(spec.App, have, a)
}

// fitToCluster returns a copy of an app from the files with the image, volumes and ports that it gets in this cluster.
func (d *Deployment) fitToCluster(a, have app.App, state apply.State) app.App {
	a = WithImage(a.WithDefaults(), have, d.Files.ImageTags(a, have, state))
	for _, note := range source.UseExternalVolumes(&a, have, d.Files.External, state) {
		if !slices.Contains(d.Notes, note) {
			d.Notes = append(d.Notes, note)
		}
	}

	// A Compose file often names the platform of the author's laptop. An app already on that platform keeps the rule
	// while its cell is away.
	wanted := a.PlacementRules.Platform
	if a.AppliedFrom != "" && wanted != have.PlacementRules.Platform && a.CheckPlatform(state.Cells) != nil {
		a.PlacementRules.Platform = ""
		d.Notes = append(d.Notes, fmt.Sprintf("%s: platform: no cell is %s, and nothing is emulated, "+
			"so it runs on any cell that its image is built for", a.Name, wanted))
	}

	d.fitPorts(&a, have, state)
	keepPlacesOfData(&a, have)
	return a
}

// keepPlacesOfData lets a Compose service find the data of have, the app that it replaces. A service that takes over a plain app keeps
// its host name, after which programs such as RabbitMQ name their files. An anonymous volume stays in place when volumes_from begins
// to share its path.
func keepPlacesOfData(a *app.App, have app.App) {
	if !a.Compose || have.Name == "" {
		return
	}

	former := app.DefaultHostname(a.Name, 0)
	had := have.Hostname == former || (!have.Compose && have.Hostname == "" && len(have.NamedVolumes()) > 0)
	if had && a.Hostname == "" && a.NetworkOf == "" && a.Instances <= 1 {
		a.Hostname = former
		a.Aliases = append(slices.Clone(a.Aliases), former)
	}

	for i, v := range a.Volumes {
		k := apply.VolumeAt(have, v.Path)
		if k >= 0 && v.Shared && strings.HasPrefix(v.Source, "path_") && have.Volumes[k].Key(a.Name, 0).IsAnonymous() {
			a.Volumes[i].Source = have.Volumes[k].Source
			a.Volumes[i].Shared = false
			a.Volumes[i].ComposeName = ""
		}
	}
}

// AddSecretChanges makes s an update if its app uses a secret that changes.
func (s *Step) AddSecretChanges(changed map[string][]string) {
	for _, secret := range slices.Sorted(maps.Keys(changed)) {
		if s.IsApp() && slices.Contains(changed[secret], s.App) {
			name, _ := app.SplitName(secret)
			s.SecretOnly = s.SecretOnly || s.Action == Keep
			s.Action = Update
			s.NewSecret = true
			s.Changes = append(s.Changes, appdiff.SecretChange(name))
		}
	}
}

// resolveUnset fills in variables that a file names without a value: from the
// existing app, or else from the caller's environment.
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

// Updates returns the planned changes of existing apps.
func (d *Deployment) Updates() (all []source.AppUpdate) {
	for _, s := range d.Steps {
		if s.Action == Update {
			all = append(all, source.AppUpdate{Have: s.Have.App, Want: s.Want, Changes: s.Changes, Overridden: s.Overridden})
		}
	}
	return all
}

// adapt returns an app of the files as it may run in its project, and records what that leaves out.
func (d *Deployment) adapt(p app.Project, a app.App) app.App {
	if p.Fork == nil {
		return a
	}
	a, leftOut := fork.Adapt(p, a)
	d.LeftOut = append(d.LeftOut, leftOut...)
	return a
}

// checkHostsInForks is fork.CheckHosts for the apps of the files that go to forks.
func checkHostsInForks(f *source.Files, state apply.State) error {
	byFork := map[string][]app.App{}
	for _, spec := range f.Specs {
		if p := state.Project(app.ProjectOf(spec.App.Name)); p.Fork != nil {
			byFork[p.Name] = append(byFork[p.Name], spec.App)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(byFork)) {
		if err := fork.CheckHosts(state.Project(name), byFork[name]); err != nil {
			return err
		}
	}
	return nil
}

// StartsNewVersion reports whether a step creates an app or replaces its containers.
func StartsNewVersion(s Step) bool { return s.Action == Create || s.Recreates() }

// Pruned returns the names of the apps that are removed because they are in no file any more.
func (d *Deployment) Pruned() []string {
	var names []string
	for _, s := range d.Steps {
		if s.Action == Remove {
			names = append(names, s.App)
		}
	}
	return names
}
