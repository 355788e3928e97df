package cloudfoundry

import (
	"cmp"
	"slices"
	"time"

	"lattice/app"
)

// keptDeployments is how many deployments of an app are remembered.
const keptDeployments = 10

// A deploymentRecord is a rollout that a client has asked for, or the first start of an app. Lattice
// only knows the latest rollout.
type deploymentRecord struct {
	GUID              string
	Rollout           app.Rollout // the rollout's initial state
	Droplet, Previous string      // GUIDs
	Outcome           string      // DEPLOYED, CANCELED or SUPERSEDED; empty: see reason
	Metadata          metadata
}

// isLatest reports whether d is the latest rollout of the app.
func (d deploymentRecord) isLatest(a cfApp) bool {
	return a.status.App.Rollout != nil && a.status.App.Rollout.StartedAt.Equal(d.Rollout.StartedAt)
}

// reason returns the state of d.
func (d deploymentRecord) reason(a cfApp) string {
	r := a.status.App.Rollout
	switch {
	case d.Outcome != "":
		return d.Outcome
	case d.isLatest(a):
		return map[app.RolloutState]string{
			app.RolloutRunning: "DEPLOYING", app.RolloutPaused: "PAUSED", app.RolloutDone: "DEPLOYED", app.RolloutFailed: "CANCELED",
		}[r.State]
	case r == nil || r.From >= d.Rollout.To:
		return "DEPLOYED"
	}

	return "SUPERSEDED"
}

func (d deploymentRecord) value(a cfApp) string {
	if reason := d.reason(a); reason == "DEPLOYING" || reason == "PAUSED" {
		return "ACTIVE"
	}
	return "FINALIZED"
}

// deploymentsOf returns the deployments of an app, with a canary that was started with ltc.
func (c *call) deploymentsOf(a cfApp) []deploymentRecord {
	if a.status == nil {
		return nil
	}
	all := slices.Clone(a.Deployments)
	r := a.status.App.Rollout
	if r != nil && r.Strategy == app.Canary && !slices.ContainsFunc(all, func(d deploymentRecord) bool { return d.isLatest(a) }) {
		all = append(all, deploymentRecord{GUID: c.derive("deployment", a.GUID, r.StartedAt.String()), Rollout: *r, Droplet: c.dropletOf(a)})
	}
	return all
}

type deploymentResource struct {
	common
	Status   deploymentStatus `json:"status"`
	Strategy app.Strategy     `json:"strategy"`
	Options  struct {
		MaxInFlight int `json:"max_in_flight"`
	} `json:"options"`
	Droplet         optionalGUID `json:"droplet"`
	PreviousDroplet optionalGUID `json:"previous_droplet"`
	NewProcesses    []processRef `json:"new_processes"`
	Revision        struct {
		GUID    string `json:"guid"`
		Version uint64 `json:"version"`
	} `json:"revision"`
}

type deploymentStatus struct {
	Value   string `json:"value"`
	Reason  string `json:"reason"`
	Details struct {
		LastHealthy timestamp `json:"last_successful_healthcheck"`
		LastChange  timestamp `json:"last_status_change"`
	} `json:"details"`
	Canary struct {
		Steps struct {
			Current int `json:"current"`
			Total   int `json:"total"`
		} `json:"steps"`
	} `json:"canary,omitzero"`
}

// An optionalGUID names a resource, or with null none.
type optionalGUID struct {
	GUID *string `json:"guid"`
}

// A processRef names a process, or with nulls none.
type processRef struct {
	GUID *string `json:"guid"`
	Type *string `json:"type"`
}

func (c *call) deploymentResource(a cfApp, d deploymentRecord) deploymentResource {
	r := d.Rollout
	changed := d.Rollout.StartedAt
	if d.isLatest(a) && a.status.App.Rollout.Ended() {
		changed = a.status.App.Rollout.EndedAt
	}

	more := paths{"app": "apps/" + a.GUID}
	if d.value(a) == "ACTIVE" {
		more["cancel"] = "deployments/" + d.GUID + "/actions/cancel"
	}

	out := deploymentResource{
		common:          c.newCommon("deployments", d.GUID, "", r.StartedAt, changed, d.Metadata, more, relationships{"app": to(a.GUID)}),
		Status:          deploymentStatus{Value: d.value(a), Reason: d.reason(a)},
		Strategy:        r.Strategy,
		Droplet:         optionalGUID{nullable(d.Droplet)},
		PreviousDroplet: optionalGUID{nullable(d.Previous)},
		NewProcesses:    []processRef{{&a.GUID, new(webProcess)}},
	}

	out.Status.Details.LastHealthy = timestamp(changed)
	out.Status.Details.LastChange = timestamp(changed)
	out.Options.MaxInFlight = max(1, r.MaxInFlight)
	out.Revision.GUID = c.revisionGUID(a, r.To)
	out.Revision.Version = r.To
	if r.Strategy == app.Canary {
		out.Status.Canary.Steps.Current = 1
		out.Status.Canary.Steps.Total = 1
	}
	return out
}

