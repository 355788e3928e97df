package doctor

import (
	"fmt"
	"slices"

	"lattice/app"
)

// checkSwap returns a warning for each cell on which frozen apps keep their memory because it has no swap. It raises no alert.
func (in ClusterInput) checkSwap() (fs []app.Finding) {
	bytes, names := map[string]int64{}, map[string][]string{} // by cell
	for _, st := range in.Apps {
		for _, x := range st.Instances {
			if x.Asleep() && !x.Sleep.Stop && !x.Sleep.Swapped {
				bytes[x.Cell] += max(x.Sleep.AwakeBytes, x.MemoryBytes)
				names[x.Cell] = slices.Compact(append(names[x.Cell], st.App.Name))
			}
		}
	}
	for _, c := range in.Cells {
		if c.State != app.CellAlive || c.HostStatus == nil || c.HostStatus.SwapMB > 0 || bytes[c.ID] == 0 {
			continue
		}
		gib := (2*bytes[c.ID]-1)>>30 + 1 // with room for as many again
		fix := fmt.Sprintf("as root on its machine: fallocate -l %dG /swapfile && chmod 600 /swapfile && mkswap /swapfile && swapon /swapfile "+
			"&& echo '/swapfile none swap nofail 0 0' >> /etc/fstab; secrets in the memory of any program can then reach the disk. "+
			"Or do without swap: '%s update %s --sleep-mode stop' stops that app instead, and it takes longer to wake",
			gib, in.Program, names[c.ID][0])
		fs = append(fs, warning("swap of "+c.ID, fix, "there is none, so sleeping apps keep their memory: swap would free up to %s (%s)",
			app.SizeText(bytes[c.ID]), JoinSome(names[c.ID])))
	}
	return fs
}
