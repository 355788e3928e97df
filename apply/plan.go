package apply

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
	"lattice/app/merge"
	"lattice/apply/manifest"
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

	seen *app.App // the app that the plan is based on; nil for Create and Remove

	Want app.App `json:"-"` // the desired app, with the revision used for the comparison

	Stored app.App `json:"-"` // set by Run: the app as stored by the brain
	Err    error   `json:"-"` // set by Run: why the step failed, or the app didn't become healthy

	warnings []string // see upgradeWarnings

	newSecret  bool // a secret that it uses changes
	secretOnly bool // and nothing else does
	mustRun    bool // in a rehearsal: the app is started even if it is stopped

	// Only for Compose services:
	have           app.Status // before the step; zero for Create
	dependsOn      []manifest.Dependency
	replicas       int  // the number of instances that 'compose up' scales to
	impliedRestart bool // see manifest.Spec
	detached       bool // see manifest.Spec
	oneShot        bool // another service waits until it has completed
	forced         bool // the app gets new containers even if nothing has changed
	named          bool // the command names it, or no service at all
}

// NewRevision reports whether an Update that has run made a new revision.
func (s Step) NewRevision() bool { return s.newSecret || s.Stored.Revision != s.Want.Revision }

// isApp reports whether there is an app after the step.
func (s Step) isApp() bool { return s.Action != Remove }

// State is the cluster state that Plan works from.
type State struct {
	Apps     []app.Status
	Projects []app.Project
	Volumes  []app.VolumeStatus
	Cells    []app.Cell // only needed if an app asks for a platform

	RouterPorts   []int          // the ports of the brain's router, which apps can share
	ReservedPorts map[int]string // the brain's other ports, with the purpose of each

	NeedsPermissions bool     // the user is no admin; only set if that matters for ports
	UserProjects     []string // the projects that the user is limited to, if any; only set if there are external volumes

	Images map[api.TagName]app.ImageTag // the tags for the names in the files; apps without a tag keep their last build

	ChangedSecrets map[string][]string // the secrets whose content differs from the files, with the apps using each

	LastFromSource map[string]app.App // by name, for the apps whose record is estimated; see merge.LastFromSource
}

// project returns the named project, with default settings if it doesn't exist yet.
func (s State) project(name string) app.Project {
	if i := slices.IndexFunc(s.Projects, func(p app.Project) bool { return p.Name == name }); i >= 0 {
		return s.Projects[i]
	}
	return app.Project{Name: name}
}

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

	options Options
	files   *Files
	secrets []secretContent // that have changed

	handovers []handover
	leftOut   []string          // the settings that a fork doesn't get
	skipped   []string          // see app.AppInputs.Skipped
	editions  map[string]string // by app, including skipped apps; see app.Declared.Edition

	releaseKey  string // see app.ReleaseRequest
	state       State  // that the plan is based on
	isRehearsal bool   // it makes no release, so a failure isn't undone
}

