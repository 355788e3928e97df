package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// A handover passes data from one app to another, as when a service is renamed. The brain doesn't start the successor until the
// predecessor has stopped.
type handover struct {
	predecessor string
	successor   string
	data        app.Data
}

// planHandovers sets the DataPeers of each step, and finds the apps that have to stop before another one gets their data. It
// fails if the deployment neither removes nor changes such an app.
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
			data, conflicts := s.Want.ConflictingData(&other.App)
			_, sharedBefore := s.have.App.CommonData(&other.App)
			if !conflicts || !other.MayWrite() || (sharedBefore && s.have.MayWrite()) {
				continue
			}
			if !slices.ContainsFunc(d.Steps, func(o Step) bool { return o.App == other.App.Name }) {
				return fail(BadInput, errors.New(app.DataConflictText(s.App, other.App.Name, data)))
			}
			d.handovers = append(d.handovers, handover{other.App.Name, s.App, data})
		}
	}
	return nil
}

// dataPeers returns app.App.DataPeers for a step. resolved are all apps of the files, also those that the command leaves out.
func (d *Deployment) dataPeers(s *Step, apps []app.Status, resolved []app.App) []string {
	canBeShared := func(data app.Data) bool { return data.Kind != app.DataVolume || data.Volume.IsShared() }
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
		if d.files.Compose.disables(other.App.Name) || (sharedBefore && !conflictedBefore) {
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
		s.Changes = append(s.Changes, app.Diff(before, s.Want)...)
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
		now, err := c.awaitStatus(ctx, h.predecessor, c.timeout(), func(s app.Status, _ time.Time) (bool, error) {
			return !s.MayWrite(), nil
		})
		if err != nil {
			return err
		}
		if s := c.find(h.predecessor); s != nil {
			s.have = now
		}
	}
	return nil
}

// resume starts an app that stopPredecessors has stopped, and that has now been updated.
func (c *convergence) resume(ctx context.Context, name string) error {
	if !slices.ContainsFunc(c.stopped, func(h handover) bool { return h.predecessor == name }) {
		return nil
	}
	if _, err := c.Brain.SetStopped(ctx, name, false); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	return nil
}

// resumePredecessors starts the stopped apps again after a failure. The brain refuses that for those whose successors run.
func (c *convergence) resumePredecessors(ctx context.Context) {
	for _, h := range c.stopped {
		switch err := c.resume(context.WithoutCancel(ctx), h.predecessor); {
		case errors.Is(err, app.ErrConflict):
			c.Progress.Warn("%[2]s is stopped while %[3]s has %[4]s; to go back, run '%[1]s stop %[3]s' and '%[1]s start %[2]s'",
				c.program(), h.predecessor, h.successor, h.data)
		case err != nil:
			c.Progress.Warn("%v", err)
		}
	}
}
