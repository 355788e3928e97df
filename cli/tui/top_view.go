package tui

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"

	"lattice/app"
)

// Top shows instances by resource usage, highest first, until the user quits or ctx ends, and returns an error if a
// lost connection can't be restored. shows chooses the apps.
func Top(ctx context.Context, src Source, by Order, shows func(app string) bool, in io.Reader, out io.Writer) error {
	return runView(ctx, src, &topView{baseView: baseView{styles: newStyles()}, order: by, shows: shows}, in, out)
}

// An Order is the column by which instances are sorted.
type Order string

// All orders except ByName are descending.
const (
	ByCPU     Order = "cpu"
	ByMemory  Order = "memory"
	ByDisk    Order = "disk"
	ByCrashes Order = "crashes"
	ByName    Order = "name"
)

// Orders returns all orders.
func Orders() []Order { return []Order{ByCPU, ByMemory, ByDisk, ByCrashes, ByName} }

// A topView shows one line per instance.
type topView struct {
	baseView
	order Order
	shows func(app string) bool
}

func (v *topView) Init() tea.Cmd { return nil }

func (v *topView) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch v.key(msg) {
	case "c":
		v.order = ByCPU
	case "m":
		v.order = ByMemory
	case "d":
		v.order = ByDisk
	case "x":
		v.order = ByCrashes
	case "n":
		v.order = ByName
	}

	return v, v.update(msg)
}

func (v *topView) View() tea.View { return fullScreen(v.text()) }

func (v *topView) text() string {
	if v.width == 0 || !v.ready() {
		return v.loading()
	}

	w := v.model()
	var all []app.Instance
	for _, s := range w.apps {
		if v.shows(s.App.Name) {
			all = append(all, s.Instances...)
		}
	}

	Sort(all, v.order)
	lines := make([]string, len(all))
	for i, in := range all {
		lines[i] = v.row(in)
	}

	head := append([]string{}, v.meters(w)...)
	head = append(head, "", v.bold.Render(v.columns("Instance", "Cell", "State", "CPU", "Memory", "Disk", "Crashes", "For")))
	title := strings.Join(append([]string{v.title("Lattice top", w), ""}, head...), "\n")
	return v.page(title, lines, nil, "sort by c cpu  m memory  d disk  x crashes  n name")
}

// Sort sorts instances, highest usage first.
func Sort(all []app.Instance, by Order) {
	slices.SortFunc(all, func(a, b app.Instance) int {
		c := 0
		switch by {
		case ByMemory:
			c = cmp.Compare(b.MemoryBytes, a.MemoryBytes)
		case ByDisk:
			c = cmp.Compare(b.DiskBytes, a.DiskBytes)
		case ByCrashes:
			c = cmp.Compare(b.Crashes, a.Crashes)
		case ByCPU:
			c = cmp.Compare(b.CPUPercent, a.CPUPercent)
		}

		return cmp.Or(c, strings.Compare(a.App, b.App), cmp.Compare(a.Index, b.Index), strings.Compare(a.ID, b.ID))
	})
}

// meters returns one line per cell, for at most eight cells.
func (v *topView) meters(w model) []string {
	var lines []string
	for i, c := range w.cells {
		if i == 8 {
			return append(lines, v.faint.Render(fmt.Sprintf("and %d more cells", len(w.cells)-i)))
		}
		width := min(max(5, (v.width-46)/2), 40)
		lines = append(lines, fmt.Sprintf("%s cpu %s %s  mem %s %s", pad(c.ID, 14),
			v.meter(cpuShare(c), width), padLeft(fmt.Sprintf("%.0f%%", c.cpu), 5),
			v.meter(ratio(c.memory, int64(c.Capacity.MemoryMB)<<20), width),
			padLeft(size(c.memory), 5)+"/"+size(int64(c.Capacity.MemoryMB)<<20)))
	}

	return lines
}

func (v *topView) row(in app.Instance) string {
	memory := size(in.MemoryBytes)
	if in.MemoryMB > 0 {
		memory += "/" + size(int64(in.MemoryMB)<<20)
	}

	state := in.State.Text()
	if in.Asleep() {
		state = in.StateText()
	}

	text := v.columns(in.Name(), cmp.Or(in.Cell, "–"), state,
		fmt.Sprintf("%.1f%%", in.CPUPercent), memory, size(in.DiskBytes), fmt.Sprint(in.Crashes), age(in.Since))
	return v.stateStyle(in).Render(text)
}

func (v *topView) stateStyle(in app.Instance) lipgloss.Style {
	switch in.State {
	case app.Running:
		return lipgloss.NewStyle()
	case app.Crashed:
		return v.bad
	}
	return v.warn
}

// columns aligns the fields of a row to the width of the terminal.
func (v *topView) columns(name, cell, state, cpu, memory, disk, crashes, since string) string {
	const fixed = 9 + 7 + 11 + 5 + 7 + 4 + 2*7
	free := min(max(20, v.width-fixed), 90)
	return truncate(pad(name, free*3/5)+"  "+pad(cell, free-free*3/5)+"  "+pad(state, 9)+"  "+padLeft(cpu, 7)+"  "+
		padLeft(memory, 11)+"  "+padLeft(disk, 5)+"  "+padLeft(crashes, 7)+"  "+padLeft(since, 4), v.width)
}

// age formats the time since t in one unit.
func age(t time.Time) string {
	d := time.Since(t)
	switch {
	case t.IsZero():
		return "–"
	case d >= 48*time.Hour:
		return fmt.Sprintf("%dd", d/(24*time.Hour))
	case d >= 2*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%dm", d/time.Minute)
	}

	return fmt.Sprintf("%ds", max(0, d)/time.Second)
}
