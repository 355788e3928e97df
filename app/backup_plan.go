package app

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// ErrNoBackupPassphrase is the ErrConflict returned when the cluster has no backup passphrase.
var ErrNoBackupPassphrase = Conflict("backups are encrypted, and have no passphrase yet: " +
	"an admin sets it with 'ltc volume backups passphrase'")

// CheckBackupPassphrase returns an ErrInvalid unless text can be the passphrase of backups.
func CheckBackupPassphrase(text string) error {
	if utf8.RuneCountInString(text) < 12 || len(text) > 1024 || !utf8.ValidString(text) || strings.ContainsFunc(text, isControl) ||
		text != strings.TrimSpace(text) { // restic strips it from a file
		return Invalid("the passphrase must be one line of 12 to 1024 characters, without a space at either end")
	}
	return nil
}

// IsProjectName reports whether a string is a valid project name.
func IsProjectName(name string) bool { return isDNSLabel(name) }

// BackupOptions control how a backup captures data at a single point in time.
type BackupOptions struct {
	Stop     bool     `json:"stop,omitempty"`      // stop, rather than pause, the instances that use a volume
	MaxPause Duration `json:"max_pause,omitempty"` // how long instances may be paused, up to 24 hours; 0: 10 seconds
}

// Validate returns an ErrInvalid if o is out of range.
func (o BackupOptions) Validate() error {
	if o.MaxPause < 0 || time.Duration(o.MaxPause) > 24*time.Hour {
		return Invalid("the longest pause must be between 0 and 24 hours")
	}
	return nil
}

// A BackupScope is a project or the cluster.
type BackupScope struct {
	Project string `json:"project,omitempty"` // selects a project's volumes and the directories that the project's apps write to
	Cluster bool   `json:"cluster,omitempty"` // all projects, and the cluster's state
}

// Validate returns an ErrInvalid unless s selects either a project or the cluster, but not both.
func (s BackupScope) Validate() error {
	if s.Cluster == (s.Project != "") || (!s.Cluster && !IsProjectName(s.Project)) {
		return Invalid("name either one project or the cluster")
	}
	return nil
}

// String returns "the cluster", or "the project NAME".
func (s BackupScope) String() string {
	if s.Cluster {
		return "the cluster"
	}
	return "the project " + s.Project
}

// Flag returns the option of ltc that selects s.
func (s BackupScope) Flag() string {
	if s.Cluster {
		return "--cluster"
	}
	return "--project " + s.Project
}

// A VolumeBackupPlan says when to back up a volume, a project or the cluster. If all numbers to keep are 0, all backups are kept.
type VolumeBackupPlan struct {
	Cron string `json:"cron"` // as in Schedule, in UTC
	BackupOptions

	Keep int `json:"keep,omitempty"` // how many of the newest backups to keep
	// KeepDaily is the number of days for which the day's last backup is kept as well. Days without a backup don't
	// count.
	KeepDaily   int `json:"keep_daily,omitempty"`
	KeepWeekly  int `json:"keep_weekly,omitempty"`  // like KeepDaily, for weeks
	KeepMonthly int `json:"keep_monthly,omitempty"` // like KeepDaily, for months

	// Fields below are set by the brain.

	// ProjectOwned means that an editor set the plan, so all editors of the project can change the plan and delete its
	// backups. Other plans belong to the cluster and are managed only by
	// admins. In both cases, the plan outlasts the user.
	ProjectOwned bool `json:"project_owned,omitempty"`

	NextAt       time.Time `json:"next_at,omitzero"`       // when the next backup is due
	Error        string    `json:"error,omitempty"`        // why the last planned backup failed; cleared by the next success
	FailingSince time.Time `json:"failing_since,omitzero"` // when the current series of failures began
}

// WithResult returns p updated with the result of a backup. failure is nil if the backup succeeded.
func (p VolumeBackupPlan) WithResult(failure error, now time.Time) VolumeBackupPlan {
	if failure == nil {
		p.Error = ""
		p.FailingSince = time.Time{}
		return p
	}
	if p.Error == "" {
		p.FailingSince = now.UTC()
	}

	text := strings.ReplaceAll(failure.Error(), "\n", "; ")
	p.Error = strings.ToValidUTF8(text[:min(len(text), 2000)], "")
	return p
}

// Surplus returns the backups that p no longer keeps. all must be p's backups of a single source, newest first. The
// newest backup is always kept.
func (p VolumeBackupPlan) Surplus(all []VolumeBackup) (surplus []VolumeBackup) {
	if max(p.Keep, p.KeepDaily, p.KeepWeekly, p.KeepMonthly) <= 0 {
		return nil
	}

	left := [3]int{p.KeepDaily, p.KeepWeekly, p.KeepMonthly}
	last := [3]string{}
	for i, b := range all {
		at := b.At.UTC()
		keep := i < p.Keep
		for rule, period := range [3]string{at.Format(time.DateOnly), fmt.Sprint(at.ISOWeek()), at.Format("2006-01")} {
			if left[rule] > 0 && period != last[rule] {
				left[rule] = left[rule] - 1
				last[rule] = period
				keep = true
			}
		}

		if !keep {
			surplus = append(surplus, b)
		}
	}

	return surplus
}

