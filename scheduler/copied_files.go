package scheduler

import (
	"maps"
	"slices"

	"lattice/app"
)

// nextFilesChange returns the FilesChange of a new revision a that follows now.
func nextFilesChange(now, a app.App) app.FilesChange {
	before := now.CopiedFiles()
	wasUndone := now.FilesChange.Rollback || !now.FilesChange.RenewedAt.IsZero()
	switch {
	case maps.Equal(before, a.CopiedFiles()):
		return now.FilesChange
	case a.AppliedFrom != now.AppliedFrom:
		return app.FilesChange{}
	case wasUndone && a.AppliedFrom != "": // the files may be older than that source; the cell knows
		return app.FilesChange{}
	}
	return app.FilesChange{From: before}
}

// filesChangeOfRollback returns the FilesChange of an app that goes from now to the kept revision to.
func filesChangeOfRollback(now, to app.App) app.FilesChange {
	before := now.CopiedFiles()
	switch {
	case maps.Equal(before, to.CopiedFiles()):
		return now.FilesChange
	case to.Revision > now.Revision: // it goes forwards again, perhaps to another source
		return app.FilesChange{}
	}
	return app.FilesChange{From: before, Rollback: true}
}

// WithdrawFiles sets app.FilesChange.Withdrawn, unless the app runs, has no copied files or doesn't exist.
func (s *Scheduler) WithdrawFiles(name string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	st, _ := s.Status(name) // a missing app has no files
	if st.App.CopiedFiles() == nil || slices.ContainsFunc(st.Instances, app.Instance.Up) {
		return nil
	}

	a, _ := s.findApp(name)
	a.FilesChange.Withdrawn = true
	_, err := s.commitApp(a, app.StoreChange{})
	return err
}
