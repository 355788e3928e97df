package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

// RestoreSavedDatabase takes a database that has no point-in-time recovery back to its newest snapshot or backup up to a time, and says
// which that is. It asks first, unless force is set.
func RestoreSavedDatabase(ctx context.Context, st *cmdutil.Streams, c *client.Client, s app.Service, at time.Time, force bool) error {
	all, err := c.Volumes(ctx)
	if err != nil {
		return fmt.Errorf("list the volumes: %w", err)
	}
	backups, err := c.VolumeBackups(ctx)
	if err != nil {
		return fmt.Errorf("list the backups: %w", err)
	}
	short, project := app.SplitName(s.Name)
	volumes, candidates, err := restoreSubjects(st, []string{short + "." + project}, all, backups)
	if err != nil {
		return err
	}

	confirm := func(noun string, taken time.Time) error {
		moment := taken.In(at.Location()).Format(app.MomentLayout)
		st.Info("%s has no point-in-time recovery. Using the %s from %s.", s.Name, noun, moment)
		if force {
			return nil
		}
		return st.ConfirmEffect(fmt.Sprintf("take %s back to %s, and set aside all that was written since", s.Name, moment),
			"confirm it with --yes")
	}

	backup, chosen, noBackup := app.ChooseBackups(volumes, candidates, at)
	if snapshot, isBetter := app.NewerSnapshot(volumes, backup.At, at); isBetter {
		if err := confirm("snapshot", snapshot.At); err != nil {
			return err
		}
		if _, err := c.RollBackVolumes(ctx, snapshot.Name, volumeIDs(volumes)...); err != nil {
			return fmt.Errorf("roll back: %w", err)
		}
		st.Success(s.Name, "%s is back at the snapshot %s.", s.Name, snapshot.Name)
		st.Info("What it had is kept: '%s volume kept --project %s' says how to return to that.", st.Program, project)
		return nil
	}

	if noBackup != nil && !errors.Is(noBackup, app.ErrNotFound) {
		return noBackup
	}
	if len(backup.Without) > 0 {
		return errPartialRestore(st, backup, chosen)
	}

	var names []string
	for _, b := range chosen {
		if b.Directory == "" {
			names = append(names, b.Name)
		}
	}
	if len(names) > 0 {
		if err := confirm("backup", backup.At); err != nil {
			return err
		}
		return restoreBackups(ctx, st, c, names, api.VolumeRestoreRequest{With: names[1:]}, "", true)
	}

	return &cmdutil.Failure{
		Code: cmdutil.ExitCommand,
		Err:  fmt.Errorf("%s has no point-in-time recovery, and no snapshot or backup from %s or earlier", s.Name, at.Format(app.MomentLayout)),
		Hint: fmt.Sprintf("'%s volume snapshots %s' and '%[1]s volume backups' list what there is", st.Program, s.Name),
	}
}
