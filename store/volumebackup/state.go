package volumebackup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/restic"
	"lattice/internal/table"
)

// stateFile is the only file in a snapshot of the cluster's state.
const stateFile = "lattice-state.tar"

// SaveState adds the output of write as the backup b of the cluster's state. userWaits is as in Append.
func (s *Store) SaveState(ctx context.Context, b app.VolumeBackup, userWaits bool, write func(io.Writer) error) (app.VolumeBackup, error) {
	a, err := s.Append(ctx, "", 1, userWaits)
	if err != nil {
		return b, err
	}
	defer a.Close()

	args := []string{"backup", "--quiet", "--host", "lattice", "--stdin", "--stdin-filename", stateFile}
	for _, tag := range Tags(b) {
		args = append(args, "--tag", tag)
	}

	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		written <- write(w)
		w.Close() // restic treats any end of input as success, but the snapshot is held back
	}()

	err = a.run(restic.Command{Args: args, Stdin: r})
	r.Close()
	if err := cmp.Or(err, <-written); err != nil {
		return b, err
	}

	saved, err := a.Commit([]app.VolumeBackup{b})
	if err != nil {
		return b, err
	}
	return saved[0], nil
}

// OpenWithoutBrain returns a Store for ListProject, ReadState and WithRepository, which write nothing to the location.
func OpenWithoutBrain(cfg Config, passphrase string) (*Store, error) {
	s, err := Open(cfg, &table.Memory{})
	if err != nil {
		return nil, err
	}
	if err := restic.Installed(); err != nil {
		return s, err
	}
	return s, s.records.Put(passphraseRow, record{Password: passphrase})
}

// WithRepository calls use with a project's repository, which restic can only read, using --no-lock.
func (s *Store) WithRepository(ctx context.Context, project string, use func(restic.Repository) error) error {
	a := s.newAccess(ctx, s.repository(project), reading)
	defer a.Close()
	return a.Explain(use(restic.Repository{Handler: a, Password: a.Password}))
}

// ReadState calls use with the named backup of the cluster's state, or with the newest backup if name is empty. Backups from after
// until don't count, unless that is zero. If the backup is damaged, reading fails before the end.
func (s *Store) ReadState(ctx context.Context, name string, until time.Time, use func(app.VolumeBackup, io.Reader) error) error {
	all, err := s.ListProject(ctx, "")
	if err != nil {
		return err
	}

	all = slices.DeleteFunc(all, func(b app.VolumeBackup) bool { return !b.State || (name != "" && b.Name != name) })
	i := slices.IndexFunc(all, func(b app.VolumeBackup) bool { return until.IsZero() || !b.At.After(until) })
	if i < 0 && len(all) > 0 {
		return fmt.Errorf("a backup of the cluster's state from that time or earlier was %w: the oldest is from %s", app.ErrNotFound,
			all[len(all)-1].At.In(until.Location()).Format(app.MomentLayout))
	}
	if i < 0 {
		return fmt.Errorf("a backup of the cluster's state was %w in %s: 'ltc volume backup --cluster' makes one", app.ErrNotFound, s.where())
	}

	if all[i].Problem != "" {
		return app.Conflict("%s can't be restored: %s", all[i].Name, all[i].Problem)
	}

	a := s.newAccess(ctx, s.repository(""), reading)
	r, w := io.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		w.CloseWithError(a.run(restic.Command{Args: []string{"dump", "--no-lock", all[i].Snapshot, "/" + stateFile}, Stdout: w}))
	}()

	err = use(all[i], r)
	r.Close()
	a.Close()
	<-ended
	return err
}
