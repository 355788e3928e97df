package metrics

import (
	"io"
	"time"

	"lattice/app"
)

func writeBrains(w io.Writer, all []app.Brain) {
	if len(all) == 0 {
		return
	}
	total := gauges(w, [][]app.Brain{all}, func([]app.Brain) []string { return nil })
	total("lattice_brains_have_leader", "1 while this brain knows a leader, so that changes can be made.",
		func(all []app.Brain, add sample) { add(app.LeaderOf(all).Name != "") })
	total("lattice_brains_spare", "Brains that can fail before changes stop; 0: one more failure stops them.",
		func(all []app.Brain, add sample) { add(app.SpareBrains(all)) })

	gauge := gauges(w, all, func(b app.Brain) []string { return []string{"brain", b.Name} })
	gauge("lattice_brain_leader", "1 for the leader.", func(b app.Brain, add sample) { add(b.Role == app.BrainLeader) })
	gauge("lattice_brain_voter", "1 if the brain has a vote.", func(b app.Brain, add sample) { add(b.Role != app.BrainLearner) })
	gauge("lattice_brain_healthy", "1 if the brain responds and can store changes.", func(b app.Brain, add sample) { add(b.Healthy) })
	gauge("lattice_brain_lag", "Changes that the brain hasn't stored yet.", func(b app.Brain, add sample) { add(b.Lag) })
}

func writeCells(w io.Writer, all []app.Cell) {
	if len(all) == 0 {
		return
	}
	labels := func(c app.Cell) []string { return []string{"cell", c.ID} }
	gauge := gauges(w, all, labels)
	gauge("lattice_cell_up", "1 if the cell responds.", func(c app.Cell, add sample) {
		add(c.IsConnected())
	})
	gauge("lattice_cell_draining", "1 if the cell is drained.", func(c app.Cell, add sample) { add(c.Draining) })
	gauge("lattice_cell_containers", "Containers that are placed on the cell.", func(c app.Cell, add sample) { add(c.Used.Containers) })
	gauge("lattice_cell_memory_capacity_bytes", "Memory that the cell offers to apps.",
		func(c app.Cell, add sample) { add(mebibytes(c.Capacity.MemoryMB)) })
	gauge("lattice_cell_memory_reserved_bytes", "Memory that is taken by limits, or used by apps without one.",
		func(c app.Cell, add sample) { add(mebibytes(c.Used.MemoryMB)) })

	// The last report of a dead cell is out of date.
	all = only(all, func(c app.Cell) bool { return c.State != app.CellDead && c.HostStatus != nil })
	gauge = gauges(w, all, labels)
	gauge("lattice_cell_clock_skew_seconds", "How far the cell's clock is ahead of the leader's.",
		func(c app.Cell, add sample) { add(time.Duration(c.HostStatus.ClockSkew).Seconds()) })

	gauge = gauges(w, only(all, func(c app.Cell) bool { return c.HostStatus.DiskTotalMB > 0 }), labels)
	gauge("lattice_cell_disk_size_bytes", "Size of the disk with the cell's data directory.",
		func(c app.Cell, add sample) { add(mebibytes(c.HostStatus.DiskTotalMB)) })
	gauge("lattice_cell_disk_free_bytes", "Free space on that disk.", func(c app.Cell, add sample) { add(mebibytes(c.HostStatus.DiskFreeMB)) })

	gauge = gauges(w, only(all, func(c app.Cell) bool { return c.HostStatus.Usage.Cores > 0 }), labels)
	gauge("lattice_cell_cpu_cores", "Cores of the machine.", func(c app.Cell, add sample) { add(c.HostStatus.Usage.Cores) })
	gauge("lattice_cell_cpu_used_cores", "Cores that all processes of the machine use.",
		func(c app.Cell, add sample) { add(c.HostStatus.Usage.CPUPercent / 100) })
	gauge("lattice_cell_memory_size_bytes", "Memory of the machine.",
		func(c app.Cell, add sample) { add(c.HostStatus.Usage.MemoryTotalBytes) })
	gauge("lattice_cell_memory_used_bytes", "Memory that all processes of the machine use.",
		func(c app.Cell, add sample) { add(c.HostStatus.Usage.MemoryBytes) })
}
