package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/api"
	"lattice/app"
	"lattice/cli/apps"
	"lattice/cli/cluster"
	"lattice/cli/cmdutil"
	"lattice/cli/sudouser"
	"lattice/node/brain"
	"lattice/node/cell"
	"lattice/node/config"
	"lattice/node/run"
)

// cellUmask replaces the caller's umask, which sudo passes on. With a stricter one, the users of containers couldn't reach their own
// files. Private files are created with a private mode.
const cellUmask = 0o022

const deleteDataHelp = "also delete volumes, databases, the backups on this machine, apps, logs, images and tokens, for good"

// Commands returns the commands that run and maintain nodes on this machine.
func Commands(st *cmdutil.Streams) []*cobra.Command {
	return []*cobra.Command{newUp(st), newBrain(st), newCell(st), newDown(st), newConfig(st),
		newInstall(st), newUninstall(st), newTunnel(st), newFirewallRules(st), newLoadAppArmorProfiles()}
}

// serveFlags are shared by the commands that run a node.
type serveFlags struct {
	file   string
	detach bool
}

func (f *serveFlags) register(fs *pflag.FlagSet) {
	fs.StringVar(&f.file, "config", "", "read settings from `FILE` (YAML, TOML or JSON); keys are the names of the flags")
	fs.BoolVarP(&f.detach, "detach", "d", false, "continue in the background once it is ready")
}

func newUp(st *cmdutil.Streams) *cobra.Command {
	var f serveFlags
	var sample bool
	cmd := &cobra.Command{
		Use:   "up",
		Short: "Start Lattice on this machine",
		Long: `Start Lattice on this machine: a brain and a cell in one process. It needs root, and first checks
that containers can run here. It logs in root and the user who has called sudo.

A new cluster only answers this machine. --bind 0.0.0.0 opens it to the network, and so do a domain and a
join token.

With --detach, it outlives your login, and stops the apps cleanly when systemd shuts the machine down.
It only starts at boot after 'lattice install up'.

Containers keep running when the process stops, and it picks them up again when it restarts.
'lattice down' stops everything. Other machines join with 'lattice cell'.

With --join and a token from '` + st.Program + ` brain token', this machine becomes another brain and cell of
a cluster, and takes its settings. Of three brains, any one may fail. If the machine is already a
cell of that cluster, its apps keep running.`,
		Example: st.Program + " up --detach\n" + st.Program + " up --domain apps.example.com --http :8080",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	config.AddUpFlags(cmd.Flags())
	f.register(cmd.Flags())
	cmd.Flags().BoolVar(&sample, "sample", false, "with --detach, also run a sample app and show its response")

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if sample && !f.detach && !isDetached() {
			return cmdutil.UsageError(cmd, "--sample needs --detach")
		}

		syscall.Umask(cellUmask)
		cfg, err := config.Up(cmd.Flags(), f.file)
		if err != nil {
			return err
		}
		if err := checkNotForProject(cmd, st); err != nil {
			return err
		}
		if err := checkJoin(cfg.Brain); err != nil {
			return err
		}

		sudouser.LeaveHome()
		changed, err := changeRunning(cmd, st, cfg.Brain, f.detach)
		if err != nil {
			return err
		}

		if run.LockOwner(cfg.Brain.DataDir) == 0 {
			err = checkMachine(st)
		} else if changed || f.detach {
			logInToRunning(cmd.Context(), st, cfg.Brain)
		}
		if err != nil || (changed && !sample) {
			return err
		}

		if f.detach {
			d := detachment{st: st, role: cmd.Name(), dataDir: cfg.Brain.DataDir, token: pipedToken(cfg.Brain), evacuation: evacuation(cfg.Cell)}
			if err := d.run(cmd.Context()); err != nil || !sample {
				return err
			}
			return apps.RunSample(cmd.Context(), st)
		}

		return joinError(brain.RunWithCell(cmd.Context(), cfg, cell.Containerd, cell.NewFirewall,
			cmdutil.CurrentVersion(), logger(cfg.Brain.Common), printReady(cmd, st, cfg.Brain)), true)
	}
	return cmd
}

