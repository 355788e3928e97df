package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"lattice/test/lab"
)

// memory returns the MiB that each program's containers and each kind of Lattice's processes keep in RAM.
func (m *machine) memory(ctx context.Context, apps []target) (map[string]float64, error) {
	sums := map[string]float64{}
	for _, t := range apps {
		in, err := m.instance(ctx, t)
		if err != nil {
			return nil, err
		}
		bytes, err := lab.ContainerMemory(in.GUID)
		if err != nil {
			return nil, fmt.Errorf("memory of %s: %w", t.name, err)
		}
		sums[t.program] += float64(bytes) / (1 << 20)
	}

	for pid, name := range lab.Processes(m.pid) {
		kib, err := lab.ReadNumber(fmt.Sprintf("/proc/%d/smaps_rollup", pid), "Pss:")
		if err != nil && unix.Kill(pid, 0) == nil {
			return nil, err
		}
		sums[name] += float64(kib) / (1 << 10)
	}
	return sums, nil
}

// watchCPU returns a function that tells how many milliseconds each kind of Lattice's processes has used since.
func (m *machine) watchCPU() (func() (map[string]float64, error), error) {
	before := map[int]time.Duration{}
	for pid := range lab.Processes(m.pid) {
		if used, err := lab.ExactCPUTime(pid); err == nil {
			before[pid] = used
		} else if pid == m.pid {
			return nil, err
		}
	}

	return func() (map[string]float64, error) {
		sums := map[string]float64{}
		for pid, name := range lab.Processes(m.pid) {
			if used, err := lab.ExactCPUTime(pid); err == nil { // otherwise the process has ended, and counts for the parent
				sums[name] += milliseconds(used - before[pid])
			}
		}
		_, err := lab.ExactCPUTime(m.pid)
		return sums, err
	}, nil
}
