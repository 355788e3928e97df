package tui

import (
	"context"
	"fmt"
	"io"
	"strings"

	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"

	"lattice/app"
)

// Widths of a box in columns, including borders.
const (
	minBox     = 20
	defaultBox = 34
	boxStep    = 6
)

// Cluster shows the cells as boxes until the user quits or ctx ends, and returns an error if a lost connection can't be
// restored.
func Cluster(ctx context.Context, src Source, in io.Reader, out io.Writer) error {
	return runView(ctx, src, &clusterView{baseView: baseView{styles: newStyles()}, boxWidth: defaultBox}, in, out)
}

// A clusterView shows each cell as a box.
type clusterView struct {
	baseView
	boxWidth int // width of a box
}

func (v *clusterView) Init() tea.Cmd { return nil }

func (v *clusterView) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch v.key(msg) {
	case "+", "=":
		v.boxWidth = min(v.boxWidth+boxStep, max(minBox, v.width))
	case "-":
		v.boxWidth = max(v.boxWidth-boxStep, minBox)
	}
	return v, v.update(msg)
}

func (v *clusterView) View() tea.View { return fullScreen(v.text()) }

func (v *clusterView) text() string {
	if v.width == 0 || !v.ready() {
		return v.loading()
	}

	w := v.model()
	body := v.boxes(w.cells)
	if len(w.cells) == 0 {
		body = []string{"No cells. Add one from another Linux machine: lattice cell --join ADDR --token-file FILE"}
	}
	if len(w.waiting) > 0 {
		body = append(body, "", v.bad.Render(fmt.Sprintf("%d waiting for a cell", len(w.waiting))))
		for _, in := range w.waiting {
			body = append(body, v.appStyle(in.App).Render(in.Name())+" "+truncate(in.Reason, v.width-len(in.App)-8))
		}
	}
	return v.page(v.title("Lattice", w)+"\n", body, v.legend(w.apps), "+/- resize boxes")
}

// boxes returns the lines of all boxes, side by side as far as they fit.
func (v *clusterView) boxes(cells []cell) []string {
	across := max(1, v.width/min(v.boxWidth, v.width))
	var lines []string
	for len(cells) > 0 {
		n := min(across, len(cells))
		row := make([]string, n)
		tallest := 0
		for _, c := range cells[:n] {
			tallest = max(tallest, len(v.dots(c)))
		}

		for i, c := range cells[:n] {
			row[i] = v.drawBox(c, tallest)
		}

		lines = append(lines, strings.Split(lipgloss.JoinHorizontal(lipgloss.Top, row...), "\n")...)
		cells = cells[n:]
	}

	return lines
}

// drawBox draws a cell with dotLines lines of dots.
func (v *clusterView) drawBox(c cell, dotLines int) string {
	inner := v.innerWidth()
	edge, state := v.stateStyle(c)
	name := truncate(c.ID, inner-len(state)-1)
	lines := []string{
		v.bold.Render(name) + strings.Repeat(" ", inner-len([]rune(name))-len(state)) + edge.Render(state),
		v.memoryLine(c, inner), v.cpuLine(c, inner),
	}

	dots := v.dots(c)
	for len(dots) < dotLines {
		dots = append(dots, "")
	}

	return lipgloss.NewStyle().Border(lipgloss.RoundedBorder()).BorderForeground(edge.GetForeground()).
		Padding(0, 1).Width(inner + 4).Render(strings.Join(append(lines, dots...), "\n"))
}

// innerWidth is the width of a box without border and padding.
func (v *clusterView) innerWidth() int { return min(v.boxWidth, v.width) - 4 }

// memoryLine shows reserved memory as a bar and used memory as a number.
func (v *clusterView) memoryLine(c cell, width int) string {
	all := int64(c.Capacity.MemoryMB) << 20
	text := " " + size(c.memory) + "/" + size(all)
	return v.meterLine("mem", ratio(int64(c.Used.MemoryMB)<<20, all), text, width)
}

func (v *clusterView) cpuLine(c cell, width int) string {
	return v.meterLine("cpu", cpuShare(c), fmt.Sprintf(" %.0f%%", c.cpu), width)
}

func (v *clusterView) meterLine(name string, share float64, text string, width int) string {
	room := width - len(name) - 1 - len(text)
	if room < 3 {
		return pad(name+text, width)
	}
	return name + " " + v.meter(share, room) + text
}

// dots returns one dot per instance, in lines that fit the box.
func (v *clusterView) dots(c cell) []string {
	if len(c.instances) == 0 {
		return []string{v.faint.Render("empty")}
	}

	var lines []string
	var line strings.Builder
	for i, in := range c.instances {
		if i > 0 && i%v.innerWidth() == 0 {
			lines = append(lines, line.String())
			line.Reset()
		}
		line.WriteString(v.dot(in))
	}
	return append(lines, line.String())
}

// dot draws an instance: the color shows the app, and the shape shows the state.
func (v *clusterView) dot(in app.Instance) string {
	switch {
	case in.State == app.Crashed:
		return v.bad.Render("✖")
	case in.Leaving():
		return v.appStyle(in.App).Render("◌")
	case in.Asleep():
		return v.appStyle(in.App).Render("◐")
	case in.AwaitsReadiness():
		return v.appStyle(in.App).Render("◍")
	case in.Started():
		return v.appStyle(in.App).Render("●")
	}

	return v.appStyle(in.App).Render("○")
}

// stateStyle returns the color of a cell's border, and the name of any abnormal state.
func (v *clusterView) stateStyle(c cell) (lipgloss.Style, string) {
	switch {
	case c.missing:
		return v.bad, "MISSING"
	case c.State == app.CellDead:
		return v.bad, "DEAD"
	case c.Slow():
		return v.warn, "SLOW"
	case c.State == app.CellSuspect:
		return v.warn, "SUSPECT"
	case c.IsDisconnected():
		return v.bad, "DISCONNECTED"
	case c.DiskFault.Kind != "":
		return v.bad, "DISK FAULT"
	case c.Draining:
		return v.warn, "DRAINING"
	}

	return v.good, truncate(c.Zone, 10)
}

// legend maps colours to apps, in at most three lines, and explains the shapes.
func (v *clusterView) legend(apps []app.Status) []string {
	var lines []string
	line := ""
	width := 0
	for i, s := range apps {
		running := 0
		for _, in := range s.Instances {
			if in.Up() {
				running++
			}
		}

		text := fmt.Sprintf("%s %d/%d", truncate(s.App.Name, 30), running, s.App.DesiredInstances())
		if width+len(text)+4 > v.width && width > 0 {
			lines = append(lines, line)
			line = ""
			width = 0
		}
		if len(lines) == 2 && i < len(apps)-1 && width+2*len(text) > v.width-16 {
			return append(lines, line+v.faint.Render(fmt.Sprintf("and %d more", len(apps)-i)))
		}

		line += v.appStyle(s.App.Name).Render("●") + " " + text + "  "
		width += len(text) + 4
	}

	lines = append(lines, line,
		v.faint.Render("● running  ◐ sleeping  ○ starting  ◍ not ready  ◌ stopping  ")+v.bad.Render("✖")+v.faint.Render(" crashed"))
	return lines
}

func ratio(part, whole int64) float64 {
	if whole <= 0 {
		return 0
	}
	return float64(part) / float64(whole)
}
