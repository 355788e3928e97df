package apply

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/appdiff"
)

// A handover passes data from one app to another, as when a service is renamed. The brain doesn't start the successor until the
// predecessor has stopped.
type handover struct {
	predecessor string
	successor   string
	data        app.Data
}

// planHandovers sets the DataPeers of each step, and finds the apps that have to stop before another app gets their
// data. Planning fails if the deployment neither removes nor changes such an app.
func (d *Deployment) planHandovers(apps []app.Status, resolved []app.App) error {
	for i := range d.Steps {
		if s := &d.Steps[i]; s.isApp() && s.Want.ApplySet != "" {
			s.setDataPeers(d.dataPeers(s, apps, resolved), apps)
		}
	}

	for _, s := range d.Steps {
		if !s.isApp() || d.options.NoStart || (d.options.DepsOnly && s.named) {
			continue
		}

		for _, other := range apps {
			data, takesOver := d.takesOver(s, other)
			undoesRename := s.have.App.Stopped && !other.App.Stopped
			switch {
			case !takesOver:
				if err := d.checkSecondWriter(s, other); err != nil {
					return err
				}
			case d.actionFor(other.App.Name) != "" && (other.MayWrite() || undoesRename):
				d.handovers = append(d.handovers, handover{other.App.Name, s.App, data})
				if d.options.Preview {
					d.Notes = append(d.Notes, fmt.Sprintf("%s stops first, because %s takes over %s", other.App.Name, s.App, data))
				}
			case other.MayWrite():
				return fail(BadInput, errors.New(app.DataConflictText(s.App, other.App.Name, data)))
			}
		}
	}

	return nil
}

// actionFor returns the action planned for an app, or "" if the app has no step.
func (d *Deployment) actionFor(name string) Action {
	if i := slices.IndexFunc(d.Steps, func(s Step) bool { return s.App == name }); i >= 0 {
		return d.Steps[i].Action
	}
	return ""
}

// takesOver returns the data that the app of a step can only have once another app has stopped.
func (d *Deployment) takesOver(s Step, other app.Status) (data app.Data, found bool) {
	if !s.Want.IsSibling(&other.App) || s.Want.AllowOverlap {
		return data, false
	}

	isPruned := d.actionFor(other.App.Name) == Remove
	if common, shares := s.Want.CommonData(&other.App); shares {
		_, conflicts := s.Want.ConflictingData(&other.App)
		_, sharedBefore := s.have.App.CommonData(&other.App)
		runTogether := sharedBefore && s.have.MayWrite()
		mayGetItsJob := isPruned && s.recreates() && !s.have.App.Stopped
		return common, mayGetItsJob || (conflicts && !runTogether)
	}

	// The directory may have been renamed together with the service, or one path may be a link to the other.
	mayBeRenamed := isPruned || (d.files.isOrphan(other) && !isFromOtherFiles(s.Want, other.App) && looksRenamed(other.App, s.Want))
	if s.Action != Create || !mayBeRenamed {
		return data, false
	}
	for _, theirs := range other.App.WrittenData(0) {
		if theirs.Kind != app.DataVolume && slices.ContainsFunc(s.Want.WrittenData(0), theirs.Excludes) {
			return theirs, true
		}
	}
	return data, false
}

