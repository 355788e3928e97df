package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func reportPlan(ctx context.Context, st *cmdutil.Streams, c *client.Client, what string, p app.VolumeBackupPlan, err error) error {
	subject := strings.Replace(what, "the ", "The ", 1)
	switch {
	case err != nil:
		return fmt.Errorf("plan backups of %s: %w", what, err)
	case p.Cron == "":
		st.Success(what, "%s is no longer backed up on a schedule.", subject)
	default:
		st.Success(what, "%s will be backed up at these times: %s", subject, p.Cron)

		// The plan is saved even if its state can't be read.
		status, _ := c.BackupStatus(ctx)
		warnOfSameDisk(st, slices.DeleteFunc(status.Plans, func(other app.BackupPlan) bool { return planSubject(other) != what }))
	}
	return nil
}

// warnOfSameDisk names the plans whose backups are lost together with their data.
func warnOfSameDisk(st *cmdutil.Streams, plans []app.BackupPlan) {
	var subjects []string
	for _, p := range plans {
		if p.SameDisk {
			subjects = append(subjects, planSubject(p))
		}
	}
	if len(subjects) > 0 {
		st.Warn("The backups of %s go to the disk that has the data, so both are lost if it fails. "+
			"An admin can move them with '%s volume backups location LOCATION'.", strings.Join(subjects, ", "), st.Program)
	}
}

func planSubject(p app.BackupPlan) string {
	if p.Volume.IsValid() {
		return p.Volume.String()
	}
	return p.BackupScope.String()
}

func plansTable(all []app.BackupPlan) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Plan for", "Schedule", "Keeps", "Next", "Managed by", "Problem")
	for _, p := range all {
		var keeps []string
		for i, n := range []int{p.Keep, p.KeepDaily, p.KeepWeekly, p.KeepMonthly} {
			if n > 0 {
				keeps = append(keeps, fmt.Sprint(n, " ", []string{"newest", "daily", "weekly", "monthly"}[i]))
			}
		}

		managers := "admins"
		if p.ProjectOwned {
			managers = "editors"
		}
		t.Row(cmdutil.Styled(planSubject(p), cmdutil.Bold), p.Cron, cmp.Or(strings.Join(keeps, ", "), "all"), cmdutil.LocalTime(p.NextAt),
			managers, cmdutil.Styled(p.Error, cmdutil.Red))
	}

	return &t
}
