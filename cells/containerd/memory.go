package containerd

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/moby/sys/userns"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/oomscore"
)

const (
	// shimOOMScore is below the score of any container, because a shim that dies ends its containers.
	shimOOMScore = -950

	// fallbackOOMScore is the score of ordinary containers where no score can be negative.
	fallbackOOMScore = 500
)

// mayProtectFromOOM reports whether this process may give others a negative OOM score. In a container such as LXC, it may not.
var mayProtectFromOOM = sync.OnceValue(func() bool { return mayRaiseLimits() && !userns.RunningInUserNS() })

// oomScore returns the OOM score for a container that asks for wanted. Where no container can be protected with a negative score,
// all that have no positive score move up instead.
func oomScore(wanted int, mayProtect bool) int {
	switch {
	case mayProtect:
		return wanted
	case wanted > 0:
		return max(wanted, fallbackOOMScore/2) // above any database's
	}
	return fallbackOOMScore + wanted/2
}

// protectShim makes the kernel kill a shim last if the machine runs out of memory.
func protectShim(pid int) {
	_ = oomscore.Set(pid, shimOOMScore) // see mayProtectFromOOM
}

// SetOOMScore implements cells.Runtime.
func (r *Runtime) SetOOMScore(guid string, score int) error {
	const passes = 2 // the second one is for children that were started during the first

	score = oomScore(score, mayProtectFromOOM())
	for range passes {
		pids, err := r.processes(guid)
		if err != nil {
			return fmt.Errorf("list the processes of container %s: %w", guid, err)
		}
		if len(pids) == 0 {
			return fmt.Errorf("container %s is not running: %w", guid, app.ErrNotFound)
		}

		for _, pid := range pids {
			current, err := oomscore.Get(pid)
			if err == nil && current != score && current != oomscore.Max {
				err = oomscore.Set(pid, score)
			}
			if err != nil && !errors.Is(err, os.ErrProcessDone) {
				return fmt.Errorf("set the OOM score of container %s: %w", guid, err)
			}
		}
	}
	return nil
}

// memoryFile returns the path of a file of the memory controller, which has different names in cgroups v1 and v2.
func (r *Runtime) memoryFile(guid, v1, v2 string) string {
	if cgroupV2() {
		return r.cgroupFile(guid, "memory", v2)
	}
	return r.cgroupFile(guid, "memory", v1)
}

func (r *Runtime) memoryLimitFile(guid string) string {
	return r.memoryFile(guid, "memory.limit_in_bytes", "memory.max")
}

// memoryLimit returns the limit of a cgroup in bytes, which is huge if there is none.
func (r *Runtime) memoryLimit(guid string) (int64, error) {
	text, err := os.ReadFile(r.memoryLimitFile(guid))
	if err != nil {
		return 0, err
	}

	limit := strings.TrimSpace(string(text))
	if limit == "max" {
		return math.MaxInt64, nil
	}
	return strconv.ParseInt(limit, 10, 64)
}

// Memory returns the limit of all containers together, and how much of it is free. The result is zero without containers, and
// without a memory cgroup.
func (r *Runtime) Memory() cells.Memory {
	anonymous, shared := "total_rss", "total_shmem"
	if cgroupV2() {
		anonymous, shared = "anon", "shmem"
	}

	stat := r.cgroupFile("", "memory", "memory.stat")
	anonymousBytes, err1 := cgroupField(stat, anonymous)
	sharedBytes, err2 := cgroupField(stat, shared)
	limit, err3 := r.memoryLimit("")
	charged, err4 := cgroupNumber(r.memoryFile("", "memory.usage_in_bytes", "memory.current"))
	if errors.Join(err1, err2, err3, err4) != nil {
		return cells.Memory{}
	}

	// After a kill, memory.stat can count the dead process for another two seconds. The charge is up to date, but includes caches.
	used := min(anonymousBytes+sharedBytes, charged)
	return cells.Memory{Free: max(0, limit-used), Total: limit}
}

// chooseMemoryLimit sets r.memoryBudget, and applies it to the containers that are already running.
func (r *Runtime) chooseMemoryLimit() {
	if r.cfg.MemoryMB > 0 {
		r.memoryBudget = memoryBudget(int64(r.cfg.MemoryMB)<<20, r.Memory())
		r.limitMemory()
	}
}

// memoryBudget returns the limit for all containers together. It must not kill any that are already running, as after an upgrade, so
// it leaves them an eighth more than they use.
func memoryBudget(wanted int64, now cells.Memory) int64 {
	used := now.Total - now.Free
	return max(wanted, min(now.Total, (used+used/8)>>20<<20)) // the kernel would round it, too
}

// limitMemory applies r.memoryBudget to the parent cgroup of the containers, which runc creates together with the first one.
func (r *Runtime) limitMemory() {
	limit, err := r.memoryLimit("")
	if err == nil && r.memoryBudget > 0 && limit != r.memoryBudget {
		err = writeCgroup(r.memoryLimitFile(""), strconv.FormatInt(r.memoryBudget, 10))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.cfg.Log.Error("can't limit the memory of all containers together", "err", err)
	}
}

// MemoryProblem says so if the containers needed more than Config.MemoryMB when the Runtime was opened. Otherwise it returns "".
func (r *Runtime) MemoryProblem() string {
	if r.memoryBudget>>20 <= int64(r.cfg.MemoryMB) {
		return ""
	}
	return fmt.Sprintf("its containers needed more than its %d MiB of memory when Lattice started, so they may use %d MiB until "+
		"the next start: stop or move some apps before a reboot, or give the cell more memory", r.cfg.MemoryMB, r.memoryBudget>>20)
}

// tmpfsSize returns the mount options for a tmpfs without a size of its own. The kernel's default is half of the machine's memory, and
// this is half of the cell's. The kernel counts those files for no process, so it would kill other apps for them.
func (r *Runtime) tmpfsSize() []string {
	if r.memoryBudget == 0 {
		return nil
	}
	return []string{fmt.Sprint("size=", r.memoryBudget/2)}
}

// oom returns what the kernel has done to a container for lack of memory.
func (r *Runtime) oom(guid string) (oom cells.OOM, err error) {
	events := r.memoryFile(guid, "memory.oom_control", "memory.events")
	if oom.Kills, err = cgroupField(events, "oom_kill"); err != nil {
		return oom, err
	}
	if oom.Kills > 0 {
		oom.PeakBytes, _ = cgroupNumber(r.memoryFile(guid, "memory.max_usage_in_bytes", "memory.peak")) // v2 has it since Linux 5.19
	}

	if cgroupV2() {
		oom.LimitHits, err = cgroupField(events, "oom")
		return oom, err
	}

	read := func(file string) int64 {
		n, _ := cgroupNumber(r.cgroupFile(guid, "memory", file)) // some files need swapAccounting
		return n
	}
	oom.LimitHits = cells.LimitHitsV1(read, oom.Kills)
	return oom, nil
}
