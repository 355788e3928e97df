package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
)

// A laptop's target is often the team's server. So every command that deletes something in a remote cluster names that cluster, in its
// question and after its result.

var (
	deletingVerbs = strings.Fields("remove rm down prune purge forget unset refresh remove-domain remove-droplet")

	// deletingFlags make any command one that deletes.
	deletingFlags = strings.Fields("prune remove-orphans delete-current discard")

	// localCommands only act on this machine, whatever the target is.
	localCommands = []string{"down", "uninstall", "target remove"}
)

// nameCluster makes cmd and all commands below it name a remote cluster in which they delete something.
func nameCluster(st *cmdutil.Streams, cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		nameCluster(st, c)
	}

	run := cmd.RunE
	if run == nil || isLocal(cmd) {
		return
	}

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		st.Cluster = cmdutil.RemoteCluster()
		err := run(cmd, args)
		if err == nil && st.Cluster != "" && deletes(cmd) {
			st.Info("This was%s.", st.InCluster())
		}
		return err
	}
}

func isLocal(cmd *cobra.Command) bool {
	return slices.Contains(localCommands, strings.TrimPrefix(cmd.CommandPath(), cmd.Root().CommandPath()+" "))
}

// deletes reports whether a command deletes something with the flags that it has got.
func deletes(cmd *cobra.Command) bool {
	isSet := func(name string) bool {
		f := cmd.Flags().Lookup(name)
		return f != nil && f.Changed && f.Value.String() != "false"
	}
	return !isSet("dry-run") && (slices.Contains(deletingVerbs, cmd.Name()) || slices.ContainsFunc(deletingFlags, isSet))
}
