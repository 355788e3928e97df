package doctor

import (
	"slices"

	"lattice/app"
)

// BackupPlans warns if a plan writes to the disk that has its data.
func BackupPlans(plans []app.BackupPlan) []app.Finding {
	if !slices.ContainsFunc(plans, func(p app.BackupPlan) bool { return p.SameDisk }) {
		return nil
	}
	return []app.Finding{warning("backup plans", "move them to another disk or machine with 'ltc volume backups location LOCATION'",
		"backups go to the disk that has their data, so both are lost if that disk fails")}
}
