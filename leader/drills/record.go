package drills

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/human"
	"lattice/scheduler/cron"
)

// hasPlan reports whether a plan backs up all data of a project at one moment.
func hasPlan(plans []app.BackupPlan, project string) bool {
	return slices.ContainsFunc(plans, func(p app.BackupPlan) bool { return p.Cluster || (p.Project == project && !p.Volume.IsValid()) })
}

// withSettings returns d after who has changed its settings. As with backup plans, only admins change what an admin has set.
func withSettings(who app.Principal, d app.Drill, next app.DrillSettings, now time.Time) (app.Drill, error) {
	isOpen := d.ProjectOwned || d.DrillSettings == app.DrillSettings{}
	switch {
	case who.IsAdmin(), who.CanEdit() && isOpen:
	case reflect.DeepEqual(d.DrillSettings, next):
		return d, nil
	default:
		return d, app.Forbidden("only an admin can change or end this drill, because an admin has set it: ask an admin to do it")
	}

	if next.Cron != d.Cron {
		var err error
		if d.NextAt, err = nextTime(next.Cron, now); err != nil {
			return d, err
		}
	}
	if next.Check != nil {
		if err := next.Check.Validate(); err != nil {
			return d, err
		}
	}

	d.DrillSettings = next
	d.ProjectOwned = !who.IsAdmin()
	return d, nil
}

// nextTime returns when a schedule is due after now, or zero if it's empty.
func nextTime(schedule string, now time.Time) (next time.Time, err error) {
	if schedule == "" {
		return next, nil
	}
	c, err := cron.Parse(schedule, "")
	if err != nil {
		return next, err
	}

	next = c.Next(now)
	if next.IsZero() {
		return next, app.Invalid("the schedule %.100q never runs: use one such as @weekly", schedule)
	}
	return next, nil
}

// A result is how a drill has ended.
type result struct {
	began   time.Time
	fork    app.ForkStatus // zero if there was none
	failure string         // see app.Drill.Error; empty if the drill has passed
	cause   error          // of the failure; may be nil, and may quote data

	backupAt      time.Time
	momentAt      time.Time // see app.Drill
	momentOffsite bool
}

// withResult returns d after a drill. Until then it stays due, so that the next leader repeats a drill that was interrupted.
func withResult(d app.Drill, r result, now time.Time) app.Drill {
	if cron.IsDue(d.NextAt, now) {
		d.NextAt, _ = nextTime(d.Cron, now) // it was valid when it was stored
	}

	d.Error = r.failure
	if r.failure != "" {
		d.FailingSince = cmp.Or(d.FailingSince, now)
		d.Fork = r.fork.Name
		return d
	}

	d.FailingSince = time.Time{}
	d.Fork = ""
	d.PassedAt = now
	d.BackupAt = r.backupAt
	d.MomentAt = r.momentAt
	d.MomentOffsite = r.momentOffsite
	d.Took = app.Duration(now.Sub(r.began).Round(time.Millisecond))
	return d
}

// judgeFork returns why the settled fork of a drill is a failure, or "". running is the number of its apps that run.
func judgeFork(f app.ForkStatus, running int) string {
	switch {
	case f.State == app.ForkFailed && f.DataAt.IsZero():
		return "the backup couldn't be restored"
	case f.DataAt.IsZero() || len(f.Data) == 0:
		return "nothing was restored, because the apps have no data with a backup"
	case f.Error != "":
		return "the apps didn't become healthy with the restored data"
	case running == 0:
		return "no app has tried the restored data, because all are stopped"
	}
	return ""
}

// untriedVolume returns the failure of a drill with a volume that only stopped apps mount, or "".
func untriedVolume(f app.ForkStatus, apps []app.Status) string {
	for _, d := range f.Data {
		isTried := slices.ContainsFunc(apps, func(s app.Status) bool {
			return s.App.DesiredInstances() > 0 && slices.ContainsFunc(s.App.Data(d.To.Index), func(m app.Data) bool { return m.Volume == d.To })
		})
		if !isTried && d.From.Writable() {
			return fmt.Sprintf("no app has tried the data of %s, because that is stopped", d.App)
		}
	}
	return ""
}

func problem(d app.Drill) app.Problem {
	p := app.Problem{
		What:    "can't complete the restore drill of " + d.Project,
		Error:   d.Error,
		Since:   d.FailingSince,
		Project: d.Project,
		Rule:    app.AlertBackup,
		Command: "volume backups drill --project " + d.Project,
		Advice:  "tries again now, and shows the details",
	}
	if d.Fork != "" {
		p.Error += "; its fork " + d.Fork + " stays for a day"
	}
	return p
}

// finding has no alert rule, because problem reports failures.
func finding(d app.Drill, now time.Time) app.Finding {
	f := app.Finding{Check: "restores of " + d.Project, State: app.FindingOK, Message: "no drill has passed yet"}
	if !d.PassedAt.IsZero() {
		f.Message = fmt.Sprintf("a restore last worked %s ago, with the backup of %s UTC", human.Age(now.Sub(d.PassedAt)),
			d.BackupAt.UTC().Format("2006-01-02 15:04")) + d.DescribeMoment(time.UTC)
	}

	switch {
	case d.Paused:
		f.State = app.FindingWarning
		f.Message += "; drills are paused, because no plan backs up the project"
		f.Fix = fmt.Sprintf("make a plan with 'ltc volume backup --project %s --every @daily'", d.Project)
	case d.Error != "":
		f.State = app.FindingWarning
		f.Message += "; the last drill has failed"
		f.Fix = fmt.Sprintf("see why with 'ltc volume backups drill --project %s'", d.Project)
	case d.PassedAt.IsZero():
		f.State = app.FindingUnknown
		f.Fix = fmt.Sprintf("run one now with 'ltc volume backups drill --project %s'", d.Project)
	}
	return f
}