// checkSecondWriter looks at a new app that runs the same image on the same data as an app of another project or set.
// The check fails if the project or the file seems to have been renamed, and otherwise only adds a note, because two
// projects may share a checkout.
func (d *Deployment) checkSecondWriter(s Step, other app.Status) error {
	old := &other.App
	isForeign := !s.Want.IsSibling(old) && !old.Origin.OneOff
	if s.Action != Create || !isForeign || s.Want.MayShareData(old) || !other.MayWrite() {
		return nil
	}
	data, shares := s.Want.CommonData(old)
	if !shares || repositoryOf(s.Want) != repositoryOf(*old) {
		return nil
	}

	files := d.files.Compose.Files
	projectIsChosen := d.files.source.Project != "" || files == nil || files.NamedByVariable
	renamesProject := !projectIsChosen && s.Want.AppliedFrom == old.AppliedFrom && s.Want.ServiceName() == old.ServiceName()
	sameJob := slices.Equal(s.Want.Command, old.Command) && slices.Equal(s.Want.Args, old.Args) && hasAllDataOf(s.Want, *old)
	renamesFile := sameJob && old.ApplySet != "" && app.ProjectOf(s.App) == app.ProjectOf(old.Name)
	if renamesProject || renamesFile {
		return fail(BadInput, errors.New(app.DataConflictText(s.App, old.Name, data)))
	}

	d.Notes = append(d.Notes, fmt.Sprintf("%s and %s both write to %s: unless that is safe, run 'ltc stop %[2]s'", s.App, old.Name, data))
	return nil
}

// isFromOtherFiles reports whether two services come from different Compose files of a project, rather than from two
// versions of the same file. Only the last file of each service counts, because both may extend the same base.
func isFromOtherFiles(a, b app.App) bool {
	lacksLast := func(own, others []string) bool {
		return len(own) > 0 && !slices.ContainsFunc(others, func(file string) bool {
			return filepath.Base(file) == filepath.Base(own[len(own)-1])
		})
	}
	return lacksLast(a.Origin.Files, b.Origin.Files) && lacksLast(b.Origin.Files, a.Origin.Files)
}

// hasAllDataOf reports whether a mounts everything that other writes to, at the same paths.
func hasAllDataOf(a, other app.App) bool {
	for _, theirs := range other.WrittenData(0) {
		isSame := func(own app.Data) bool { return own.Overlaps(theirs) && own.Mount.Path == theirs.Mount.Path }
		if canBeShared(theirs) && !slices.ContainsFunc(a.WrittenData(0), isSame) {
			return false
		}
	}
	return true
}

// canBeShared reports whether another app can mount the data.
func canBeShared(data app.Data) bool { return data.Kind != app.DataVolume || data.Volume.IsShared() }

// dataPeers returns app.App.DataPeers for a step. resolved are all apps of the files, including apps that the command
// leaves out.
func (d *Deployment) dataPeers(s *Step, apps []app.Status, resolved []app.App) []string {
	if !slices.ContainsFunc(s.Want.WrittenData(0), canBeShared) {
		return nil
	}

	peers := []string{s.App}
	for _, other := range resolved {
		if _, shares := s.Want.CommonData(&other); shares {
			peers = append(peers, other.Name)
		}
	}

	for _, other := range apps {
		if _, shares := s.Want.CommonData(&other.App); !shares || !s.Want.IsSibling(&other.App) {
			continue
		}

		_, sharedBefore := s.have.App.CommonData(&other.App)
		_, conflictedBefore := s.have.App.ConflictingData(&other.App)
		isAddition := d.actionFor(other.App.Name) == "" && isFromOtherFiles(s.Want, other.App) && !hasAllDataOf(s.Want, other.App)
		if isAddition || d.files.Compose.disables(other.App.Name) || (sharedBefore && !conflictedBefore) {
			peers = append(peers, other.App.Name)
		}
	}

	slices.Sort(peers)
	return slices.Compact(peers)
}

// setDataPeers sets the peers of the step's app. That alone only makes the step an update if it ends a conflict.
func (s *Step) setDataPeers(peers []string, apps []app.Status) {
	before := s.Want
	s.Want.DataPeers = peers
	endsConflict := slices.ContainsFunc(apps, func(other app.Status) bool {
		_, conflicts := before.ConflictingData(&other.App)
		return conflicts && slices.Contains(peers, other.App.Name)
	})

	if s.Action != Create && endsConflict {
		s.Action = Update
		s.secretOnly = false
		s.Changes = append(s.Changes, appdiff.Diff(before, s.Want)...)
	}
}

