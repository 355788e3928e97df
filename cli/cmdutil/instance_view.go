package cmdutil

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/human"
)

func InstanceTable(instances []app.Instance, now time.Time) *Table {
	var t Table
	names := []string{"Instance", "State", "Cell", "Address", "Crashes", "CPU", "Memory", "Disk", "Uptime", "Reason"}
	mixed := mixedRevisions(instances)
	if mixed {
		names = slices.Insert(names, 1, "Revision")
	}

	t.Header(names...)
	for _, in := range instances {
		row := []any{in.Index, StateField(in), OrDash(in.Cell), OrDash(instanceAddress(in)), in.Crashes,
			CPUText(in), MemoryText(in), DiskText(in), Uptime(in, now), cmp.Or(in.ReasonText(now), in.SleepText(now))}
		if mixed {
			row = slices.Insert(row, 1, any(in.Revision))
		}
		t.Row(row...)
	}
	return &t
}

// mixedRevisions reports whether the instances run more than one revision.
func mixedRevisions(instances []app.Instance) bool {
	return slices.ContainsFunc(instances, func(in app.Instance) bool {
		return in.State != app.Unclaimed && in.Revision != instances[0].Revision
	})
}

// WriteInstance prints all details of in.
func WriteInstance(w *Screen, in app.Instance, now time.Time) {
	state := StateField(in)
	fmt.Fprintf(w, "%s  [%s]\n", w.Paint(Bold, fmt.Sprintf("Instance %d", in.Index)), w.Paint(state.Style, state.Text))
	var t Table
	line := func(name, value string) {
		if value != "" {
			t.Row("", name, value)
		}
	}

	line("GUID", in.GUID)
	line("Cell", in.Cell)
	line("IP", in.IP)
	line("Address", in.Host)
	line("Port mapping", portMapping(in))
	line("Listens on", listenersText(in))
	line("Uptime", Uptime(in, now))
	line("Sleep", in.SleepText(now))
	line("Crashes", strconv.Itoa(in.Crashes))
	line("Reason", in.ReasonText(now))
	line("CPU", CPUText(in))
	line("Memory", MemoryText(in))
	line("Disk", DiskText(in))
	line("Revision", strconv.FormatUint(in.Revision, 10))
	t.Write(w)
}

// StateField returns the state of an instance, colored by severity.
func StateField(in app.Instance) Field {
	style := Red
	switch {
	case in.Stray:
	case in.Halted():
		style = Gray
	case in.Frozen(), in.Leaving(), in.AwaitsReadiness(), in.State == app.Claimed:
		style = Yellow
	case in.Asleep():
		style = Cyan
	case in.Started(), in.Succeeded():
		style = Green
	case in.State == app.Unclaimed && in.Reason == "":
		style = Cyan
	}

	return Field{in.StateText(), style}
}

// instanceAddress returns the address of the primary port in the private network.
func instanceAddress(in app.Instance) string {
	if in.IP == "" || len(in.Ports) == 0 {
		return ""
	}
	return fmt.Sprintf("%s:%d", in.IP, in.Ports[0].Container)
}

// portMapping lists the ports, as HOST:CONTAINER if they are also open on the cell.
func portMapping(in app.Instance) string {
	var pairs []string
	for _, p := range in.Ports {
		if p.Host == 0 {
			pairs = append(pairs, strconv.Itoa(p.Container))
			continue
		}
		pairs = append(pairs, fmt.Sprintf("%d:%d", p.Host, p.Container))
	}
	return strings.Join(pairs, ", ")
}

// listenersText says where the instance accepts connections. It is empty if that isn't known.
func listenersText(in app.Instance) string {
	if in.Listeners == nil {
		return ""
	}
	places := make([]string, len(in.Listeners))
	for i, l := range in.Listeners {
		places[i] = fmt.Sprintf("%s (%s)", l, cmp.Or(l.Process, "unknown"))
	}
	return cmp.Or(strings.Join(places, ", "), "no port")
}

func CPUText(in app.Instance) string {
	if !in.Started() {
		return "-"
	}
	return fmt.Sprintf("%.1f%%", in.CPUPercent)
}

func MemoryText(in app.Instance) string {
	if !in.Started() || in.MemoryBytes == 0 { // not measured yet
		return "-"
	}
	return human.Size(in.MemoryBytes)
}

func DiskText(in app.Instance) string {
	if !in.Started() || in.DiskBytes == 0 { // not measured yet
		return "-"
	}
	return human.Size(in.DiskBytes)
}

func Uptime(in app.Instance, now time.Time) string {
	if !in.Started() || in.Since.IsZero() {
		return "-"
	}
	return human.Age(now.Sub(in.Since))
}

func OrDash(s string) string { return cmp.Or(s, "-") }
