package restores

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/operations"
)

const (
	startLimit     = 2 * time.Minute  // for an app; others wait for the restore's claim meanwhile
	databaseLimit  = 15 * time.Minute // it may have to replay its log
	steadyTime     = 2 * time.Second  // for which an app must have been ready, unless it has passed a health check at its first attempt
	placementGrace = 5 * time.Second
	copyLimit      = time.Minute // for the copies of all volumes
)

// Check waits for the apps that mount volumes which have just got other data, and adds what it has found to the output of the
// operation of ctx. The error is an ErrConflict if one of them doesn't work. If ctx ends, the rest is only reported as unchecked.
func (r Restorer) Check(ctx context.Context, restored []app.VolumeKey) error {
	op := operations.FromContext(ctx)
	var names []string
	for _, v := range r.Scheduler.Volumes().List() {
		if v.State == app.VolumeSpare || v.Removing || !slices.Contains(restored, v.VolumeKey) {
			continue
		}
		if !v.IsCurrent() {
			op.Printf("warning: no app uses %s, which is kept data: 'ltc volume kept' shows the way back to it", v.VolumeKey)
		}
		names = append(names, v.Apps...)
	}

	var failures []error
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		op.SetStep("Checking " + name)
		finding, err := r.checkApp(ctx, name)
		switch {
		case ctx.Err() != nil:
			op.Printf("Not checked: %s, because the operation was interrupted.", name)
		case err != nil:
			failure := app.Conflict("the data is restored, but %s doesn't work on it: %v", name, err)
			failures = append(failures, app.WithRemedies(failure, app.NewRemedy("says more", "explain", name),
				app.NewRemedy("shows the way back to the replaced data", "volume", "kept", "--project", app.ProjectOf(name))))
		case finding != "":
			op.Printf("%s", finding)
		}
	}

	if len(failures) == 0 {
		r.awaitCopies(ctx, restored)
	}
	return errors.Join(failures...)
}

// awaitCopies gives the copies of restored volumes some time to get the data, and names the volumes that can't fail over yet.
func (r Restorer) awaitCopies(ctx context.Context, restored []app.VolumeKey) {
	op := operations.FromContext(ctx)
	ctx, cancel := context.WithTimeout(ctx, copyLimit)
	defer cancel()

	uncopied := withoutCopy(r.Scheduler.Volumes().List(), restored)
	hasCopyCell := func(v app.VolumeStatus) bool { return len(v.CopyStatus) > 0 }
	if slices.ContainsFunc(uncopied, hasCopyCell) {
		op.SetStep("Waiting until the copies on other cells have the data")
	}
	for slices.ContainsFunc(uncopied, hasCopyCell) && backoff.Sleep(ctx, 200*time.Millisecond) {
		uncopied = withoutCopy(r.Scheduler.Volumes().List(), restored)
	}

	for _, v := range uncopied {
		op.Printf("warning: no copy of %s has the restored data yet, so it can't fail over: 'ltc volumes' shows when one has", v.VolumeKey)
	}
}

// withoutCopy returns the restored volumes that are in use and should have copies, but have no complete one.
func withoutCopy(all []app.VolumeStatus, restored []app.VolumeKey) (uncopied []app.VolumeStatus) {
	for _, v := range all {
		isInUse := v.IsCurrent() && !v.Removing && slices.Contains(restored, v.VolumeKey)
		if isInUse && v.Policy.Copies > 0 && len(v.CompleteCopies()) == 0 {
			uncopied = append(uncopied, v)
		}
	}
	return uncopied
}

func (r Restorer) checkApp(ctx context.Context, name string) (finding string, err error) {
	for began := time.Now(); ; {
		s, _ := r.Scheduler.Status(name) // a task isn't an app, and an app may have been removed
		finding, err := judge(s, began, time.Now())
		if err != nil || s.App.Image == "" {
			return "", err
		}
		if finding != "" && s.App.IsDatabase() && s.ServerState() == "ready" && s.SleepingCount() == 0 {
			return fmt.Sprintf("Checked: %s is ready, and accepts the login in its URL.", name), r.Databases.CheckLogin(ctx, name)
		}
		if finding != "" || !backoff.Sleep(ctx, 100*time.Millisecond) {
			return finding, nil
		}
	}
}

// judge returns a sentence about an app that has had some time to start, an error, or neither if it needs longer.
func judge(s app.Status, began, now time.Time) (finding string, err error) {
	waited := now.Sub(began)
	isChecked := s.App.ReadinessCheck() != nil || s.App.Check.Type != app.CheckNone
	name := s.App.Name
	limit := startLimit
	if s.App.IsDatabase() {
		limit = databaseLimit
	}

	ready := 0
	atRest := 0
	for _, in := range s.Instances {
		switch {
		case !in.CountsFor(s.App) || !in.Staying():
		case in.Asleep(), in.State == app.Completed && in.IsKept(), in.Succeeded():
			atRest++
		case in.Accepting() && ((isChecked && in.Crashes == 0) || now.Sub(in.Since) >= steadyTime):
			ready++
		case in.Crashes >= app.CrashLoop:
			return "", errors.New(in.Reason)
		case in.Unplaceable() && waited > placementGrace:
			return fmt.Sprintf("warning: %s isn't running yet: %s", name, in.Reason), nil
		}
	}

	switch {
	case atRest >= s.App.DesiredInstances():
		return fmt.Sprintf("Not checked: %s, because it isn't running.", name), nil
	case ready+atRest >= s.App.DesiredInstances():
		return fmt.Sprintf("Checked: %s runs on the restored data.", name), nil
	case waited > limit:
		return fmt.Sprintf("warning: %s isn't ready after %v: 'ltc explain %[1]s' says why", name, limit), nil
	}
	return "", nil
}
