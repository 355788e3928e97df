package scheduler

import (
	"slices"

	"lattice/app"
)

// WithConversions returns an earlier version of an app as a rollback has to restore it; see app.Conversions.Rebase.
func (s *Scheduler) WithConversions(earlier app.App) app.App {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.volumes.Conversions(&earlier).Rebase(earlier, s.apps[earlier.Name])
}

// checkConversions returns an app.ErrInvalid if storing a would start it on outdated or missing data, whichever client
// asks. An app can always be stopped.
func (s *Scheduler) checkConversions(a *app.App) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	before := s.apps[a.Name]
	starts := before.DesiredInstances() == 0 && a.DesiredInstances() > 0
	getsFirstContainers := before.PlacedInstances() == 0 && a.PlacedInstances() > 0
	getsOtherContainers := a.Revision != before.Revision || a.PlacedInstances() > before.PlacedInstances()
	switch {
	case before.Name == "" && a.Stopped && a.PlacedInstances() == 0: // a fork that comes back has its apps before it has its data
		return nil
	case starts || getsFirstContainers || !slices.Equal(before.Volumes, a.Volumes):
		return s.volumes.CheckConversions(a)
	case getsOtherContainers && a.PlacedInstances() > 0: // even stopped containers get their volumes
		return s.volumes.CheckConvertedVolumes(a)
	}
	return nil
}

// checkTaskConversions is checkConversions for a task. The caller holds s.mu.
func (s *Scheduler) checkTaskConversions(t app.Task) error {
	if t.App.IsHelper() { // it may need the original of a conversion
		return s.volumes.CheckHelper(&t)
	}
	t.App.Name = t.Name
	return s.volumes.CheckConversions(&t.App)
}

// withConverting adds to c the conversions that its helper tasks begin, and the writers that it lets run on the source of a
// conversion. ltc stops the services first, but nothing keeps another command or a deploy from starting them. The caller holds s.mu.
func (s *Scheduler) withConverting(c app.StoreChange) app.StoreChange {
	var writers []*app.App
	for i := range c.PutApps {
		if a := &c.PutApps[i]; a.DesiredInstances() > 0 && len(a.Volumes) > 0 {
			writers = append(writers, a)
		}
	}

	for i := range c.PutTasks {
		t := &c.PutTasks[i]
		c.PutVolumes = s.beginConverting(c.PutVolumes, t)
		if a := taskAsWriter(t); a != nil {
			writers = append(writers, a)
		}
	}
	if len(writers) == 0 {
		return c
	}

	c.PutVolumes = s.changeVolumes(c.PutVolumes, func(v *app.StoredVolume) bool {
		if !v.IsConverting() || v.Converting.Writer != "" {
			return false
		}
		i := slices.IndexFunc(writers, v.SourceIsWrittenBy)
		if i >= 0 {
			v.Converting.Writer = writers[i].Name
		}
		return i >= 0
	})
	return c
}

// beginConverting adds to puts the record of the conversion that t begins, if any. That happens when the task is submitted or, if
// its volume doesn't exist by then, when the volume is created.
func (s *Scheduler) beginConverting(puts []app.StoredVolume, t *app.Task) []app.StoredVolume {
	key, converting, ok := t.Converts()
	if !ok || t.State == app.Completed {
		return puts
	}

	_, wasSubmitted := s.tasks.byName[t.Name]
	return s.changeVolumes(puts, func(v *app.StoredVolume) bool {
		hasBegun := wasSubmitted && v.Converting.Path != ""
		staysRestored := v.HasRestoredData() // or the next attempt would delete it as a leftover
		if !v.Is(key) || v.Removing || hasBegun || staysRestored {
			return false
		}
		v.Converting = converting
		v.Converting.Writer = s.runningWriter(*v)
		return true
	})
}

// changeVolumes calls change for each volume, as it is after puts. It returns a copy of puts, with the volumes for which change
// has returned true.
func (s *Scheduler) changeVolumes(puts []app.StoredVolume, change func(*app.StoredVolume) bool) []app.StoredVolume {
	puts = slices.Clone(puts)
	for i := range puts {
		change(&puts[i])
	}

	var v app.StoredVolume
	for _, v = range s.volumes.All() {
		if change(&v) && !slices.ContainsFunc(puts, func(put app.StoredVolume) bool { return put.ID == v.ID }) {
			puts = append(puts, v)
		}
	}
	return puts
}

// runningWriter returns the name of an app or task that may be writing to the source of v's conversion now, or "".
func (s *Scheduler) runningWriter(v app.StoredVolume) string {
	for name, a := range s.apps {
		if !v.SourceIsWrittenBy(&a) {
			continue
		}
		if a.DesiredInstances() > 0 {
			return name
		}
		for p := range s.placementsOf(name) {
			if in, reported := s.reportedInstance(p); reported && (in.Started() || in.Stopping) {
				return name
			}
		}
	}

	for name := range s.tasks.active {
		t := s.tasks.byName[name]
		if a := taskAsWriter(&t); a != nil && v.SourceIsWrittenBy(a) {
			return name
		}
	}
	return ""
}

// taskAsWriter returns the workload of t under the task's name, or nil if t can't disturb a conversion.
func taskAsWriter(t *app.Task) *app.App {
	if t.State == app.Completed || len(t.App.Volumes) == 0 || t.App.IsHelper() {
		return nil
	}
	a := t.App
	a.Name = t.Name
	return &a
}
