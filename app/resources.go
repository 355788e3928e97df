package app

import (
	"cmp"
	"math/bits"
)

// Resources returns what one instance of a takes on its cell.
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

// CountedMemoryMB returns the memory in MiB that an instance without a limit counts with: what it uses, rounded up by
// at most 1/16, so that small changes don't matter. While it sleeps, that's at least what it used before. It's 0 if the
// instance has a limit or hasn't been measured.
func (in *Instance) CountedMemoryMB() int {
	switch {
	case in.MemoryMB > 0:
		return 0
	case in.Asleep():
		return roundedMB(max(in.MemoryBytes, in.Sleep.AwakeBytes))
	}
	return roundedMB(in.MemoryBytes)
}

// AsleepMemoryMB returns the memory in MiB that a sleeping instance uses now: at least 1, and rounded as by CountedMemoryMB, but
// not beyond its limit. It's 0 if the instance is awake.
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

// SwapUsage sets the usage of an instance, and returns what it was.
func (in *Instance) SwapUsage(u InstanceUsage) InstanceUsage {
	old := InstanceUsage{in.MemoryBytes, in.CPUPercent, in.DiskBytes}
	in.MemoryBytes, in.CPUPercent, in.DiskBytes = u.MemoryBytes, u.CPUPercent, u.DiskBytes
	return old
}
