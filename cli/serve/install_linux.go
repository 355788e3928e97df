package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/cli/sudouser"
	"lattice/node/brain"
	"lattice/node/cell"
	"lattice/node/config"
	"lattice/node/host/firewall"
	"lattice/node/host/install"
	"lattice/node/run"
)

func newInstall(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "install",
		Short: "Install Lattice as a systemd service, or upgrade it",
		Long: `Install Lattice as a systemd service on this machine: the program as
` + install.Binary + `, a hardened unit, and the settings in
` + install.ConfigFile + `. Flags are saved there. It also installs the packages
btrfs-progs and restic, for snapshots, copies and backups of volumes, and on a brain git, for
deploys from Git. If that fails, everything else works. On a brain, it logs in root and the user
who has called sudo.

Running the same command again changes nothing. Running it from a newer binary
upgrades Lattice while apps keep serving requests. '` + st.Program + ` uninstall' removes it.`,
		Example: "sudo ./lattice install up --domain apps.example.com\n" +
			"sudo ./lattice install brain --firewall --nodes 10.0.0.0/24\n" +
			"sudo ./lattice install cell --join 10.0.0.2 --token-file join-token\n" +
			"sudo ./lattice install up --join 10.0.0.2 --token-file brain-token\n" +
			"./lattice install up --dry-run",
		Args: cmdutil.OnlySubcommands,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}

	cmd.AddCommand(
		newInstallOf(st, install.RoleBrain, "Install a brain on this machine", config.AddBrainFlags),
		newInstallOf(st, install.RoleCell, "Install a cell that joins a brain on another machine", config.AddCellFlags),
		newInstallOf(st, install.RoleUp, "Install brain and cell on this machine", config.AddUpFlags),
	)
	return cmd
}

// installFlags are the flags of install that are not settings of Lattice.
type installFlags struct {
	noPackages bool
	dryRun     bool
	firewall   bool
	open       []int
	nodes      []string
}

func (f *installFlags) register(fs *pflag.FlagSet) {
	fs.BoolVar(&f.dryRun, "dry-run", false, "print the files that would be written, without changing anything")
	fs.BoolVar(&f.noPackages, "no-packages", false, "don't install btrfs-progs and restic")
	fs.BoolVar(&f.firewall, "firewall", false, "close all ports except those that Lattice needs, in a separate nftables table")
	fs.IntSliceVar(&f.open, "open", []int{22},
		"with --firewall: keep `PORT` open for TCP and UDP, for example for a TCP or UDP route; may be repeated")
	fs.StringSliceVar(&f.nodes, "nodes", nil,
		"with --firewall: only accept cluster traffic from `RANGE`, such as 10.0.0.0/24; may be repeated (default: anywhere)")
}

func newInstallOf(st *cmdutil.Streams, role, short string, flags func(*pflag.FlagSet)) *cobra.Command {
	var f installFlags
	cmd := &cobra.Command{Use: role, Short: short, Example: "sudo ./lattice install " + role, Args: cmdutil.RangeArgs(0, 0, "")}
	flags(cmd.Flags())
	f.register(cmd.Flags())

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !f.firewall && (cmd.Flags().Changed("open") || len(f.nodes) > 0) {
			return cmdutil.UsageError(cmd, "--open and --nodes need --firewall")
		}

		sudouser.LeaveHome()
		i := installCmd{st: st, role: role, flags: f}
		if err := i.read(cmd); err != nil {
			return err
		}

		if f.dryRun {
			for _, file := range i.plan.Files() {
				fmt.Fprintf(st.Out, "%s\n%s\n", st.Out.Paint(cmdutil.Bold, "# "+file.Path), file.Text)
			}
			if missing := i.plan.MissingPackages(); len(missing) > 0 && !f.noPackages {
				st.Info("It would also install %s.", strings.Join(missing, " and "))
			}
			return nil
		}
		return joinError(i.run(cmd.Context()), role != install.RoleCell)
	}
	return cmd
}

// An installCmd is one run of install.
type installCmd struct {
	st    *cmdutil.Streams
	role  string
	flags installFlags

	brain  config.BrainConfig // not of a cell
	cell   config.CellConfig  // not of a brain
	common config.Common
	plan   install.Plan
}

