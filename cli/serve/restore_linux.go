package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cluster"
	"lattice/cli/cmdutil"
	"lattice/internal/backoff"
	"lattice/node/brain"
	"lattice/node/config"
	"lattice/node/host/install"
	"lattice/node/replica/backup"
)

const (
	restoreWait = 2 * time.Minute  // for the cell, and then for apps that are starting
	stuckWait   = 15 * time.Second // for apps of which none is starting
)

// A restoreCmd is one run of restore.
type restoreCmd struct {
	brain.ClusterRestore
	st             *cmdutil.Streams
	node           nodeFlags
	settings       *pflag.FlagSet // the flags of up
	passphraseFile string
	install        bool
}

func newRestore(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore FILE | LOCATION",
		Short: "Restore the brain or a whole cluster from a backup",
		Long: `With the directory, s3:// or sftp:// LOCATION of 'ltc volume backup --cluster', bring a whole cluster
back on this machine, and start it: settings, apps, images, volumes and the mounted files of Compose
projects. No existing file is overwritten. The flags of '` + st.Program + ` up' work here, too. If one of the
cluster's cells still exists, only the brain is restored.

With a FILE that '` + st.Program + ` brain backup' wrote, restore the brain, on this machine or on
another one that takes over its address. Stop Lattice first. Running instances are
not affected: cells reconnect to the brain by its address. Apps created or updated after the
backup show up in '` + st.Program + ` list --strays'; '` + st.Program + ` cluster adopt' adopts or stops them.

The result is always a single brain. If the cluster has several, stop all of them first, and
let them join again afterwards. If only one of them has lost its data, don't restore a backup:
remove it with '` + st.Program + ` brain remove', and let it join again.`,
		Example: "sudo systemctl stop lattice\nsudo " + st.Program +
			" brain restore --force /root/lattice-2026-01-31.backup\nsudo systemctl start lattice\n" +
			"sudo " + st.Program + " brain restore s3://backups/lattice --s3-endpoint https://s3.example.com --s3-credentials /etc/lattice/s3",
		Args: cmdutil.RangeArgs(1, 1, "the FILE that backup wrote, or the LOCATION of backups"),
	}

	r := &restoreCmd{st: st, settings: pflag.NewFlagSet("", pflag.ContinueOnError)}
	r.register(cmd.Flags())
	cmdutil.AtFlag(cmd, &r.At, "from a LOCATION, restore the newest backups up to `TIME`, such as \"2026-12-24 14:01\"")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		info, _ := os.Stat(args[0])
		isLocation := strings.Contains(args[0], "://") || (info != nil && info.IsDir())
		switch {
		case !isLocation && (r.CellsLost || r.install || r.Backup != "" || !r.At.IsZero() || len(r.upFlags()) > 0):
			return cmdutil.UsageError(cmd, "%s is not a LOCATION of backups, and the flags are only for one", args[0])
		case r.Backup != "" && !r.At.IsZero():
			return cmdutil.UsageError(cmd, "choose either --backup or --at")
		case r.BrainOnly && (r.CellsLost || r.install):
			return cmdutil.UsageError(cmd, "--brain-only can't be combined with --cells-lost or --install")
		case r.install && r.node.file != "":
			return cmdutil.UsageError(cmd, "--install can't be combined with --config: the service reads %s", install.ConfigFile)
		case r.settings.Changed("join") || r.settings.Changed("volume-backups"):
			return cmdutil.UsageError(cmd, "a restored brain joins no others, and keeps its backups in LOCATION: omit --join and --volume-backups")
		}

		if r.Config, err = r.node.readWith(r.settings); err != nil {
			return err
		}
		if isLocation {
			err = r.fromLocation(cmd.Context(), args[0])
		} else {
			err = r.fromFile(args[0])
		}
		if errors.Is(err, app.ErrExists) {
			return &cmdutil.Failure{
				Code: cmdutil.ExitFile,
				Err:  err,
				Hint: "--force moves it out of the way and restores the backup; " +
					"to finish an interrupted restore instead, start Lattice and run 'ltc volume restore --lost'",
			}
		}
		return err
	}
	return cmd
}

func (r *restoreCmd) register(fs *pflag.FlagSet) {
	r.node.register(fs)
	registerPassphrase(fs, &r.passphraseFile)
	fs.BoolVar(&r.Replace, "force", false, "move an existing brain out of the way")
	fs.StringVar(&r.Backup, "backup", "", "from a LOCATION, restore the backup `NAME` instead of the newest")
	fs.BoolVar(&r.install, "install", false, "start the restored cluster as a systemd service")
	fs.BoolVar(&r.BrainOnly, "brain-only", false, "restore only the brain, and don't start it: the cells will come back")
	fs.BoolVar(&r.CellsLost, "cells-lost", false, "restore everything even if a cell seems to exist")

	config.AddUpFlags(r.settings)
	r.settings.VisitAll(func(f *pflag.Flag) { f.Hidden = !isStorageFlag(f) })
	fs.AddFlagSet(r.settings)
}