// BackupStatus is the state of a cluster's backups.
type BackupStatus struct {
	Passphrase   bool               `json:"passphrase"`   // a passphrase is set, so backups can be made
	Plans        []BackupPlan       `json:"plans"`        // of the cluster, projects and volumes, in that order
	Repositories []BackupRepository `json:"repositories"` // by project

	Drills []Drill `json:"drills,omitempty"` // by project

	// Location is where backups go: a directory, s3://BUCKET/PREFIX or sftp://USER@HOST/PATH. Only admins get it.
	Location string `json:"location,omitempty"`
}

// A BackupPlan is a plan together with the volume or scope to back up.
type BackupPlan struct {
	BackupScope
	Volume VolumeKey `json:"volume,omitzero"` // set if the plan covers a single volume of Project
	VolumeBackupPlan

	// SameDisk means that the plan writes to the disk that has its data, so that both are lost if that disk fails.
	SameDisk bool `json:"same_disk,omitempty"`
}

// A BackupDisk says which data is on the disk of the backup location. The zero value is a location on a disk of its own.
type BackupDisk struct {
	HasState bool   // the cluster's state
	Cell     string // whose volumes are there, if any
}

// Holds reports whether the disk has data that p backs up. A project without volumes may still have directories on the machine.
func (d BackupDisk) Holds(p BackupPlan, volumes []VolumeStatus) bool {
	var cells []string
	for _, v := range volumes {
		isInScope := p.Cluster || ProjectOf(v.Owner()) == p.Project
		isCovered := isInScope && (!p.Volume.IsValid() || v.VolumeKey == p.Volume)
		if isCovered && v.State != VolumeRemoving && v.State != VolumeSpare {
			cells = append(cells, v.Cell)
		}
	}

	hasVolumes := d.Cell != "" && (len(cells) == 0 || slices.Contains(cells, d.Cell))
	return hasVolumes || (p.Cluster && d.HasState)
}

// A BackupRepository is the state of the restic repository of a project, or of the cluster's state.
type BackupRepository struct {
	Project      string    `json:"project,omitempty"`      // empty: the cluster's state
	CheckedAt    time.Time `json:"checked_at,omitzero"`    // when a check last read data back and found no damage
	Error        string    `json:"error,omitempty"`        // why the last check or prune failed
	FailingSince time.Time `json:"failing_since,omitzero"` // when the current series of failures began
	MissingSince time.Time `json:"missing_since,omitzero"` // when it was found to be gone from the location; no backups are made then
}

// IsLost reports whether the volume is missing from its cell, or the cell doesn't respond.
func (v VolumeStatus) IsLost() bool {
	return v.State == VolumeLost || (v.CellUnavailable && v.State != VolumeRemoving && v.State != VolumeSpare)
}

// A LostVolume says how to get a lost volume back.
type LostVolume struct {
	Volume  VolumeStatus
	Backup  VolumeBackup // the newest backup
	Cell    string       // the cell to restore the volume on
	Problem string       // why the volume shouldn't be restored; if set, the fields above may be empty
}

// HasReportedVolumes reports whether the brain knows which volumes the cell has, and so which are lost.
func (c Cell) HasReportedVolumes() bool { return c.HostStatus != nil && !c.VolumesUnknown }

