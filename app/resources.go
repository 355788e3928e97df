package app

import "math/bits"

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
// at most 1/16, so that small changes don't matter. It's 0 if the instance has a limit or hasn't been measured.
func (in *Instance) CountedMemoryMB() int {
	if in.MemoryMB > 0 || in.MemoryBytes <= 0 {
		return 0
	}
	mb := int(min((in.MemoryBytes-1)>>20+1, 1<<30))
	step := 1 << max(0, bits.Len(uint(mb))-5)
	return (mb + step - 1) / step * step
}