func isStorageFlag(f *pflag.Flag) bool {
	return strings.HasPrefix(f.Name, "s3-") || strings.HasPrefix(f.Name, "sftp-")
}

// upFlags returns the flags of up that the user has given, except those for the location, which the store has.
func (r *restoreCmd) upFlags() (args []string) {
	r.settings.VisitAll(func(f *pflag.Flag) {
		if !f.Changed || isStorageFlag(f) {
			return
		}

		value := f.Value.String()
		if _, isList := f.Value.(pflag.SliceValue); isList {
			value = value[1 : len(value)-1] // without the brackets
		}
		args = append(args, "--"+f.Name+"="+value)
	})
	return args
}

func (r *restoreCmd) askPassphrase() (string, error) {
	return readPassphrase(r.st, r.passphraseFile, func() (string, error) { return r.st.PromptPassword("Passphrase: ") })
}

func (r *restoreCmd) fromFile(file string) error {
	return readBackupFile(file, r.Config.Brain.DataDir, r.askPassphrase, func(content io.Reader) error {
		done, err := backup.Restore(r.Config.Brain.Common, content, r.Replace)
		if err == nil {
			r.printBrain(done)
			r.printNext()
		}
		return err
	})
}

func (r *restoreCmd) printBrain(done backup.RestoreResult) {
	r.st.Success(done.Host, "Restored the brain of %s from %s with %s.",
		done.Host, cmdutil.LocalTime(done.CreatedAt), human.Count(done.Apps, "app"))
	if done.PreviousDir != "" {
		r.st.Info("The previous brain is in %s.", done.PreviousDir)
	}
	if done.Several {
		r.st.Info("This is now the only brain. Cells refuse the former ones; to use one again, let it join with a new token.")
	}
}

func (r *restoreCmd) printNext() {
	r.st.Info("\nNext: start Lattice, then run 'ltc cluster adopt' to recover apps that were created or updated after the backup.")
}

func (r *restoreCmd) fromLocation(ctx context.Context, location string) (err error) {
	r.Info = r.st.Info
	r.Place = backup.Location(r.Config.Brain)
	r.Place.Location = location
	for _, path := range []*string{&r.Place.Location, &r.Place.S3Credentials, &r.Place.SFTPKey, &r.Place.SFTPKnownHosts} {
		if *path != "" && !strings.Contains(*path, "://") {
			if *path, err = filepath.Abs(*path); err != nil {
				return err
			}
		}
	}
	if r.Passphrase, err = r.askPassphrase(); err != nil {
		return err
	}

	done, err := r.Run(ctx)
	if err != nil {
		return err
	}

	r.printBrain(done.RestoreResult)
	if done.Relocated {
		err = r.bringUp(ctx, done)
	} else {
		r.printNext()
		r.st.Info("Once the remaining cells are back, 'ltc volume restore --lost' restores the volumes of the others.")
	}

	if len(done.Survivors) > 0 {
		r.st.Warn("Only the brain was restored, because these cells still exist, and may have newer data: %s. "+
			"To restore everything here anyway, add --force --cells-lost.", strings.Join(done.Survivors, ", "))
	}
	for _, text := range slices.Concat(done.Warnings, done.Problems) {
		r.st.Warn("%s", text)
	}
	if err == nil && len(done.Problems) > 0 {
		return cmdutil.Fail(cmdutil.ExitCommand, errors.New("the cluster is running, but the files above weren't restored"))
	}
	return err
}

// bringUp starts a restored cluster, restores its volumes, and waits for its apps.
func (r *restoreCmd) bringUp(ctx context.Context, done brain.RestoredCluster) error {
	const resume = "once Lattice is running, 'ltc volume restore --lost' restores the remaining volumes"
	r.st.Info("Starting Lattice. If this is interrupted: %s.", resume)
	c, err := r.start(ctx)
	if err != nil {
		return &cmdutil.Failure{Code: cmdutil.ExitFailed, Err: err, Hint: resume}
	}
	defer c.Close()

	if err = r.restoreVolumes(ctx, c, done); err != nil {
		return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: "the other apps start; 'ltc volume restore --lost' tries again"}
	}
	return r.awaitApps(ctx, c)
}

