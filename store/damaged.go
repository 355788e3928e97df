package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"lattice/app"
	"lattice/internal/boltcheck"
	"lattice/internal/salvage"
)

// recoveryAdvice says what to do if the store at path can't be used.
func recoveryAdvice(path string) string {
	return "restore a backup with `lattice brain restore --force FILE`. If you have none, run " + salvage.MoveCommand(path) +
		", start the brain, and take over the cells' apps with `ltc cluster adopt`; secrets, services, users, registry logins " +
		"and the settings of projects then have to be set again"
}

// discardUnfinished deletes a store whose creation was interrupted by a power cut. Such a store has no key yet, and no
// more than the four pages that bbolt begins with.
func discardUnfinished(path string) error {
	info, err := os.Stat(path)
	_, keyErr := os.Stat(filepath.Join(filepath.Dir(path), KeyFile))
	if err == nil && info.Size() <= int64(4*os.Getpagesize()) && errors.Is(keyErr, fs.ErrNotExist) &&
		errors.Is(boltcheck.File(path, lockWait), boltcheck.ErrDamaged) {
		return os.Remove(path)
	}
	return nil
}

// salvageRecord adds to st the recoverable part of a damaged record, and returns the consequence for the user.
func salvageRecord(st *app.StoreState, d *app.DamagedRecord) string {
	switch d.Kind {
	case kindApps:
		return salvageApp(st, d)
	case kindPlacements:
		return "the instance is replaced"
	case kindRevisions:
		return "the app can't return to it"
	case kindDrains:
		return fmt.Sprintf("'ltc cell drain %s' drains the cell again", d.Key)
	case kindVolumes:
		return "it is known again once its cell has reported the volume"
	case kindHostPaths:
		return "a stopped app with a host path may start on any cell that allows the path"
	case kindWriters:
		return "no instance waits for that one to stop"
	case kindProjects: // it may have been limited even more
		st.Projects = append(st.Projects, app.Project{Name: d.Key, Egress: &app.Egress{}})
		return fmt.Sprintf("its apps reach nothing outside the cluster until 'ltc project egress %s' says what", d.Key)
	}

	return "it is ignored until you set or create it again"
}

// salvageApp restores an app from the newest revision, if any.
func salvageApp(st *app.StoreState, d *app.DamagedRecord) string {
	var newest app.App
	for _, r := range st.Revisions {
		if r.App.Name == d.Key && r.App.Revision >= newest.Revision {
			newest = r.App
		}
	}

	d.Lost = newest.Name == ""
	if d.Lost {
		return fmt.Sprintf("its instances keep running; 'ltc cluster adopt %s' recovers the app from them", d.Key)
	}

	i, _ := slices.BinarySearchFunc(st.Apps, newest.Name, func(a app.App, name string) int { return cmp.Compare(a.Name, name) })
	st.Apps = slices.Insert(st.Apps, i, newest)
	return fmt.Sprintf("it was reset to the original settings of revision %d; any change repairs it, such as 'ltc scale %s N'",
		newest.Revision, d.Key)
}
