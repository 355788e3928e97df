package serve

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
	"lattice/internal/atomicfile"
	"lattice/internal/diskspace"
	"lattice/node/config"
	"lattice/node/host/install"
	"lattice/node/replica/backup"
	"lattice/store/volumebackup"
)

// nodeFlags select the Lattice installation on this machine.
type nodeFlags struct{ file, dataDir string }

func (f *nodeFlags) register(fs *pflag.FlagSet) {
	fs.StringVar(&f.file, "config", "", "configuration `FILE` that Lattice was started with (default: "+install.ConfigFile+" if it exists)")
	fs.StringVar(&f.dataDir, "data-dir", "", "Lattice's data `DIR`, if it isn't the default one")
}

// read returns the settings of that installation.
func (f *nodeFlags) read() (config.UpConfig, error) {
	file := f.file
	if _, err := os.Stat(install.ConfigFile); file == "" && err == nil {
		file = install.ConfigFile
	}

	flags := pflag.NewFlagSet("machine", pflag.ContinueOnError)
	config.AddUpFlags(flags)
	if f.dataDir != "" {
		if err := flags.Set("data-dir", f.dataDir); err != nil {
			return config.UpConfig{}, err
		}
	}
	return config.Up(flags, file)
}

// registerPassphrase adds the flag for the passphrase of backups.
func registerPassphrase(fs *pflag.FlagSet, file *string) {
	fs.StringVar(file, "passphrase-file", "", "read the passphrase from `FILE` instead of asking for it; a final line break is ignored")
}

// readPassphrase returns the passphrase in file, or asks for it with prompt if file is empty.
func readPassphrase(st *cmdutil.Streams, file string, prompt func() (string, error)) (string, error) {
	if file == "" && !st.CanPrompt() {
		return "", &cmdutil.Failure{
			Code: cmdutil.ExitSyntax, Err: errors.New("the backup needs a passphrase, because it contains every secret of the cluster"),
			Hint: "put it into a file and name that with --passphrase-file FILE",
		}
	}
	if file == "" {
		return prompt()
	}

	text, err := cmdutil.ReadSmallFile(file)
	if err != nil {
		return "", cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("read the passphrase: %w", err))
	}
	return strings.TrimRight(text, "\r\n"), nil
}

func newBackup(st *cmdutil.Streams) *cobra.Command {
	var f nodeFlags
	var noImages bool
	var passphraseFile string

	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Back up the brain to a file",
		Long: `Back up the cluster's state to a file: apps and their revisions, tasks, placements,
settings, certificates, tokens, users, events, secrets and registry logins with their
encryption key, and the images that were pushed or built here, which exist nowhere else.
Cached images of other registries, logs and container files are not included.

Run it on the machine of any brain. The brain may keep running; the backup is a consistent
snapshot.

The file contains every secret of the cluster, so it's encrypted with a passphrase. Store the
passphrase separately: you can't restore the backup without it. The file is in age format.
'` + st.Program + ` restore' restores it.`,
		Example: "sudo " + st.Program + " backup /root/lattice.backup\n" +
			"sudo " + st.Program + " backup --passphrase-file /root/passphrase /root/lattice-$(date +%F).backup",
		Args: cmdutil.RangeArgs(1, 1, "the FILE to write"),
	}

	f.register(cmd.Flags())
	registerPassphrase(cmd.Flags(), &passphraseFile)
	cmd.Flags().BoolVar(&noImages, "without-images", false, "leave out images that were pushed or built here")

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cfg, err := f.read()
		if err != nil {
			return err
		}
		if _, err := os.Stat(filepath.Join(cfg.Brain.DataDir, "brain")); err != nil {
			return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("no brain found to back up: %w", err))
		}
		if _, err := os.Stat(args[0]); err == nil {
			return &cmdutil.Failure{Code: cmdutil.ExitFile, Err: fmt.Errorf("%s already exists", args[0]), Hint: "choose a new file name"}
		}

		passphrase, err := readPassphrase(st, passphraseFile, func() (string, error) { return st.PromptNewPassword("passphrase") })
		if err != nil {
			return err
		}

		out, err := os.OpenFile(args[0], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return cmdutil.Fail(cmdutil.ExitFile, err)
		}

		var info backup.Info
		encrypted, err := backup.Encrypt(backup.LeaveRoom(out, filepath.Dir(args[0])), passphrase)
		if err == nil {
			info, err = backup.Write(cmd.Context(), cfg.Brain, cmdutil.CurrentVersion(), !noImages, encrypted)
			err = cmp.Or(err, encrypted.Close())
		}

		if err = cmp.Or(err, out.Sync(), out.Close(), atomicfile.SyncDir(filepath.Dir(args[0]))); err != nil {
			err = errors.Join(fmt.Errorf("back up: %w", err), os.Remove(args[0]))
			if errors.Is(err, diskspace.ErrFull) {
				return &cmdutil.Failure{Code: cmdutil.ExitFile, Err: err, Hint: "choose a file on another disk, or add --without-images"}
			}
			return err
		}

		if len(info.MissingImages) > 0 {
			st.Warn("The backup lacks what this brain hasn't copied from the others yet: %s. Try again later, or on the leader.",
				strings.Join(info.MissingImages, ", "))
		}

		st.Success(args[0], "Backup saved to %s. Keep the passphrase somewhere else: you can't restore the backup without it.", args[0])
		return nil
	}
	return cmd
}

