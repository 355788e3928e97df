package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/scheduler/simulate"
)

// maxShownRefusals is how many refusals are printed per stage.
const maxShownRefusals = 10

func plainCells(cells []api.CellStatus) []app.Cell {
	all := make([]app.Cell, len(cells))
	for i, c := range cells {
		all[i] = c.Cell
	}
	return all
}

// writeStages prints how full the cells are after each event.
func writeStages(st *cmdutil.Streams, stages []simulate.Stage) {
	for i, s := range stages {
		if st.Quiet {
			writeRefusals(st, s)
			continue
		}
		if i > 0 {
			fmt.Fprintln(st.Out)
		}

		fmt.Fprintln(st.Out, st.Out.Paint(cmdutil.Bold, strings.ToUpper(s.Event[:1])+s.Event[1:])+": "+s.Summary())
		spreadTable(s).Write(st.Out)
		writeFills(st, s)
		writeRefusals(st, s)
	}
}

func spreadTable(s simulate.Stage) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Zone", "Cells", "Instances", "Memory", "Dev/mean", "Disk", "CPU", "Containers")
	row := func(zone string, z simulate.UsageSummary) {
		t.Row(cmdutil.Styled(zone, cmdutil.Bold), z.Cells, z.Instances, rangeText(z.Memory),
			fmt.Sprintf("%.3f", z.Memory.CV()), rangeText(z.Disk), rangeText(z.CPU), rangeText(z.Containers))
	}

	for _, zone := range slices.Sorted(maps.Keys(s.Zones)) {
		row(zone, s.Zones[zone])
	}
	if len(s.Zones) != 1 {
		row("all", s.All)
	}
	return &t
}

// rangeText formats the minimum, mean and maximum share.
func rangeText(s simulate.ShareStats) string {
	return fmt.Sprintf("%.0f…%.0f…%.0f %%", 100*s.Min, 100*s.Mean, 100*s.Max)
}

// writeFills draws the memory usage of each cell, one line per zone.
func writeFills(st *cmdutil.Streams, s simulate.Stage) {
	if !st.Out.TTY {
		return
	}

	const indent = 8
	width, _ := st.Out.Size()
	for _, zone := range slices.Sorted(maps.Keys(s.Zones)) {
		cells := slices.DeleteFunc(slices.Clone(s.Cells), func(f simulate.CellUsage) bool { return f.Zone != zone })
		more := ""
		if most := max(1, width-indent-2); len(cells) > most {
			cells = cells[:most]
			more = "…"
		}

		var line strings.Builder
		for _, f := range cells {
			line.WriteString(barLevel(f.Used.MemoryMB, f.Capacity.MemoryMB))
		}
		fmt.Fprintf(st.Out, "%-*.*s%s%s\n", indent, indent-1, zone, st.Out.Paint(cmdutil.Cyan, line.String()), more)
	}
}

// barLevel returns a block character whose height is part/whole.
func barLevel(part, whole int) string {
	blocks := []rune("▁▂▃▄▅▆▇█")
	if part <= 0 || whole <= 0 {
		return "·"
	}
	return string(blocks[min(len(blocks)-1, part*len(blocks)/whole)])
}

func writeRefusals(st *cmdutil.Streams, s simulate.Stage) {
	for i, r := range s.Unplaceable {
		if i == maxShownRefusals {
			fmt.Fprintf(st.Out, "and %d more without room\n", len(s.Unplaceable)-i)
			break
		}
		who := "task " + r.Task
		if r.Task == "" {
			who = fmt.Sprintf("%d of %s", r.Count, r.App)
		}
		fmt.Fprintf(st.Out, "%s: %s\n", st.Out.Paint(cmdutil.Red, who+" would have no room"), r.Reason)
	}

	if len(s.NotDrained) > 0 {
		fmt.Fprintf(st.Out, "%s: %s\n", st.Out.Paint(cmdutil.Red, "can't be drained"),
			strings.Join(s.NotDrained[:min(len(s.NotDrained), maxShownRefusals)], " "))
	}
}