// stopPredecessors stops the apps whose data passes to others, and waits for their end even with NoWait.
func (c *convergence) stopPredecessors(ctx context.Context, d *Deployment) error {
	for _, h := range d.handovers {
		_, err := c.Brain.SetStopped(ctx, h.predecessor, true)
		if errors.Is(err, app.ErrNotFound) {
			continue // Up has removed it already
		}
		if err != nil {
			return fmt.Errorf("stop %s: %w", h.predecessor, err)
		}

		c.stopped = append(c.stopped, h)
		c.Progress.Info("Stopping %s first, because %s takes over %s.", h.predecessor, h.successor, h.data)
		now, err := c.awaitStatus(ctx, h.predecessor, c.timeout(), hasStoppedWriting)
		if err != nil {
			return fail(Failed, fmt.Errorf("%s hasn't stopped, so %s wasn't started: %v", h.predecessor, h.successor, err))
		}

		if s := c.find(h.successor); s != nil {
			s.start = true // also if an earlier handover has stopped it
		}
		if s := c.find(h.predecessor); s != nil {
			s.have = now
		}
	}

	return nil
}

// resume starts an app that has handed over or taken over data, once it has been updated.
func (c *convergence) resume(ctx context.Context, name string) error {
	if !slices.ContainsFunc(c.stopped, func(h handover) bool { return h.predecessor == name || h.successor == name }) {
		return nil
	}
	if _, err := c.Brain.SetStopped(ctx, name, false); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	return nil
}

// resumePredecessors starts the stopped apps again after a failure, unless their successors have had the data.
func (c *convergence) resumePredecessors(ctx context.Context) {
	if c.BeforePrune != nil {
		return // the caller reverts the whole deploy
	}
	for _, h := range c.stopped {
		if err := c.handBack(context.WithoutCancel(ctx), h); err != nil {
			c.Progress.Warn("%v", err)
		}
	}
}

// handBack undoes a handover whose successor has never had a cell. Otherwise the error says how the user can.
func (c *convergence) handBack(ctx context.Context, h handover) error {
	if old, err := c.Brain.App(ctx, h.predecessor); err != nil || !old.App.Stopped {
		return ignoreNotFound(err)
	}
	next, err := c.Brain.App(ctx, h.successor)
	if ignoreNotFound(err) != nil {
		return fmt.Errorf("%s stays stopped: %w", h.predecessor, err)
	}

	if slices.Contains(next.App.DataPeers, h.predecessor) {
		return c.resume(ctx, h.predecessor) // they ran together before
	}

	mayHaveRun := slices.ContainsFunc(next.Instances, func(in app.Instance) bool {
		return in.State != app.Unclaimed && in.Cause != app.CauseImage && !(in.Halted() && in.Exits == 0)
	})
	if mayHaveRun {
		snapshot := ""
		if name := next.App.TakeoverSnapshot; name != "" {
			snapshot = "; the snapshot " + name + " has the data from before"
		}
		return fmt.Errorf("%[2]s stays stopped, because %[3]s may have changed %[4]s%[5]s; "+
			"to go back, run '%[1]s stop %[3]s' and '%[1]s start %[2]s'", c.program(), h.predecessor, h.successor, h.data, snapshot)
	}

	if next.MayWrite() {
		if _, err := c.Brain.SetStopped(ctx, h.successor, true); err != nil {
			return fmt.Errorf("%s stays stopped: stop %s: %w", h.predecessor, h.successor, err)
		}
		if _, err := c.awaitStatus(ctx, h.successor, c.timeout(), hasStoppedWriting); err != nil {
			return fmt.Errorf("%s stays stopped: wait for %s: %w", h.predecessor, h.successor, err)
		}
	}
	c.Progress.Info("Starting %s again, because %s hasn't started.", h.predecessor, h.successor)
	return c.resume(ctx, h.predecessor)
}

func hasStoppedWriting(s app.Status, _ time.Time) (bool, error) { return !s.MayWrite(), nil }
