package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/cells"
)

// maxUsageAge limits how long the memory of a container that doesn't run is taken to be the same. Only the kernel can change it
// meanwhile, by taking pages away.
const maxUsageAge = time.Minute

// Usage returns the current resource usage of the container.
func (r *Runtime) Usage(_ context.Context, guid string) (cells.Usage, error) {
	usage, err := r.usage(guid)
	if errors.Is(err, fs.ErrNotExist) {
		return cells.Usage{}, fmt.Errorf("container %s is not running: %w", guid, app.ErrNotFound)
	}
	if err != nil {
		return cells.Usage{}, fmt.Errorf("read usage of container %s: %w", guid, err)
	}
	return usage, nil
}

func (r *Runtime) usage(guid string) (cells.Usage, error) {
	cpu, err := r.cpuTime(guid)
	if err != nil {
		return cells.Usage{}, err
	}

	return r.usages.get(guid, cpu, maxUsageAge, func() (cells.Usage, error) {
		mem, err := r.memoryUsage(guid)
		oom, _ := r.oom(guid) // the container has just ended, or the kernel doesn't count kills
		return cells.Usage{MemoryBytes: mem, CPU: cpu, OOM: oom}, err
	})
}

// memoryUsage excludes the page cache, except for files that processes have mapped. Without a memory limit, the cache
// grows until the machine is full, and the kernel gives it up for others.
func (r *Runtime) memoryUsage(guid string) (int64, error) {
	used, err := cgroupNumber(r.memoryFile(guid, "memory.usage_in_bytes", "memory.current"))
	if err != nil {
		return 0, err
	}

	stat, err := readCgroupFile(r.cgroupFile(guid, "memory", "memory.stat"))
	return max(0, used-spareCache(stat)), err
}

// spareCache returns the bytes of page cache that a cgroup can do without, given its memory.stat of cgroup v1 or v2.
func spareCache(stat string) int64 {
	var inactive, active, mapped int64
	for line := range strings.Lines(stat) { // in v1, the totals come last
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, _ := strconv.ParseInt(value, 10, 64)
		switch strings.TrimPrefix(key, "total_") {
		case "inactive_file":
			inactive = n
		case "active_file":
			active = n
		case "mapped_file", "file_mapped":
			mapped = n
		}
	}

	return inactive + max(0, active-mapped)
}

func (r *Runtime) cpuTime(guid string) (time.Duration, error) {
	if cgroupV2() {
		us, err := cgroupField(r.cgroupFile(guid, "", "cpu.stat"), "usage_usec")
		return time.Duration(us) * time.Microsecond, err
	}
	ns, err := cgroupNumber(r.cgroupFile(guid, "cpuacct", "cpuacct.usage"))
	return time.Duration(ns), err
}
