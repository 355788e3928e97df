package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/app/human"
)

// checkSwap returns a warning for each cell on which frozen apps keep their memory for lack of swap. The warnings raise
// no alert.
func (in ClusterInput) checkSwap() (fs []app.Finding) {
	// The keys are the names of cells.
	bytes := map[string]int64{}
	names := map[string][]string{}
	targets := map[string]string{}
	for _, st := range in.Apps {
		for _, x := range st.Instances {
			if x.Asleep() && !x.Sleep.Stop && !x.Sleep.Swapped {
				bytes[x.Cell] += max(x.Sleep.AwakeBytes, x.MemoryBytes)
				names[x.Cell] = slices.Compact(append(names[x.Cell], st.App.Name))
				targets[x.Cell] = cmp.Or(targets[x.Cell], sleepModeTarget(st.App))
			}
		}
	}

	for _, c := range in.Cells {
		if c.State != app.CellAlive || c.HostStatus == nil || c.HostStatus.SwapMB > 0 || bytes[c.ID] == 0 {
			continue
		}

		gib := (2*bytes[c.ID]-1)>>30 + 1 // with room for as many again
		// The commands come last, so that no words are copied with them.
		fix := fmt.Sprintf("'%s update %s --sleep-mode stop' frees memory without swap, but waking takes longer. "+
			"With swap, secrets in the memory of any program can reach the disk. To add some, run as root on its machine: "+
			"fallocate -l %dG /swapfile && chmod 600 /swapfile && mkswap /swapfile && swapon /swapfile "+
			"&& echo '/swapfile none swap nofail 0 0' >> /etc/fstab", in.Program, targets[c.ID], gib)
		fs = append(fs, warning("swap of "+c.ID, fix, "there is none, so sleeping apps keep their memory: swap would free up to %s (%s)",
			human.Size(bytes[c.ID]), JoinSome(names[c.ID])))
	}

	return fs
}

// sleepModeTarget returns the arguments of 'update' that choose where to change the sleep mode of a. The project is
// preferred, because a frozen app wakes with broken connections to an app that was stopped.
func sleepModeTarget(a app.App) string {
	if project := app.ProjectOf(a.Name); project != app.DefaultProject && a.SleepMode == "" {
		return "--project " + project
	}
	return a.Name
}
