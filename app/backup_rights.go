package app

// ReplaceBackupPlan returns the plan to store when who asks for next in place of old. A plan without a Cron stands for none.
//
// Only admins can change a plan of the cluster's; others get an ErrForbidden. That includes more frequent backups, which would push
// the older ones out. Repeating the plan is no error, but doesn't postpone its next backup.
func ReplaceBackupPlan(who Principal, old, next VolumeBackupPlan) (VolumeBackupPlan, error) {
	isOpen := old.Cron == "" || old.ProjectOwned
	switch {
	case who.IsAdmin(), who.CanEdit() && isOpen:
		next.ProjectOwned = !who.IsAdmin()
		return next, nil
	case who.CanEdit() && next.settings() == old.settings():
		return old, nil
	}
	return old, Forbidden("only an admin can change or end this backup plan, because an admin or an earlier version of Lattice has set it: " +
		"ask an admin to do it")
}

// settings returns p without the fields that the brain sets.
func (p VolumeBackupPlan) settings() VolumeBackupPlan {
	return VolumeBackupPlan{
		Cron: p.Cron, BackupOptions: p.BackupOptions,
		Keep: p.Keep, KeepDaily: p.KeepDaily, KeepWeekly: p.KeepWeekly, KeepMonthly: p.KeepMonthly,
	}
}

// IsProtected reports whether only admins can delete b, because a plan of the cluster's has made it. That is recorded in the backup,
// so it holds after the plan and the volume are gone. An archive doesn't say whether a plan has made it, and counts as if one had.
// So does a snapshot that can't be read, which may be a passing fault of the storage.
func (b VolumeBackup) IsProtected() bool {
	mayBePlanned := b.Plan != "" || b.Snapshot == "" || b.Problem != ""
	return mayBePlanned && !b.ProjectOwned
}

// CheckRemove returns an ErrForbidden unless who may delete b.
func (b VolumeBackup) CheckRemove(who Principal) error {
	if b.IsProtected() && !who.IsAdmin() {
		return Forbidden("only an admin can delete the backup %s, because an admin's plan has made it, or may have: "+
			"ask one to run 'ltc volumes backups remove %[1]s'", b.Name)
	}
	return who.CheckEdit(ProjectOf(b.Owner()))
}
