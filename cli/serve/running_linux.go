package serve

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/api"
	"lattice/apply/source"
	"lattice/cli/cluster"
	"lattice/cli/cmdutil"
	"lattice/node/brain"
	"lattice/node/config"
	"lattice/node/replica/state"
	"lattice/node/run"
)

// changeRunning gives the cluster of a brain that already runs on this machine the flags that can change without a restart. changed
// is false if no brain runs, or there are no such flags. It fails if other flags would be ignored.
func changeRunning(cmd *cobra.Command, st *cmdutil.Streams, cfg config.BrainConfig, detach bool) (changed bool, err error) {
	changes := api.Settings{}
	for key, value := range cfg.LiveOptions() {
		if cmd.Flags().Changed(key) {
			changes[key] = value
		}
	}
	if cmd.Flags().Changed("bind") {
		changes["bind"] = cmd.Flag("bind").Value.String()
	}
	if run.LockOwner(cfg.DataDir) == 0 || (len(changes) == 0 && !detach) { // without --detach, the start reports that Lattice runs
		return false, nil
	}
	if err := checkSameFlags(cmd, cfg.Common, changes); err != nil || len(changes) == 0 {
		return false, err
	}

	access, err := brain.Access(cfg)
	if err != nil {
		return false, err
	}
	if access.Token == "" {
		return false, fmt.Errorf("this machine only runs a cell: use '%s cluster set' to change the cluster's settings", cmdutil.ClientProgram())
	}

	c, err := cmdutil.Dial(cmdutil.Target{URL: access.LocalAPI, Token: access.Token, CA: access.CA})
	if err != nil {
		return false, err
	}
	defer c.Close()

	st.Info("Lattice is already running.")
	_, err = cluster.ChangeSettings(cmd.Context(), st, c, changes)
	return true, err
}

// checkSameFlags returns an error if Lattice is running, and cmd has flags that aren't in force, apart from those in live.
func checkSameFlags(cmd *cobra.Command, c config.Common, live api.Settings) error {
	pid := run.LockOwner(c.DataDir)
	args, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if pid == 0 || err != nil {
		return nil
	}

	running := pflag.NewFlagSet("", pflag.ContinueOnError)
	running.ParseErrorsAllowlist.UnknownFlags = true
	if cmd.Name() == "cell" {
		config.AddCellFlags(running)
	} else {
		config.AddUpFlags(running)
	}
	_ = running.Parse(strings.Split(string(args), "\x00")) // what can't be parsed counts as different

	// The cluster's options may also come from a file, another brain or a restore.
	for key, value := range state.SavedOptions(c.DataDir) {
		_ = running.Set(key, value) // a cell has no such flags
	}

	var ignored []string
	cmd.Flags().Visit(func(f *pflag.Flag) {
		_, isLive := live[f.Name]
		isSetting := running.Lookup(f.Name) != nil && !slices.Contains([]string{"data-dir", "state-dir", "join", "token", "token-file"}, f.Name)
		if isSetting && !isLive && running.Lookup(f.Name).Value.String() != f.Value.String() {
			ignored = append(ignored, "--"+f.Name)
		}
	})
	if len(ignored) == 0 {
		return nil
	}

	return &cmdutil.Failure{
		Code: cmdutil.ExitCommand,
		Err: fmt.Errorf("nothing was changed, because Lattice is already running, and %s only takes effect at a start",
			strings.Join(ignored, " ")),
		Hint: fmt.Sprintf("stop it with `kill %d`, which leaves apps running, and try again; for a service, use `lattice install` instead", pid),
	}
}

// checkNotForProject refuses 'ltc up' and 'ltc down' in the directory of an app, where they are probably meant as in Compose or Railway.
func checkNotForProject(cmd *cobra.Command, st *cmdutil.Streams) error {
	hasOwnFlags := false
	cmd.Flags().Visit(func(f *pflag.Flag) {
		hasOwnFlags = hasOwnFlags || !slices.Contains([]string{"detach", "quiet", "project", "delete-data"}, f.Name)
	})
	if cmd.Root().Name() != "ltc" || hasOwnFlags {
		return nil
	}

	forProject := "compose " + cmd.Name()
	if source.ComposeFilesIn(".") == nil {
		d := st.FindDirectory(st)
		forProject = map[string]string{"up": "deploy", "down": "project stop " + d.Project}[cmd.Name()]
		if !d.IsRecorded || forProject == "" {
			return nil
		}
	}

	return &cmdutil.Failure{
		Code: cmdutil.ExitSyntax,
		Err:  fmt.Errorf("%s is for Lattice itself, not for the project in this directory", cmd.Name()),
		Hint: fmt.Sprintf("use '%s %s' for the project, or 'lattice %s' for Lattice on this machine", st.Program, forProject, cmd.Name()),
	}
}