func newBrain(st *cmdutil.Streams) *cobra.Command {
	var f serveFlags
	cmd := &cobra.Command{
		Use:   "brain",
		Short: "Manage the brains, or start one on this machine",
		Long: `Manage the cluster's brains. Without a subcommand, 'lattice brain' starts only a brain on this machine:
scheduler, router, logs and API. It runs no apps itself.

With --join and a token from '` + st.Program + ` brain token', it becomes another brain of that
cluster, and takes its settings. Of three brains, any one may fail.`,
		Example: st.Program + " brain list\nsudo lattice brain --detach --domain apps.example.com",
		Args:    cmdutil.OnlySubcommands,
	}

	cmd.AddCommand(cluster.BrainCommands(st)...)
	cmd.AddCommand(newBackup(st), newRestore(st), newRecover(st))
	config.AddBrainFlags(cmd.Flags())
	f.register(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := config.Brain(cmd.Flags(), f.file)
		if err != nil {
			return err
		}
		if err := checkJoin(cfg); err != nil {
			return err
		}
		if changed, err := changeRunning(cmd, st, cfg, f.detach); err != nil || changed {
			return err
		}
		if f.detach {
			if run.LockOwner(cfg.DataDir) != 0 {
				sudouser.LeaveHome()
				logInToRunning(cmd.Context(), st, cfg)
			}
			return detachment{st: st, role: cmd.Name(), dataDir: cfg.DataDir, token: pipedToken(cfg)}.run(cmd.Context())
		}

		netd, err := cell.OpenNetd(cfg.Common, logger(cfg.Common))
		if err != nil {
			return err
		}

		return joinError(brain.Run(cmd.Context(), cfg, netd, cell.NewFirewall,
			cmdutil.CurrentVersion(), logger(cfg.Common), printReady(cmd, st, cfg)), true)
	}
	return cmd
}

func newCell(st *cmdutil.Streams) *cobra.Command {
	var f serveFlags
	cmd := &cobra.Command{
		Use:     "cell",
		Aliases: []string{"ce"},
		Short:   "Manage the cells, or start one on this machine",
		Long: `Manage the cluster's cells. Without a subcommand, 'lattice cell' starts a cell on this machine, which runs
containers for a brain on another machine.

To join the cluster, it needs the brain's address and a join token, which '` + st.Program + ` cell token' prints
there. It exchanges the token for a certificate, so later starts need neither.`,
		Example: st.Program + " cell list\nsudo lattice cell --detach --join 10.0.0.2 --token-file join-token",
		Args:    cmdutil.OnlySubcommands,
	}

	cmd.AddCommand(cluster.CellCommands(st)...)
	config.AddCellFlags(cmd.Flags())
	f.register(cmd.Flags())

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		syscall.Umask(cellUmask)
		cfg, err := config.Cell(cmd.Flags(), f.file)
		if err != nil {
			return err
		}
		if f.detach {
			if err := checkSameFlags(cmd, cfg.Common, nil); err != nil {
				return err
			}
		}
		if err := checkMachine(st); err != nil {
			return err
		}

		if f.detach {
			d := detachment{st: st, role: cmd.Name(), dataDir: cfg.DataDir, evacuation: evacuation(cfg)}
			if cfg.TokenIsFromFile {
				d.token = cfg.Token
			}
			return d.run(cmd.Context())
		}

		return joinError(cell.Run(cmd.Context(), cfg, cell.Containerd, cell.NewFirewall,
			cmdutil.CurrentVersion(), logger(cfg.Common), printCellReady(st)), false)
	}
	return cmd
}

// checkJoin returns an error if a brain is to join others, but can't.
func checkJoin(cfg config.BrainConfig) error {
	needed, err := brain.CheckJoin(cfg)
	if pid := run.LockOwner(cfg.DataDir); needed && pid != 0 {
		return app.Invalid("Lattice is running here, and joins as a brain only when it starts: stop it with `kill %d`, "+
			"which leaves apps running, and try again; for a service, use `lattice install` instead", pid)
	}
	return err
}

// pipedToken returns the brain's join token if it was read from a file, which may be a pipe.
func pipedToken(cfg config.BrainConfig) config.Secret {
	if cfg.TokenIsFromFile {
		return cfg.Token
	}
	return ""
}

// joinError adds a hint to errors of a brain that rejects a new cell or brain.
func joinError(err error, isBrain bool) error {
	create := "'lattice cell token'"
	if isBrain {
		create = "'lattice brain token'"
	}

	switch {
	case errors.Is(err, app.ErrUnauthorized):
		return &cmdutil.Failure{
			Code: cmdutil.ExitBadTarget,
			Err:  err,
			Hint: "create a new token with " + create + " on the brain and pass it with --token-file FILE",
		}
	case errors.Is(err, api.ErrUntrusted):
		return &cmdutil.Failure{
			Code: cmdutil.ExitBadTarget,
			Err:  err,
			Hint: "check that --join is the address of the brain that issued the token, or create a new one there with " + create,
		}
	}
	return err
}

// logger returns the logger of a node, which writes to standard error.
func logger(c config.Common) *slog.Logger {
	opts := &slog.HandlerOptions{Level: c.LogLevel}
	newLogger := func(w io.Writer) *slog.Logger {
		if c.LogFormat == "json" {
			return slog.New(slog.NewJSONHandler(w, opts))
		}
		return slog.New(slog.NewTextHandler(w, opts))
	}

	w := newLogWriter()
	direct := newLogger(os.Stderr)
	go w.run(os.Stderr, func(n int64) { direct.Warn("this log was stuck, so lines are missing", "count", n) })
	return newLogger(w)
}

