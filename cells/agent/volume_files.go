package agent

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/backoff"
)

// openWithFiles sets the directory and the files of the mount of a named volume. If the files have yet to be copied, it
// makes sure that they are on the cell.
func (in *instance) openWithFiles(ctx context.Context, v app.Volume, m *cells.Mount) (err error) {
	if m.Dir, err = in.openVolume(v); err != nil {
		return err
	}

	assigned, _, err := assignedVolume(in.assignment(), v)
	if err != nil || assigned.Files == "" {
		return err
	}
	m.Files = assigned.Files
	m.FilesOrigin = assigned.FilesOrigin
	m.Forked = fork.IsCopyOfMount(v)

	have, err := cells.ReadVolumeFiles(m.Dir)
	if err != nil || have.Digest == m.Files {
		return err
	}
	if _, err := in.agent.cfg.Runtime.Pull(ctx, app.FilesImage(m.Files), nil); err != nil {
		return fmt.Errorf("get the files for volume %s: %w", v.Source, err)
	}
	return nil
}

// updateFiles copies the user's files to the chosen volumes of the instance, without starting a container.
func (in *instance) updateFiles(ctx context.Context, chosen func(app.AssignedVolume) bool) error {
	as := in.assignment()
	for _, v := range as.App.NamedVolumes() {
		if assigned, _, _ := assignedVolume(as, v); assigned.Files == "" || !chosen(assigned) {
			continue
		}
		if _, err := in.await(ctx, func(s *lifecycle.State) bool { return s.Status().PausedFor == "" }); err != nil {
			return err
		}

		var m cells.Mount
		if err := in.openWithFiles(ctx, v, &m); err != nil {
			return err
		}
		if err := in.agent.cfg.Runtime.UpdateFiles(ctx, m); err != nil {
			return fmt.Errorf("volume %s: %w", v.Source, err)
		}
		in.agent.volumeClaims.wake.Notify()
	}
	return nil
}

// watchFiles takes copied files back under a running container. Another container, such as a migration's, may have
// brought the files of a release that failed before it replaced this one. It returns the error of ctx, or nil at once
// if the instance has no such files.
func (in *instance) watchFiles(ctx context.Context, s *lifecycle.State) error {
	if s.Assignment.App.CopiedFiles() == nil {
		return nil
	}

	var done []app.AssignedVolume
	for {
		s, err := in.await(ctx, func(s *lifecycle.State) bool { return !slices.Equal(s.Assignment.Volumes, done) })
		if err != nil {
			return ctx.Err()
		}

		err = in.updateFiles(ctx, func(v app.AssignedVolume) bool { return v.FilesOrigin.AtOnce })
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			in.agent.cfg.Log.Warn("can't roll back the files in a volume", "app", s.Assignment.App.Name, "err", err)
			backoff.Sleep(ctx, volumeSyncInterval)
		default:
			done = s.Assignment.Volumes
		}
	}
}