func (c *call) listDeployments() (any, error) {
	apps, err := c.wantedApps()
	if err != nil {
		return nil, err
	}

	var all []deploymentResource
	for _, a := range apps {
		for _, d := range c.deploymentsOf(a) {
			if c.matches("status_values", d.value(a)) && c.matches("status_reasons", d.reason(a)) && c.matches("states", d.reason(a)) {
				all = append(all, c.deploymentResource(a, d))
			}
		}
	}
	return pageOf(c, all)
}

func (c *call) createDeployment() (any, error) {
	var in struct {
		Strategy          app.Strategy
		Droplet, Revision struct{ GUID string }
		Options           struct {
			scaleRequest
			MaxInFlight  int  `json:"max_in_flight"`
			WebInstances *int `json:"web_instances"`
			Canary       struct{ Steps []empty }
		}
		Metadata      metadata
		Relationships struct{ App ref }
	}

	if err := c.decode(&in); err != nil {
		return nil, err
	}

	how := app.RolloutOptions{Strategy: cmp.Or(in.Strategy, app.Rolling), MaxInFlight: cmp.Or(in.Options.MaxInFlight, 1)}
	a, err := c.app(in.Relationships.App.Data.GUID)
	if err != nil {
		return nil, err
	}
	if err := how.Validate(); err != nil {
		return nil, err
	}
	if len(in.Options.Canary.Steps) > 0 {
		return nil, unprocessable("Steps of a canary are not supported. Leave out --instance-steps: it pauses once, after the first instance.")
	}

	if a.hasChanges() || in.Revision.GUID != "" || in.Droplet.GUID != "" {
		end, err := c.claimSpace(&a)
		if err != nil {
			return nil, err
		}
		defer end()
	}

	before := a
	d := deploymentRecord{GUID: app.NewGUID(), Previous: c.dropletOf(a), Metadata: in.Metadata}
	if in.Revision.GUID != "" {
		err = c.useRevision(&a, in.Revision.GUID)
	} else if in.Droplet.GUID != "" && in.Droplet.GUID != d.Previous {
		err = c.useDroplet(&a, in.Droplet.GUID)
	}
	if err != nil {
		return nil, err
	}

	in.Options.Instances = in.Options.WebInstances
	if err := c.scale(&a, in.Options.scaleRequest); err != nil {
		return nil, err
	}

	started := false
	err = c.changeAll(&a, func() error {
		err := c.start(&a, how, true)
		started = err == nil
		return err
	})
	if !started {
		return nil, err
	}

	if err != nil { // web's rollout goes on, and showDeployment tries again
		c.warn("%v", err)
	}
	d.Droplet = c.dropletOf(a)
	d.Rollout = app.Rollout{RolloutOptions: how, To: a.status.App.Revision, StartedAt: a.status.App.CreatedAt}
	set(&d.Rollout, a.status.App.Rollout)

	return c.deploymentResource(a, d), c.record(&a, func(rec *appRecord) {
		all := slices.Clone(rec.Deployments[max(0, len(rec.Deployments)+1-keptDeployments):])
		for i, old := range all {
			all[i].Outcome = "SUPERSEDED"
			if before.status != nil && old.value(before) == "FINALIZED" {
				all[i].Outcome = old.reason(before)
			}
		}
		rec.Deployments = append(all, d)
	})
}

// useRevision lets the next start have the image, command and variables of a revision. As in Cloud
// Foundry that makes a new revision, and limits and services stay as they are.
func (c *call) useRevision(a *cfApp, guid string) error {
	r, err := c.revision(*a, guid)
	if isNotFound(err) {
		return unprocessable("The revision does not exist")
	} else if err != nil {
		return err
	}

	env := map[string]*string{}
	for name := range a.variables() {
		env[name] = nil
	}

	for name, value := range (cfApp{appRecord: appRecord{GroupEnv: a.GroupEnv}, status: &app.Status{App: r.App}}).variables() {
		env[name] = &value
	}

	image := r.App.Image
	b := c.buildWith(*a, r.App.Image)
	if r.App.PinnedImage() != a.status.App.PinnedImage() { // its tag may have moved on
		image = r.App.PinnedImage()
	}

	from, _ := c.packages.get(b.Package)
	if err := c.useProcessCommands(*a, r, b); err != nil {
		return err
	}

	return c.record(a, func(rec *appRecord) {
		ch := &rec.Change
		ch.Image = &image
		ch.Pull = image != r.App.Image
		ch.Env = env
		ch.Username = from.Username
		ch.Password = from.Password
		ch.Access = &r.App.Access
		ch.Command = nil
		ch.Exec = &[2][]string{r.App.Command, r.App.Args}
		if b.Droplet != "" {
			rec.Droplet = b.Droplet
			rec.Launcher = b.Launcher
		}
	})
}