// read plans the installation from the flags and an existing configuration file.
func (i *installCmd) read(cmd *cobra.Command) error {
	file := install.ConfigFile
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		file = ""
	}

	err := i.configure(cmd.Flags(), file)
	if i.role == install.RoleCell && i.dropJoinFlags(cmd) {
		err = i.configure(cmd.Flags(), file)
	}
	if err != nil {
		return err
	}

	self, err := os.Executable()
	if err != nil {
		return err
	}

	i.plan = install.Plan{
		Role:        i.role,
		Binary:      self,
		Settings:    chosenSettings(i.common.Settings),
		DataDir:     i.common.DataDir,
		StopTimeout: stopSeconds(evacuation(i.cell)),
	}
	if i.cell.Join != "" {
		i.plan.Join = &install.Join{Brain: i.cell.Join, Token: string(i.cell.Token)}
	}

	joins, err := brain.CheckJoin(i.brain)
	if err != nil {
		return err
	}
	if joins {
		i.plan.Join = &install.Join{Brain: i.brain.Join, Token: string(i.brain.Token)}
	}
	return i.planFirewall()
}

// configure reads the settings of the role.
func (i *installCmd) configure(flags *pflag.FlagSet, file string) (err error) {
	switch i.role {
	case install.RoleBrain:
		i.brain, err = config.Brain(flags, file)
		i.common = i.brain.Common
	case install.RoleCell:
		i.cell, err = config.Cell(flags, file)
		i.common = i.cell.Common
	default:
		var up config.UpConfig
		up, err = config.Up(flags, file)
		i.brain = up.Brain
		i.cell = up.Cell
		i.common = up.Brain.Common
	}

	return err
}

// dropJoinFlags lets a running cell be reinstalled with the original command, even though the join token may be used up
// or gone by now. The result reports whether the flags were dropped.
func (i *installCmd) dropJoinFlags(cmd *cobra.Command) bool {
	if i.flags.dryRun || !install.Active(cmd.Context()) {
		return false
	}

	m := nodeFlags{}
	if f := cmd.Flags().Lookup("data-dir"); f.Changed {
		m.dataDir = f.Value.String()
	}

	cfg, err := m.read() // i.cell is incomplete if the token can't be read
	if err != nil {
		return false
	}
	if joined, _ := cell.Joined(cmd.Context(), cfg.Cell.Common, i.cell.Token); !joined { // the cell reports damaged credentials
		return false
	}

	for _, name := range []string{"join", "token", "token-file"} {
		os.Unsetenv("LATTICE_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")))
		_ = cmd.Flags().Set(name, "") // any text is valid
	}
	return true
}

// evacuation returns how long a cell may take to move its instances away when it stops.
func evacuation(cfg config.CellConfig) time.Duration {
	if cfg.EvacuateOnStop {
		return cfg.EvacuateTimeout
	}
	return 0
}

// stopSeconds returns how long systemd waits for a service to stop.
func stopSeconds(evacuation time.Duration) int { return int((90*time.Second + evacuation).Seconds()) }

// chosenSettings returns the settings that differ from the defaults. The settings needed to join are stored elsewhere.
func chosenSettings(all []config.Setting) []install.Setting {
	var pairs []install.Setting
	for _, s := range all {
		if s.Explicit() && !slices.Contains([]string{"join", "token", "token-file"}, s.Key) {
			pairs = append(pairs, install.Setting{Key: s.Key, Value: s.Value})
		}
	}
	return pairs
}

// planFirewall adds the firewall to the plan.
func (i *installCmd) planFirewall() error {
	if !i.flags.firewall {
		return nil
	}

	f := install.Firewall{
		Open:  i.flags.open,
		Ports: install.Ports{Gossip: portOf(i.common.Gossip), Tunnel: app.TunnelPort, Apps: cell.AppPorts()},
	}
	for _, s := range i.flags.nodes {
		p, err := netip.ParsePrefix(s)
		if err != nil {
			return app.Invalid("--nodes %q: must be an address range like 10.0.0.0/24", s)
		}
		f.Nodes = append(f.Nodes, p)
	}

	if i.role != install.RoleBrain && i.cell.Layers != config.Off {
		f.Ports.Layers = portOf(i.cell.Layers)
	}
	if i.role != install.RoleCell {
		f.Ports.API = portOf(i.brain.API)
		f.Ports.Peer = portOf(i.brain.Peer)
		f.Ports.Router = routerPorts(i.brain.Router)
		f.Ports.SSH = chosenPort(i.brain.SSH, 2222)
	}
	if i.role == install.RoleCell && i.cell.Router != nil {
		f.Ports.Router = routerPorts(*i.cell.Router)
	}
	i.plan.Firewall = &f
	return nil
}

