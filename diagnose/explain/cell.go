package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/human"
)

// Cell explains a cell. apps must be all apps of the cluster.
func Cell(f Input, c app.Cell, apps []app.Status) Explanation {
	var here []app.Instance
	for _, st := range apps {
		for _, in := range st.Instances {
			if in.Cell == c.ID {
				here = append(here, in)
			}
		}
	}

	s := Explanation{Subject: "cell " + c.ID, History: truncate(f.cellHistory(c.ID), f.Program, "--cell "+c.ID), Status: f.cellStatus(c, here)}
	s.Healthy, s.Summary, s.Suggestions = f.diagnoseCell(c, here)
	return f.withProblems(f.withBrain(s, c.ID), func(p app.Problem) bool { return p.Cell == c.ID })
}

// cellHistory lists the cell's own events, without its instances' events.
func (f Input) cellHistory(id string) []Step {
	steps := []Step{}
	for _, e := range f.Events {
		if e.Cell == id && isAbout(e.Kind, "cell") {
			steps = append(steps, Step{Time: e.At, Outcome: outcomeOf(e.Kind), Text: verb(e.Kind) + ": " + e.Message + byActor(e.Actor)})
		}
	}
	return steps
}

func isAbout(kind, noun string) bool { return strings.HasPrefix(kind, noun+".") }

func (f Input) cellStatus(c app.Cell, here []app.Instance) []string {
	lines := []string{}
	if c.State != "" {
		lines = append(lines, fmt.Sprintf("%s at %s, zone %s, lattice %s",
			c.State, orUnknown(c.Address), orUnknown(c.Zone), strings.TrimSuffix(orUnknown(c.Version)+" on "+c.Platform, " on ")),
			fmt.Sprintf("%d of %d MiB of memory, %d of %d MiB of disk and %d of %d containers are reserved",
				c.Used.MemoryMB, c.Capacity.MemoryMB, c.Used.DiskMB, c.Capacity.DiskMB, c.Used.Containers, c.Capacity.Containers))
	}
	if c.IsDisconnected() {
		lines = append(lines, "disconnected: no report for "+human.Age(f.Now.Sub(c.DisconnectedSince)))
	}
	if c.UnlimitedMB > 0 {
		lines = append(lines, fmt.Sprintf("%d MiB of that memory is what instances without a limit use", c.UnlimitedMB))
	}
	if len(c.Unreachable) > 0 {
		lines = append(lines, fmt.Sprintf("no connection through the private network with %s: is UDP port %d open between them?",
			strings.Join(c.Unreachable, ", "), app.TunnelPort))
	}

	ill := 0
	for _, in := range here {
		if severity(in, f.Now) >= 2 {
			ill++
		}
	}

	lines = append(lines, fmt.Sprintf("%s, %d of them unhealthy", plural(len(here), "instance", "instances"), ill))
	hour := f.Now.Add(-time.Hour)
	crashes := 0
	for _, e := range f.Events {
		if e.Cell == c.ID && e.Kind == app.EventInstanceCrashed && e.At.After(hour) {
			crashes++
		}
	}

	if crashes > 0 {
		lines = append(lines, fmt.Sprintf("%s in the last hour", plural(crashes, "crash", "crashes")))
	}
	return lines
}

func orUnknown(text string) string {
	if text == "" {
		return "unknown"
	}
	return text
}

func (f Input) diagnoseCell(c app.Cell, here []app.Instance) (well bool, verdict string, next []Suggestion) {
	for _, e := range f.Events {
		if e.Kind == app.EventCellRevoked && e.Cell == c.ID && c.State != app.CellAlive {
			return false, c.ID + " was removed from the cluster" + byActor(e.Actor), []Suggestion{
				{onItsMachine + "lattice down, then lattice cell --join ADDRESS --token-file FILE", "joins it again, with a new token"},
			}
		}
	}

	look := []Suggestion{
		{onItsMachine + "lattice doctor --host", "checks the machine"},
		{onItsMachine + "systemctl restart lattice", "restarts Lattice if it's installed as a service"},
		{onItsMachine + "lattice cell --detach", "starts Lattice if it isn't a service"},
	}
	switch {
	case c.State == app.CellDead:
		return false, c.ID + " is dead; its instances moved to other cells, unless they need its volumes or lack room", append(look,
			Suggestion{onItsMachine + "lattice down, then lattice cell --detach --join ADDRESS", "if it can't find the brain at a new address"})
	case c.Slow():
		return false, fmt.Sprintf("%s is slow: Lattice is running there but not responding; "+
			"it keeps its instances for another %s and gets no new ones", c.ID, timeUntil(c.SlowUntil, f.Now)), look[:1]
	case c.State == app.CellSuspect:
		return false, c.ID + " is not responding; it keeps its instances for now and gets no new ones", look
	case c.State != app.CellAlive:
		return false, c.ID + " is no longer in the cluster", look
	case !c.Protocol.IsSupported():
		return false, c.ID + " can't be managed, because its version of Lattice is before " + app.OldestVersion +
			": upgrade it directly to the brain's version", nil
	case c.IsDisconnected():
		return false, c.ID + " is disconnected: it's running, but its reports don't reach the brain, so it gets no changes and no " +
			"new instances. Usually, a firewall blocks its way to the brain's API, which is on TCP port 7443 by default", []Suggestion{
			{onItsMachine + "journalctl -u lattice -n 30", "shows the address and the error if Lattice is installed as a service"},
			{onItsMachine + "tail -n 30 /var/lib/lattice/lattice.log", "shows them if it isn't, and uses the default data directory"},
		}
	case c.DiskFault.Kind != "":
		return false, c.DiskFault.Text(c.ID), []Suggestion{{f.command("volumes"), "shows which volumes are affected, and what to do"}, look[0]}
	case c.Draining && len(here) == 0:
		return true, c.ID + " is drained: it has no instances and gets no new ones", []Suggestion{
			{f.command("cell undrain %s", c.ID), "allows instances on it again"},
		}
	case c.Draining:
		verdict = fmt.Sprintf("%s is draining: %s left", c.ID, plural(len(here), "instance", "instances"))
		for _, in := range here {
			if in.Reason != "" && in.Started() {
				return false, fmt.Sprintf("%s; %s %s", verdict, in.Name(), in.Reason), []Suggestion{
					{f.command("explain %s", in.Name()), "explains what it is waiting for"}, {f.command("cell undrain %s", c.ID), "stops draining"}}
			}
		}
		return true, verdict, []Suggestion{{f.command("cell undrain %s", c.ID), "stops draining"}}
	}

	if why := f.cutOff(c); why != "" {
		return false, why, []Suggestion{f.suggestNetworkTest()}
	}

	for _, in := range here {
		if severity(in, f.Now) >= 2 {
			return true, fmt.Sprintf("%s is healthy, but %s on it is not",
				c.ID, in.Name()), []Suggestion{{f.command("explain %s", in.Name()), "explains why"}}
		}
	}
	return true, c.ID + " is healthy", nil
}

// cutOff says which cells c can't reach, or returns "". A brain without a cell doesn't count: its router uses host ports instead.
func (f Input) cutOff(c app.Cell) string {
	others := slices.DeleteFunc(slices.Clone(c.Unreachable), func(id string) bool { _, isCell := f.cell(id); return !isCell })
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf("cell %s can't reach apps on %s through the private network", c.ID, strings.Join(others, ", "))
}

func (f Input) suggestNetworkTest() Suggestion {
	return Suggestion{f.command("doctor"), "tests the connections between cells, and names the port that firewalls must let through"}
}
