package apps

import (
	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
)

// Commands returns the commands for apps and their instances.
func Commands(st *cmdutil.Streams) []*cobra.Command {
	list := newList(st)
	list.Aliases = []string{"ls"}
	return []*cobra.Command{
		newDeploy(st), newCreate(st), newUpdate(st), newScale(st), newRollback(st), newRestart(st), newStop(st), newStart(st), newRemove(st),
		list, newStatus(st), newOpen(st), newLogs(st), newDebugLogs(st), newSSH(st), newExec(st), newCp(st),
		newDev(st), newApply(st), newCompose(st), newSubmitLRP(st), newLaunchDroplet(st),
		newApp(st), newProject(st), newFork(st), newRelease(st), newOperation(st), newRepository(st), newCatalog(st), newDomain(st),
		newEnv(st), newSecret(st), newDatabase(st), newService(st), newLogDrain(st), newSSHKey(st),
	}
}

func newApp(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "app",
		Short: "More commands for apps",
		Long: `More commands for apps. The everyday ones, such as create, status, update and remove, work with or
without 'app' in front.`,
		Example: st.Program + " apps\n" + st.Program + " app revisions web\n" + st.Program + " app top",
	}
	cmd.AddCommand(newList(st), newRevisions(st), newRoutes(st), newConfigFiles(st), newExport(st))
	cmd.AddCommand(newConnect(st), newDisconnect(st), newConnections(st))
	return cmd
}