// Plan is a pure function that compares files with the state of the cluster.
func Plan(f *Files, state State, o Options) (*Deployment, error) {
	if o.Prune && f.set == "" {
		return nil, fail(BadInput, errors.New("--prune with standard input needs --set NAME, which says whose apps to remove"))
	}

	d := &Deployment{files: f, options: o, state: state, editions: map[string]string{}}
	live := liveApps(state.Apps)
	if f.isInDefault(live) {
		return nil, &Failure{
			Kind: BadInput,
			Err:  fmt.Errorf("the apps of %s are in the default project", f.set),
			Hint: "update them with --project default, or create new ones with --project " + f.set,
		}
	}

	if former := f.formerProject(live); former != "" {
		return nil, &Failure{
			Kind: BadInput,
			Err:  fmt.Errorf("these services run in the project %s, but COMPOSE_PROJECT_NAME is %s", former, f.Compose.Name),
			Hint: fmt.Sprintf("earlier versions ignored the variable: set it to %s to keep the services and their data, "+
				"or create new ones with --project %s", former, f.Compose.Name),
		}
	}

	var problems []string
	for _, spec := range f.specs {
		var err error
		if spec.App, err = d.resolve(spec, live[spec.App.Name], state); err != nil {
			problems = append(problems, err.Error())
			continue
		}

		spec.HasInstances = spec.HasInstances || o.Reset
		s, err := planApp(spec, live, f.set)
		note, downgrade := checkDowngrade(spec.App, live[spec.App.Name])
		if err = cmp.Or(err, downgrade); err != nil {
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

		if s.seen != nil {
			d.compareWithHand(&s, *s.seen)
			d.setEdition(&s)
		}
		if known, ok := state.LastFromSource[s.App]; ok && s.seen != nil && !o.Reset && !spec.ImageOnly {
			s.warnings = s.upgradeWarnings(known)
		}
		s.addSecretChanges(state.ChangedSecrets)
		d.Steps = append(d.Steps, s)
	}
	if len(problems) > 0 {
		return nil, fail(BadInput, errors.New(strings.Join(problems, "\n")))
	}

	var resolved []app.App
	for _, s := range d.Steps {
		resolved = append(resolved, s.Want)
	}

	if err := d.selectServices(state.Apps); err != nil {
		return nil, fail(BadInput, err)
	}
	if err := d.planHandovers(state.Apps, resolved); err != nil {
		return nil, err
	}
	if problems = portConflicts(d.Steps, live, state.RouterPorts); len(problems) > 0 {
		return nil, fail(BadInput, errors.New(strings.Join(problems, "\n")))
	}
	if err := d.checkData(state); err != nil {
		return nil, err
	}
	return d, nil
}

// isInDefault reports whether the apps of a Compose project exist only in the default project, although no project was chosen.
// A second set of apps would share their volumes.
func (d *Files) isInDefault(live map[string]app.App) (found bool) {
	for _, s := range d.specs {
		if _, exists := live[s.App.Name]; exists || d.source.Project != "" {
			return false
		}
		name, _ := app.SplitName(s.App.Name)
		old, exists := live[name]
		found = found || (exists && s.App.AppliedFrom != "" && old.ApplySet == d.set)
	}
	return found
}

// formerProject returns the project in which an earlier version deployed the services of this directory, if
// COMPOSE_PROJECT_NAME now asks for a new project, which would have empty volumes. Otherwise the result is "".
func (d *Files) formerProject(live map[string]app.App) (former string) {
	if d.Compose.Files == nil || !d.Compose.Files.NamedByVariable || d.source.Project != "" {
		return ""
	}

	for _, name := range slices.Sorted(maps.Keys(live)) {
		switch a := live[name]; {
		case app.ProjectOf(name) == d.Compose.Name:
			return ""
		case !a.Compose && a.AppliedFrom == d.source.Host+":"+d.Compose.Dir && d.Compose.Has(d.Compose.AppName(a.ServiceName())):
			former = app.ProjectOf(name)
		}
	}
	return former
}

// planApp decides whether an app is created, updated or kept. An update recreates its containers if appdiff.Diff finds a change
// in a field of app.Spec.
func planApp(spec manifest.Spec, live map[string]app.App, set string) (Step, error) {
	want := spec.App
	have, there := live[want.Name]
	if have.IsService() {
		return Step{}, app.ServiceNameTaken(want.Name)
	}
	if there && have.ApplySet != "" && set != "" && have.ApplySet != set {
		return Step{}, fmt.Errorf("%s belongs to the set %s: use --set %s, or rename one of the two apps",
			want.Name, have.ApplySet, have.ApplySet)
	}

	s := Step{App: want.Name, Action: Create, dependsOn: spec.DependsOn, replicas: want.Instances, impliedRestart: spec.ImpliedRestart}
	want.ApplySet = set
	s.detached = spec.Detached

	if there {
		s.seen = new(have)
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
func (d *Deployment) resolve(spec manifest.Spec, have app.App, state State) (app.App, error) {
	project := state.project(app.ProjectOf(spec.App.Name))
	if spec.ImageOnly {
		if have.Name == "" {
			have = spec.App.Blank()
		}
		return merge.DeployImage(spec.App.Image, d.adapt(project, spec.App).Env, have), nil
	}

	spec.App = withRouteOptions(d.fitToCluster(spec.App, have, state), have, spec.RouteOptions)
	if err := resolveUnset(&spec.App, spec.UnsetEnv, have, d.files.source.Env); err != nil {
		return app.App{}, err
	}

	if known, ok := state.LastFromSource[have.Name]; ok {
		have.Declared = merge.RefineEstimate(have, known)
	}

	spec.App = d.adapt(project, spec.App)
	a := d.mergeSettings(spec, have, state.project(project.QuotaOwner()))
	a.Volumes = d.files.hostConversions(&a, state).Apply(project.Name, a.Volumes) // for mounts that were added by hand
	if note := keepFollowed(&a, have, project, state.Images[api.TagName{Project: project.Name, Name: a.Image}]); note != "" {
		d.Notes = append(d.Notes, note)
	}
	return d.keepProtections(a, have, state.Apps), checkMerged(spec.App, have, a)
}

// fitToCluster returns a copy of an app from the files with the image, volumes and ports that it gets in this cluster.
func (d *Deployment) fitToCluster(a, have app.App, state State) app.App {
	a = withImage(a.WithDefaults(), have, d.files.imageTags(a, have, state))
	for _, note := range useExternalVolumes(&a, have, d.files.external, state) {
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
	keepEarlierDefaults(&a, have)
	return a
}

// keepEarlierDefaults lets a Compose service deployed by an earlier version still find its data. The service keeps the
// host name, after which programs such as RabbitMQ name their files, and the anonymous volumes that weren't shared
// through volumes_from.
func keepEarlierDefaults(a *app.App, have app.App) {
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
		k := volumeAt(have, v.Path)
		if k >= 0 && v.Shared && strings.HasPrefix(v.Source, "path_") && have.Volumes[k].Key(a.Name, 0).IsAnonymous() {
			a.Volumes[i].Source = have.Volumes[k].Source
			a.Volumes[i].Shared = false
			a.Volumes[i].ComposeName = ""
		}
	}
}

// addSecretChanges makes s an update if its app uses a secret that changes.
func (s *Step) addSecretChanges(changed map[string][]string) {
	for _, secret := range slices.Sorted(maps.Keys(changed)) {
		if s.isApp() && slices.Contains(changed[secret], s.App) {
			name, _ := app.SplitName(secret)
			s.secretOnly = s.secretOnly || s.Action == Keep
			s.Action = Update
			s.newSecret = true
			s.Changes = append(s.Changes, appdiff.SecretChange(name))
		}
	}
}

// owns reports whether an app or log drain of that set is managed by these files.
func (f *Files) owns(name, set string) bool {
	inProject := func(s manifest.Spec) bool { return app.ProjectOf(s.App.Name) == app.ProjectOf(name) }
	return set != "" && set == f.set && slices.ContainsFunc(f.specs, inProject)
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