// start starts Lattice, and returns a client for it, whatever the user's target is.
func (r *restoreCmd) start(ctx context.Context) (*client.Client, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}

	args := []string{"up", "--detach", "--config=" + r.node.configFile()}
	if r.install {
		args = []string{"install", "up"}
	}
	cmd := exec.CommandContext(ctx, self, append(args, r.upFlags()...)...)
	cmd.Args[0] = os.Args[0]
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("start Lattice: %w", err)
	}

	access, err := brain.Access(r.Config.Brain)
	if err != nil {
		return nil, err
	}
	return client.New(client.Config{URL: access.LocalAPI, Token: access.Token, CA: access.CA})
}

func (r *restoreCmd) restoreVolumes(ctx context.Context, c *client.Client, done brain.RestoredCluster) error {
	id := r.Config.Cell.ID
	for began := time.Now(); ; { // before its report, the volumes of a former cell with the same name don't count as lost
		cells, err := c.Cells(ctx)
		if slices.ContainsFunc(cells, func(c api.CellStatus) bool { return c.ID == id && c.HasReportedVolumes() }) {
			break
		}
		if time.Since(began) > restoreWait || !backoff.Sleep(ctx, 100*time.Millisecond) {
			return errors.Join(fmt.Errorf("cell %s hasn't reported to the brain", id), err)
		}
	}

	volumes, err := c.Volumes(ctx)
	if err != nil {
		return err
	}

	backups, err := c.VolumeBackups(ctx)
	if err != nil {
		return fmt.Errorf("list the backups: %w", err)
	}

	backups = done.Usable(backups)
	if len(volumes) > 0 {
		lost := app.PlanLostVolumes(volumes, backups, []app.Cell{{ID: id, State: app.CellAlive}}, id)
		err = cluster.RestoreLostVolumes(ctx, r.st, c, lost, true)
	}
	return errors.Join(err, r.useNewerBackups(ctx, c, volumes, backups))
}

// useNewerBackups brings each database to the version of its newest backup, which the restored state may not know yet, and names the
// other backups that nothing has used.
func (r *restoreCmd) useNewerBackups(ctx context.Context, c *client.Client, volumes []app.VolumeStatus, all []app.VolumeBackup) error {
	var failures []error
	for _, b := range app.UnusedBackups(volumes, all) {
		isKnown := slices.ContainsFunc(volumes, func(v app.VolumeStatus) bool { return v.App == b.Volume.App })
		if b.Database.Template == "" || !isKnown {
			r.st.Warn("the backup of %s from %s isn't used, because the restored state doesn't have that volume: "+
				"'ltc volume restore %s' restores it", b.Volume, cmdutil.LocalTime(b.At), b.Name)
			continue
		}

		r.st.Info("Restoring %s from %s, which is newer than the restored state.", b.Volume.App, b.Name)
		request := api.VolumeRestoreRequest{Cell: r.Config.Cell.ID}
		printing := client.WithOutput(ctx, func(line string) { r.st.Info("%s", line) })
		if _, err := c.RestoreVolume(printing, b.Name, request, func(app.VolumeProgress) {}); err != nil {
			failures = append(failures, fmt.Errorf("%s has older data than its newest backup, until 'ltc volume restore %s' succeeds: %w",
				b.Volume.App, b.Name, err))
		}
	}
	return errors.Join(failures...)
}

// awaitApps waits while apps outside of forks are starting, and names those that don't run then.
func (r *restoreCmd) awaitApps(ctx context.Context, c *client.Client) error {
	r.st.Info("Waiting for the apps.")
	began := time.Now()
	lastStart := began
	for backoff.Sleep(ctx, 250*time.Millisecond) {
		all, err := c.Apps(ctx)
		if err != nil {
			return fmt.Errorf("list the apps: %w", err)
		}

		down := slices.DeleteFunc(slices.Clone(all), app.Status.IsBack)
		awaited := slices.DeleteFunc(slices.Clone(down), func(s app.Status) bool { return s.ForkOf != "" }) // their data has no backups
		if slices.ContainsFunc(awaited, func(s app.Status) bool { return slices.ContainsFunc(s.Instances, app.Instance.Active) }) {
			lastStart = time.Now()
		}
		if len(awaited) > 0 && time.Since(began) < restoreWait && time.Since(lastStart) < stuckWait {
			continue
		}

		for _, s := range down {
			r.st.Warn("%s isn't running yet: 'ltc explain %s' says why.", s.App.Name, s.App.Name)
		}
		r.st.Info("The cluster is back on %s, with %d of %s.", r.Config.Cell.ID, len(all)-len(down), human.Count(len(all), "app"))
		r.st.Info("\nNext: point your domain at this machine, and run 'ltc doctor'. More machines join with 'ltc cell token'.")
		return nil
	}
	return ctx.Err()
}
