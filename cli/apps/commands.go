package apps

import (
	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
)

// Commands returns the commands for apps and their instances.
func Commands(st *cmdutil.Streams) []*cobra.Command {
	return []*cobra.Command{
		newCreate(st), newUpdate(st), newScale(st), newConnect(st), newDisconnect(st),
		newRollback(st), newRestart(st), newStop(st), newStart(st), newRemove(st),
		newApply(st), newRepository(st), newDiff(st), newCompose(st), newExport(st), newSubmitLRP(st),
		newAdopt(st), newLaunchDroplet(st), newEnv(st), newSecret(st), newService(st),
		newList(st), newProjects(st), newConnections(st), newStatus(st),
		newRevisions(st), newReleases(st), newRoutes(st), newLogs(st), newDebugLogs(st), newLogDrain(st),
		newSSH(st), newExec(st), newCp(st), newSSHKey(st), NewConfigFiles(st),
	}
}