func newRestore(st *cmdutil.Streams) *cobra.Command {
	var f nodeFlags
	var force bool
	var passphraseFile string

	cmd := &cobra.Command{
		Use:   "restore FILE | LOCATION",
		Short: "Restore the brain from a backup",
		Long: `Restore the brain from a file that '` + st.Program + ` backup' wrote, on this machine or on
another one that takes over its address. Stop Lattice first. Running instances are
not affected: cells reconnect to the brain by its address. Apps created after the
backup show up in '` + st.Program + ` list --strays'; '` + st.Program + ` adopt' takes them back or stops them.

To restore a whole cluster from 'ltc volumes backup --cluster', name the directory, s3:// or sftp://
LOCATION of --volume-backups instead. Then start Lattice, let the cells join, and get the
volumes back with 'ltc volumes restore --lost'. Apps wait for them.

The result is always a single brain. If the cluster has several, stop all of them first, and
let them join again afterwards. If only one of them has lost its data, don't restore a backup:
remove it with '` + st.Program + ` brains remove', and let it join again.`,
		Example: "sudo systemctl stop lattice\nsudo " + st.Program +
			" restore --force /root/lattice-2026-01-31.backup\nsudo systemctl start lattice\n" +
			"sudo " + st.Program + " restore s3://backups/lattice --s3-endpoint https://s3.example.com --s3-credentials /etc/lattice/s3",
		Args: cmdutil.RangeArgs(1, 1, "the FILE that backup wrote, or the LOCATION of backups"),
	}

	f.register(cmd.Flags())
	registerPassphrase(cmd.Flags(), &passphraseFile)
	cmd.Flags().BoolVar(&force, "force", false, "move an existing brain out of the way")
	var place volumebackup.Config
	var name string
	cmd.Flags().StringVar(&name, "backup", "", "from a LOCATION, restore the backup `NAME` instead of the newest")
	cmd.Flags().StringVar(&place.S3Endpoint, "s3-endpoint", "", "`URL` of the S3 service (default: as in the configuration)")
	cmd.Flags().StringVar(&place.S3Credentials, "s3-credentials", "", "`FILE` with the S3 access key, in the format of ~/.aws/credentials")
	cmd.Flags().StringVar(&place.SFTPKey, "sftp-key", "", "`FILE` with the private SSH key")
	cmd.Flags().StringVar(&place.SFTPKnownHosts, "sftp-known-hosts", "", "`FILE` with the host key of the SFTP server")

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cfg, err := f.read()
		if err != nil {
			return err
		}

		var done backup.RestoreResult
		restore := func(content io.Reader) (err error) {
			done, err = backup.Restore(cfg.Brain.Common, content, force)
			return err
		}

		ask := func() (string, error) {
			return readPassphrase(st, passphraseFile, func() (string, error) { return st.PromptPassword("Passphrase: ") })
		}
		info, _ := os.Stat(args[0])
		whole := strings.Contains(args[0], "://") || (info != nil && info.IsDir())
		if whole {
			usual := backup.Location(cfg.Brain)
			place.Location = args[0]
			place.S3Endpoint = cmp.Or(place.S3Endpoint, usual.S3Endpoint)
			place.S3Credentials = cmp.Or(place.S3Credentials, usual.S3Credentials)
			place.SFTPKey = cmp.Or(place.SFTPKey, usual.SFTPKey)
			place.SFTPKnownHosts = cmp.Or(place.SFTPKnownHosts, usual.SFTPKnownHosts)

			var passphrase string
			if passphrase, err = ask(); err == nil {
				err = volumebackup.ReadState(cmd.Context(), place, passphrase, name, restore)
			}
		} else {
			err = readBackupFile(args[0], cfg.Brain.DataDir, ask, restore)
		}
		if errors.Is(err, app.ErrExists) {
			return &cmdutil.Failure{Code: cmdutil.ExitFile, Err: err, Hint: "--force moves it out of the way and restores the backup"}
		}
		if err != nil {
			return err
		}

		st.Success(done.Host, "Restored the brain of %s from %s with %s.",
			done.Host, cmdutil.LocalTime(done.CreatedAt), human.Count(done.Apps, "app"))
		if done.PreviousDir != "" {
			st.Info("The previous brain is in %s.", done.PreviousDir)
		}
		if done.Several {
			st.Info("This is now the only brain. Cells refuse the former ones; to use one again, let it join with a new token.")
		}
		if whole {
			st.Info("\nNext: start Lattice with --volume-backups %s, let the cells join, then run '%s volumes restore --lost'.",
				args[0], cmdutil.ClientProgram())
			return nil
		}

		st.Info("\nNext: start Lattice, then run '%s cells' and '%s list --strays'.", st.Program, st.Program)
		return nil
	}
	return cmd
}

// readBackupFile calls use with the decrypted content of a file, if that fits into dataDir.
func readBackupFile(file, dataDir string, passphrase func() (string, error), use func(io.Reader) error) error {
	in, err := os.Open(file)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}
	defer in.Close()

	if info, err := in.Stat(); err == nil { // unpacked, it is at least as large
		if err := backup.CheckRoom(dataDir, info.Size()); err != nil {
			return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("restore to %s: %w; free up space there", dataDir, err))
		}
	}

	content, err := backup.Decrypt(in, passphrase)
	if err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	return use(content)
}
