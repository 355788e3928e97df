package buildcontext

import (
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"lattice/cells"
)

// ReadOOM returns what the kernel has done to this container for lack of memory, or the zero value if it doesn't tell.
func ReadOOM() cells.OOM { return readOOM(os.DirFS("/sys/fs/cgroup")) }

func readOOM(cgroup fs.FS) cells.OOM {
	// count returns the number after a prefix, or 0 if the file belongs to the other version of cgroups.
	count := func(file, prefix string) int64 {
		text, _ := fs.ReadFile(cgroup, file)
		for line := range strings.Lines(string(text)) {
			if number, ok := strings.CutPrefix(strings.TrimSpace(line), prefix); ok {
				n, _ := strconv.ParseInt(number, 10, 64) // the kernel only writes numbers
				return n
			}
		}
		return 0
	}

	kills := count("memory.events", "oom_kill ") + count("memory/memory.oom_control", "oom_kill ")
	readV1 := func(file string) int64 { return count("memory/"+file, "") }
	return cells.OOM{Kills: kills, LimitHits: count("memory.events", "oom ") + cells.LimitHitsV1(readV1, kills)}
}

// WhyKilled explains the kills between two results of ReadOOM, in words that follow "was killed because". It returns "" if there
// were none. flag is how the user raises the build's limit of memoryMB.
func WhyKilled(before, after cells.OOM, memoryMB int, flag string) string {
	switch {
	case after.Kills <= before.Kills:
		return ""
	case after.After(before).ByCell:
		return "its cell ran out of memory: stop some apps there or give the cell more memory, and try again"
	}
	return fmt.Sprintf("the build exceeded its memory limit of %d MiB: increase it with %s", memoryMB, flag)
}