// PlanLostVolumes decides where to restore lost volumes. A volume goes to the cell that has the old cell's name, if
// possible. Otherwise, volumes that shared a cell stay together, either on a cell with another volume of the same apps,
// or on the cell with the fewest bytes. If only is set, all volumes go to that cell. backups must be sorted newest
// first.
func PlanLostVolumes(volumes []VolumeStatus, backups []VolumeBackup, cells []Cell, only string) (all []LostVolume) {
	load := map[string]int64{}
	target := map[string]string{}
	var usable []string
	for _, c := range cells {
		if c.State == CellAlive {
			target[c.ID] = c.ID
			if !c.Draining {
				usable = append(usable, c.ID)
			}
		}
	}

	for _, v := range volumes {
		if v.IsLost() || v.State == VolumeRemoving || v.State == VolumeSpare {
			continue
		}

		load[v.Cell] += v.Bytes + 1
		for _, o := range volumes {
			together := slices.ContainsFunc(o.Apps, func(name string) bool { return slices.Contains(v.Apps, name) })
			if o.IsLost() && together && (o.Index == v.Index || o.IsShared() || v.IsShared()) {
				target[o.Cell] = cmp.Or(target[o.Cell], v.Cell)
			}
		}
	}

	for _, v := range volumes {
		if !v.IsLost() {
			continue
		}

		l := LostVolume{Volume: v}
		i := slices.IndexFunc(backups, func(b VolumeBackup) bool { return b.Problem == "" && b.Volume == v.VolumeKey })
		switch {
		case i < 0 && !v.IsCurrent(): // backups leave it out
			continue
		case slices.ContainsFunc(v.CopyStatus, func(c CopyStatus) bool { return !c.CurrentAt.IsZero() && target[c.Cell] == c.Cell }):
			l.Problem = "it has a copy, so fail over to that"
		case i < 0:
			l.Problem = "it has no backup"
		case len(usable) == 0:
			l.Problem = "no cell can hold it"
		default:
			emptiest := slices.MinFunc(usable, func(a, b string) int { return cmp.Compare(load[a], load[b]) })
			target[v.Cell] = cmp.Or(target[v.Cell], emptiest)
			l.Backup = backups[i]
			l.Cell = cmp.Or(only, target[v.Cell])
			load[l.Cell] += l.Backup.Bytes + 1
		}
		all = append(all, l)
	}

	return all
}

// UnusedBackups returns the newest backup of each volume that the brain doesn't know, as after its state was restored from an older
// backup. It leaves out the versions of a database from before the backup of its current volume. backups must list each
// source's newest first.
func UnusedBackups(volumes []VolumeStatus, backups []VolumeBackup) (unused []VolumeBackup) {
	newest := map[string]time.Time{} // by database
	for _, b := range backups {
		if b.Database.Template != "" && b.At.After(newest[b.Volume.App]) {
			newest[b.Volume.App] = b.At
		}
	}

	seen := map[VolumeKey]bool{}
	for _, b := range backups {
		if b.Problem != "" || !b.Volume.IsValid() || seen[b.Volume] {
			continue
		}
		seen[b.Volume] = true

		i := slices.IndexFunc(volumes, func(v VolumeStatus) bool { return v.Is(b.Volume) && v.State != VolumeSpare })
		isNewestOfDatabase := b.Database.Template != "" && b.At.Equal(newest[b.Volume.App])
		isSuperseded := b.Database.Template != "" && !isNewestOfDatabase
		if (i < 0 && !isSuperseded) || (i >= 0 && isNewestOfDatabase && !volumes[i].IsCurrent()) {
			unused = append(unused, b)
		}
	}
	return unused
}

// ReplaceBackupPlan returns the plan to store when who asks to replace old with next. An empty Cron means no plan.
//
// Only admins can change a plan that belongs to the cluster; other users get an ErrForbidden. That includes making
// backups more frequent, which would push older backups out. Setting the same plan again is not an error, but doesn't
// postpone the next backup.
func ReplaceBackupPlan(who Principal, old, next VolumeBackupPlan) (VolumeBackupPlan, error) {
	isOpen := old.Cron == "" || old.ProjectOwned
	switch {
	case who.IsAdmin(), who.CanEdit() && isOpen:
		next.ProjectOwned = !who.IsAdmin()
		return next, nil
	case who.CanEdit() && next.settings() == old.settings():
		return old, nil
	}

	return old, Forbidden("only an admin can change or end this backup plan, because an admin or an earlier version of Lattice set it: " +
		"ask an admin to do it")
}

// settings returns p without the fields that the brain sets.
func (p VolumeBackupPlan) settings() VolumeBackupPlan {
	return VolumeBackupPlan{
		Cron:          p.Cron,
		BackupOptions: p.BackupOptions,
		Keep:          p.Keep,
		KeepDaily:     p.KeepDaily,
		KeepWeekly:    p.KeepWeekly,
		KeepMonthly:   p.KeepMonthly,
	}
}

// IsProtected reports whether b was made by a plan that belongs to the cluster, so that only admins can delete b. The
// protection is recorded in the backup, and outlasts the plan and the volume. Archives don't record their origin, and
// are treated as planned. So are unreadable snapshots, because the storage fault may be temporary.
func (b VolumeBackup) IsProtected() bool {
	mayBePlanned := b.Plan != "" || b.Snapshot == "" || b.Problem != ""
	return mayBePlanned && !b.ProjectOwned
}

// CheckRemove returns an ErrForbidden unless who may delete b.
func (b VolumeBackup) CheckRemove(who Principal) error {
	if b.IsProtected() && !who.IsAdmin() {
		return Forbidden("only an admin can delete the backup %s, because an admin's plan made it, or may have: "+
			"ask one to run 'ltc volume backups remove %[1]s'", b.Name)
	}
	return who.CheckEdit(ProjectOf(b.Owner()))
}

// DefaultMaxPause is how long a backup may pause an instance unless the user allows more.
const DefaultMaxPause = 10 * time.Second
