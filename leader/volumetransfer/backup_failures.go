package volumetransfer

import (
	"cmp"
	"time"

	"lattice/api"
	"lattice/app"
)

// id tells a source from all others, also from a later volume with its name.
func (s *source) id() string { return cmp.Or(s.volumeID, s.Source()) }

// problem describes the failure of s. A volume and its plan report the same problem, and so share an alert.
func (s *source) problem(since time.Time) app.Problem {
	p := app.Problem{
		What:    "can't back up " + s.Source(),
		Error:   app.VolumeBackupPlan{}.WithResult(s.err, since).Error,
		Since:   since,
		Apps:    s.chosen.Apps,
		Project: s.Project,
		Rule:    app.AlertBackup,
		Advice:  "tries again now",
		Command: "volume backup " + app.BackupScope{Project: s.Project, Cluster: s.State}.Flag(),
	}
	if s.volumeID != "" {
		p.What = "can't back up the volume " + s.Source()
		p.Command = "volume backup " + s.Source()
	}
	return p
}

// recordResults forgets the failures of the sources that were backed up or are gone. With failures, new failures are
// stored: the user who has started a backup may be a script that nobody watches.
func (b *Backups) recordResults(sources []*source, failures bool) {
	err := b.failed.Change(func(changes map[string]*app.Problem) error {
		before := b.failed.All()
		for id := range before {
			changes[id] = nil
		}

		for _, s := range b.failedSources(before) {
			delete(changes, s.id())
		}

		for _, s := range sources {
			if p, had := before[s.id()]; s.err == nil && had {
				changes[s.id()] = nil
			} else if s.err != nil && failures {
				changes[s.id()] = new(s.problem(cmp.Or(p.Since, time.Now().UTC())))
			}
		}
		return nil
	})
	if err != nil {
		b.cfg.Log.Warn("can't save the result of a backup", "err", err)
	}
}

// failedSources returns the sources of failures, as far as they still exist.
func (b *Backups) failedSources(failed map[string]app.Problem) (found []*source) {
	if len(failed) == 0 {
		return nil
	}
	for _, s := range b.sources(api.BackupRequest{BackupScope: app.BackupScope{Cluster: true}}) {
		if _, ok := failed[s.id()]; ok {
			found = append(found, s)
		}
	}
	return found
}

// failedBackups returns the backups that users have started and that have failed, unless a later backup has succeeded.
func (b *Backups) failedBackups() (all []app.Problem) {
	failed := b.failed.All()
	for _, s := range b.failedSources(failed) {
		all = append(all, failed[s.id()])
	}
	return all
}