// useProcessCommands gives the processes besides web the commands that they had with a revision, whose droplet is b.
func (c *call) useProcessCommands(a cfApp, r app.Revision, b buildRecord) error {
	past, err := c.pastCommands(a)
	for _, p := range a.processes {
		if command, ran := past[versionOf(r.App)][p.Type]; ran && err == nil {
			if command == b.Processes[p.Type] { // so that the next droplet can change it
				command = ""
			}
			err = c.record(&p, func(rec *appRecord) { rec.Change.Command = &command })
		}
	}
	return err
}

func (c *call) pathDeployment() (cfApp, deploymentRecord, error) {
	return findInApps(c, "Deployment", c.deploymentsOf, func(d deploymentRecord) bool { return d.GUID == c.r.PathValue("deployment") })
}

// showDeployment answers when the rollout has ended or waits for the user. A failed rollout is reported to cf as an
// error, because cf shows the reason in no other way.
func (c *call) showDeployment() (any, error) {
	began := time.Now()
	a, d, err := c.pathDeployment()
	if err != nil {
		return nil, err
	}
	if d.reason(a) == "DEPLOYING" {
		err := c.waitFor(a.App, func(st app.Status) (bool, error) {
			a.status = &st
			return d.reason(a) != "DEPLOYING", nil
		})
		if err != nil {
			return nil, err
		}
		if a, d, err = c.pathDeployment(); err != nil { // it may have been cancelled
			return nil, err
		}
	}

	if c.isCLI() && d.Outcome == "" {
		if r := a.status.App.Rollout; d.isLatest(a) && r.State == app.RolloutFailed {
			err = rolloutError(a.status.App)
		} else if d.reason(a) == "DEPLOYED" { // it asks for the instances next
			if err := c.finishDeployment(a, d); err != nil {
				return nil, err
			}
			if err := c.waitStarted(a.status.App); err != nil {
				return nil, err
			}
			err = c.waitOthers(a.GUID, began)
		}
	}
	return c.deploymentResource(a, d), err
}

// finishDeployment does the work of FinishProcesses at once, so that the waiting user sees any errors.
func (c *call) finishDeployment(a cfApp, d deploymentRecord) error {
	if len(a.processes) == 0 || !c.hasRole(editor) || a.status.App.Revision != d.Rollout.To {
		return nil
	}
	unlock, err := c.lockProcesses(&a)
	if err != nil {
		return err
	}
	defer unlock()
	return c.settle(a.GUID)
}

// saveDeployment adds or replaces the record of a deployment.
func (c *call) saveDeployment(a cfApp, d deploymentRecord) error {
	return c.record(&a, func(rec *appRecord) {
		all := slices.Clone(rec.Deployments)
		if i := slices.IndexFunc(all, func(o deploymentRecord) bool { return o.GUID == d.GUID }); i >= 0 {
			all[i] = d
		} else {
			all = append(all, d)
		}
		rec.Deployments = all[max(0, len(all)-keptDeployments):]
	})
}

func (c *call) changeDeployment() (any, error) {
	var in struct{ Metadata metadata }
	a, d, err := c.pathDeployment()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	d.Metadata = d.Metadata.merge(in.Metadata)
	return c.deploymentResource(a, d), c.saveDeployment(a, d)
}

func (c *call) cancelDeployment() (any, error) {
	a, d, err := c.pathDeployment()
	if err != nil {
		return nil, err
	}
	if d.value(a) != "ACTIVE" {
		return nil, unprocessable("Cannot cancel a deployment with status: FINALIZED and reason: %s", d.reason(a))
	}
	if _, err := c.lattice.Rollback(c.r.Context(), a.App, 0); err != nil {
		return nil, err
	}

	d.Outcome = "CANCELED"
	return empty{}, c.saveDeployment(a, d)
}

func (c *call) continueDeployment() (any, error) {
	a, d, err := c.pathDeployment()
	if err != nil {
		return nil, err
	}
	if d.reason(a) != "PAUSED" {
		return nil, unprocessable("Cannot continue a deployment with status: %s and reason: %s", d.value(a), d.reason(a))
	}
	if _, err := c.lattice.Promote(c.r.Context(), a.App); err != nil {
		return nil, err
	}
	return empty{}, c.saveDeployment(a, d)
}