func routerPorts(r config.RouterConfig) []int {
	return append(chosenPort(r.HTTP, 80, 8080), chosenPort(r.HTTPS, 443, 8443)...)
}

// chosenPort returns the port of addr, or usual if none was chosen.
func chosenPort(addr string, usual ...int) []int {
	switch addr {
	case "":
		return usual
	case config.Off:
		return nil
	}
	return []int{portOf(addr)}
}

func portOf(addr string) int {
	_, port, _ := net.SplitHostPort(addr) // validated by config
	n, _ := strconv.Atoi(port)
	return n
}

// run installs Lattice and prints a summary.
func (i *installCmd) run(ctx context.Context) error {
	if err := run.CheckDataDir(i.common.DataDir); err != nil {
		return err
	}

	if err := i.plan.Check(); err != nil {
		return err
	}
	if pid := run.LockOwner(i.common.DataDir); pid != 0 && !install.Active(ctx) {
		return app.Invalid(
			"Lattice was started by hand and is running (process %d): stop it with `lattice down` first; its apps return with the service", pid)
	}
	if i.role != install.RoleBrain {
		if err := checkMachine(i.st); err != nil {
			return err
		}
	}

	if !i.flags.noPackages {
		if err := i.plan.InstallPackages(ctx, i.st.Info); err != nil {
			i.st.Warn("%v", err)
		}
	}

	changed, err := i.plan.Apply(ctx, i.st.Info)
	if err != nil {
		return err
	}
	if err := i.plan.RemoveJoin(); err != nil {
		return err
	}
	if !changed {
		i.st.Info("Nothing to change.")
	}
	return i.printSummary(ctx)
}

// printSummary logs in to the brain, and prints addresses and paths.
func (i *installCmd) printSummary(ctx context.Context) error {
	what := map[string]string{install.RoleBrain: "brain", install.RoleCell: "cell " + i.cell.ID, install.RoleUp: "brain and cell"}[i.role]
	removed := i.role != install.RoleCell && brain.IsRemoved(i.common)
	if removed && i.role == install.RoleBrain {
		return app.Invalid("this brain was removed from its cluster: add --join and a token from `ltc brain token` to join again")
	}
	if removed {
		what = "cell " + i.cell.ID + ", no longer a brain"
	}

	i.st.Success(i.role, "Lattice is installed and running (%s)", what)
	var t cmdutil.Table
	if i.role != install.RoleCell && !removed {
		r, err := brain.Access(i.brain)
		if err != nil {
			return err
		}

		to := localTarget(r)
		to.StartCommand = "sudo systemctl start lattice"
		b, err := cmdutil.Dial(to)
		if err != nil {
			return err
		}

		info, err := b.Info(ctx)
		if err != nil {
			return fmt.Errorf("connect to the brain: %w", err)
		}
		if err := errors.Join(logIn(ctx, i.st, "ltc", to), install.SaveClientAccess(r.Token, r.CA)); err != nil {
			return err
		}

		t.Row("  API", r.API)
		t.Row("  apps", appsURL(cmp.Or(info.AppsURL, info.RouterURL)))
		t.Row("  dashboard", r.API+"  (open it with 'ltc dashboard')")
		t.Row("  remote client", fmt.Sprintf("ltc login %s --token-file token  (copy it from %s)", r.API, install.ConfigDir))
		t.Row("  more cells", fmt.Sprintf("ltc cell token | ssh HOST sudo ./lattice install cell --join %s --token-file /dev/stdin", r.Address))
	}

	t.Row("  data", i.common.DataDir)
	t.Row("  settings", install.ConfigFile)
	t.Row("  log", "journalctl -u lattice")
	if !i.st.Quiet {
		t.Write(i.st.Out)
	}
	printFirewall(i.st, firewall.ReadStatus(i.common.StateDir))
	return nil
}
