package databases

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/human"
	"lattice/apply/database"
)

// A task is a part of the work on an archive that can fail by itself. Its value completes "can't".
type task string

const (
	archiving    task = "archive the WAL of %s"
	takingBase   task = "take a base backup of %s"
	growing      task = "go on archiving the WAL of %s"
	keeping      task = "keep the whole window for point-in-time recovery of %s"
	copyingWAL   task = "copy the WAL of %s to the backup location"
	copyingBases task = "copy a base backup of %s to the backup location"
)

// A trouble is a series of failures.
type trouble struct {
	text        string
	since, last time.Time
}

// isReported reports whether users should hear of t. One failure may be due to a restart. A loss is shown for an hour.
func (t trouble) isReported(of task, now time.Time) bool {
	switch of {
	case keeping:
		return now.Sub(t.last) < time.Hour
	case growing:
		return true
	case takingBase: // the third attempt only comes after baseRetryDelay
		return t.last.After(t.since)
	}
	return t.last.Sub(t.since) >= roundInterval
}

// report records the result of a task.
func (a *archiver) report(of task, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if err == nil {
		delete(a.troubles, of)
		return
	}
	now := time.Now()
	a.troubles[of] = trouble{text: err.Error(), since: cmp.Or(a.troubles[of].since, now), last: now}
}

// describePause returns nil unless a round has found no room to go on archiving.
func describePause(name string, r roundResult) error {
	if !r.upkeep.Pause {
		return nil
	}

	advice := "make room on its disk"
	if r.server.LimitMB != 0 {
		advice = fmt.Sprintf("raise the limit with 'ltc volume set %s --size SIZE', or %s", name, advice)
	}
	return fmt.Errorf("only %s are free, which the database needs for itself. Archiving resumes by itself when there is room: %s",
		human.Size(r.FreeBytes), advice)
}

func describeLoss(name string, u database.Upkeep) error {
	switch {
	case u.IsUrgent:
		return errors.New("some or all of it was deleted, because the database was running out of room: make room on its disk or volume")
	case u.HasShrunk:
		return fmt.Errorf("its oldest part was deleted, because the archive only has room for %s: make room on its disk or volume, "+
			"or raise the bound with 'ltc database recovery %s on --max-size SIZE'", human.Size(u.MaxBytes), name)
	case u.HasGap:
		return errors.New("it has a gap, because the server had no room for its WAL until that was archived")
	}
	return nil
}

// Problems returns the work on archives that keeps failing.
func (m *Manager) Problems(now time.Time) (all []app.Problem) {
	for _, name := range slices.Sorted(maps.Keys(m.archives.All())) {
		if problems := m.problemsOf(name, now); len(problems) > 0 && m.Server(name) != nil {
			all = append(all, problems...)
		}
	}
	return all
}

func (m *Manager) problemsOf(name string, now time.Time) (all []app.Problem) {
	a := m.archiverOf(name)
	a.mu.Lock()
	defer a.mu.Unlock()

	for _, of := range slices.Sorted(maps.Keys(a.troubles)) {
		if t := a.troubles[of]; t.isReported(of, now) {
			all = append(all, app.Problem{
				What:    "can't " + fmt.Sprintf(string(of), name),
				Error:   t.text,
				Since:   t.since,
				Apps:    []string{name},
				Project: app.ProjectOf(name),
				Rule:    app.AlertBackup,
				Command: "database show " + name,
				Advice:  "shows the times that it can be restored to",
			})
		}
	}
	return all
}