// printReady returns a function that sets the client's target to the new brain, prints how to
// continue, and notifies a waiting parent process last, because that continues at once.
func printReady(cmd *cobra.Command, st *cmdutil.Streams, cfg config.BrainConfig) func(brain.Ready) {
	return func(r brain.Ready) {
		if r.API == "" { // it is no longer a brain
			st.Success(r.Roles, "Lattice is ready (%s)", r.Roles)
			st.Info("%s", r.Note)
			notifyParent()
			return
		}

		var unset error
		if !r.Service {
			t := cmdutil.Target{URL: r.API, Token: r.Token, CA: r.CA, Domain: r.Domain, StartCommand: startCommand(cmd, cfg)}
			unset = logIn(cmd.Context(), st, cmdutil.ClientProgram(), t)
		}

		st.Success(r.API, "Lattice is ready (%s)", r.Roles)
		if r.Service { // install prints the rest
			if r.Note != "" {
				st.Info("%s", r.Note)
			}
			return
		}

		if unset != nil {
			st.Warn("could not set the client's target: %v", unset)
		}
		var t cmdutil.Table
		t.Row("  API", r.API)
		t.Row("  apps", appsURL(r.AppsURL))
		t.Row("  data", r.DataDir)
		t.Row("  more cells", fmt.Sprintf("%s cell token | ssh HOST lattice cell --detach --join %s --token-file /dev/stdin",
			st.Program, r.Address))
		if r.CloudFoundry {
			t.Row("  cf", "cf login -a "+strings.Replace(r.API, "127.0.0.1", "localhost", 1)+" --skip-ssl-validation -u admin")
		}
		if !st.Quiet {
			t.Write(st.Out)
		}
		if r.Note != "" {
			st.Info("%s", r.Note)
		}

		if asked := cmd.Flag("domain"); asked.Changed && !strings.EqualFold(asked.Value.String(), r.Domain) {
			st.Warn("the cluster keeps the domain %s, which was set more recently: '%s cluster set --domain %s' changes it",
				r.Domain, cmdutil.ClientProgram(), asked.Value)
		}

		// A firewall's closed ports only matter once the cluster is open.
		cmdutil.NoteLocalOnly(st, r.IsLocalOnly)
		if r.IsLocalOnly {
			r.Firewall.Closed = nil
		}
		printFirewall(st, r.Firewall)
		if !r.HasApps && !cmd.Flags().Changed("sample") { // with that flag, the parent process is about to create the app
			st.Info("\nNext: %s create hello lattice/hello", cmdutil.ClientProgram())
		}
		notifyParent()
	}
}

// printCellReady returns a function that prints that a cell has started, and notifies a waiting
// parent process.
func printCellReady(st *cmdutil.Streams) func(cell.Ready) {
	return func(r cell.Ready) {
		roles := "cell " + r.ID
		if r.Router {
			roles += " and router"
		}

		st.Success(r.ID, "Lattice is ready (%s)", roles)
		if !r.Service && !st.Quiet { // install prints the rest
			var t cmdutil.Table
			t.Row("  data", r.DataDir)
			t.Write(st.Out)
		}
		if r.Note != "" {
			st.Info("%s", r.Note)
		}
		if !r.Service {
			printFirewall(st, r.Firewall)
			notifyParent()
		}
	}
}

// appsURL returns the URL pattern of apps, SCHEME://NAME.DOMAIN.
func appsURL(domainURL string) string { return strings.Replace(domainURL, "://", "://NAME.", 1) }

func newDown(st *cmdutil.Streams) *cobra.Command {
	var file string
	var deleteData bool
	cmd := &cobra.Command{
		Use:   "down",
		Short: "Stop Lattice and all its containers on this machine",
		Long: `Stop Lattice on this machine and remove its containers, mounts and networks. Apps are
remembered, and '` + st.Program + ` up' starts them again, unless --delete-data is given.`,
		Example: st.Program + " down\n" + st.Program + " down --delete-data",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	settings := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddUpFlags(settings)
	for _, name := range []string{"data-dir", "state-dir"} { // nothing else matters here
		cmd.Flags().AddFlag(settings.Lookup(name))
	}

	cmd.Flags().StringVar(&file, "config", "", "configuration `FILE` that Lattice was started with")
	cmd.Flags().BoolVar(&deleteData, "delete-data", false, deleteDataHelp)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := config.Up(settings, file)
		if err != nil {
			return err
		}
		if err := checkNotForProject(cmd, st); err != nil {
			return err
		}

		common := cfg.Brain.Common
		common.LogLevel = max(common.LogLevel, slog.LevelWarn)
		note := brainsNote(common)
		err = cell.Down(context.WithoutCancel(cmd.Context()), common, deleteData, logger(common), st.Info)
		if errors.Is(err, os.ErrPermission) && os.Geteuid() != 0 {
			return &cmdutil.Failure{Code: cmdutil.ExitFailed, Err: err, Hint: "run the same command with sudo"}
		}
		if err != nil {
			return err
		}

		st.Info("%s", strings.TrimSpace("Lattice is stopped. "+note))
		return nil
	}
	return cmd
}
