package app

import (
	"cmp"
	"math/bits"
)

// Resources returns the resources that each instance of a takes on a cell.
func (a *App) Resources() Resources {
	return Resources{MemoryMB: a.MemoryMB, DiskMB: a.DiskMB, CPUMilli: a.CPUMilli, Containers: 1}
}

// Add adds n times o to r. A negative n subtracts.
func (r *Resources) Add(o Resources, n int) {
	r.MemoryMB += n * o.MemoryMB
	r.DiskMB += n * o.DiskMB
	r.CPUMilli += n * o.CPUMilli
	r.Containers += n * o.Containers
}

// CountedMemoryMB returns the memory, in MiB, charged to an instance without a limit: the actual usage, rounded up by
// at most 1/16 so that small changes don't matter. A sleeping instance is charged at least as much as when awake. The
// result is 0 if the instance has a limit or hasn't been measured.
func (in *Instance) CountedMemoryMB() int {
	switch {
	case in.MemoryMB > 0:
		return 0
	case in.Asleep():
		return roundedMB(max(in.MemoryBytes, in.Sleep.AwakeBytes))
	}
	return roundedMB(in.MemoryBytes)
}

// AsleepMemoryMB returns the memory, in MiB, that a sleeping instance uses now: at least 1, rounded as in
// CountedMemoryMB, and capped at the memory limit. The result is 0 if the instance is awake.
func (in *Instance) AsleepMemoryMB() int {
	if !in.Asleep() {
		return 0
	}
	mb := max(1, roundedMB(in.MemoryBytes))
	return min(mb, cmp.Or(in.MemoryMB, mb))
}

func roundedMB(bytes int64) int {
	if bytes <= 0 {
		return 0
	}
	mb := int(min((bytes-1)>>20+1, 1<<30))
	step := 1 << max(0, bits.Len(uint(mb))-5)
	return (mb + step - 1) / step * step
}

// InstanceUsage has the fields of an Instance that differ in almost every report.
type InstanceUsage struct {
	MemoryBytes int64
	CPUPercent  float64
	DiskBytes   int64
}

// SwapUsage sets the usage of an instance, and returns the previous usage.
func (in *Instance) SwapUsage(u InstanceUsage) InstanceUsage {
	old := InstanceUsage{in.MemoryBytes, in.CPUPercent, in.DiskBytes}
	in.MemoryBytes = u.MemoryBytes
	in.CPUPercent = u.CPUPercent
	in.DiskBytes = u.DiskBytes
	return old
}
