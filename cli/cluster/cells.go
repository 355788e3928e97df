package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newCells(st *cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(st, &cobra.Command{
		Use:   "list",
		Short: "List cells and their free capacity",
		Long: `List cells and their free capacity.

Memory is the sum of the limits of a cell's instances, plus what those without a limit use.`,
		Example: st.Program + " cells\n" + st.Program + " cells -o json",
	}, cmdutil.List[api.CellStatus]{
		Items: "cells",
		Fetch: (*client.Client).Cells,
		Table: func(cells []api.CellStatus) *cmdutil.Table { return cellsTable(cells, st.Out.TTY) },
		Name:  func(c api.CellStatus) string { return c.ID },
		None:  "No cells. Add one from another Linux machine: lattice cell --join ADDR --token-file FILE",
	})
}

// cellsTable returns a table of cells, with bars for memory if bars is set.
func cellsTable(cells []api.CellStatus, bars bool) *cmdutil.Table {
	var t cmdutil.Table
	allows := slices.ContainsFunc(cells, func(c api.CellStatus) bool { return hostAccessText(c.Cell) != "" })
	last := []any{}

	head := []string{"Cell", "Zone", "State", "Memory", "Disk", "Containers", "Running/Starting", "Address", "Platform", "Version"}
	if allows {
		head = append(head, "Apps may use")
	}

	t.Header(head...)
	for _, c := range cells {
		memory := usageText(c.Used.MemoryMB, c.Capacity.MemoryMB)
		if bars {
			memory = cmdutil.ProgressBar(int64(c.Used.MemoryMB), int64(c.Capacity.MemoryMB), 10) + " " + memory
		}
		if allows {
			last = []any{cmp.Or(hostAccessText(c.Cell), "no host resources")}
		}

		t.Row(append([]any{cmdutil.Styled(c.ID, cmdutil.Bold), c.Zone, cellState(c.Cell), memory, usageText(c.Used.DiskMB, c.Capacity.DiskMB),
			fmt.Sprintf("%d/%d", c.Used.Containers, c.Capacity.Containers),
			fmt.Sprintf("%d/%d", c.Running, c.Claimed), cellAddress(c.Cell), cmdutil.OrDash(c.Platform),
			versionText(c.Version, c.Protocol)}, last...)...)
	}

	return &t
}

// versionText returns the version of a machine, and says whether the machine lags behind this program.
func versionText(version string, p app.PeerProtocol) string {
	version = cmp.Or(version, "-")
	switch {
	case !p.IsSupported():
		return version + " (unsupported)"
	case p.Lacks(app.CurrentProtocol):
		return version + " (outdated)"
	}
	return version
}

// hostAccessText lists the host resources that apps may use on the cell.
func hostAccessText(c app.Cell) string {
	var all []string
	if c.AllowsPrivileged {
		all = append(all, "everything (privileged)")
	}
	if c.HostResources.Network {
		all = append(all, "network")
	}

	for _, path := range c.HostResources.Paths {
		if slices.Contains(c.HostResources.Shared, path) {
			path += ":shared"
		}
		all = append(all, path)
	}

	all = append(all, c.HostResources.Devices...)
	return strings.Join(all, ", ")
}

func cellAddress(c app.Cell) string {
	if len(c.FloatingAddresses) > 0 {
		return fmt.Sprintf("%s (holds %s)", c.Address, strings.Trim(fmt.Sprint(c.FloatingAddresses), "[]"))
	}
	if c.RunsRouter {
		return c.Address + " (router)"
	}
	return c.Address
}

// usageText returns used/total of an amount in MiB.
func usageText(used, all int) string {
	return human.Size(int64(used)<<20) + "/" + human.Size(int64(all)<<20)
}

func cellState(c app.Cell) cmdutil.Field {
	switch {
	case c.IsDisconnected():
		return cmdutil.Styled("DISCONNECTED", cmdutil.Red)
	case c.State == app.CellAlive && c.DiskFault.Kind != "":
		return cmdutil.Styled("DISK "+strings.ToUpper(string(c.DiskFault.Kind)), cmdutil.Red)
	case c.State == app.CellAlive && c.Draining:
		return cmdutil.Styled("DRAINING", cmdutil.Yellow)
	case c.State == app.CellAlive:
		return cmdutil.Styled(string(c.State), cmdutil.Green)
	case c.Slow():
		return cmdutil.Styled("SLOW", cmdutil.Yellow)
	case c.State == app.CellSuspect:
		return cmdutil.Styled(string(c.State), cmdutil.Yellow)
	}

	return cmdutil.Styled(string(c.State), cmdutil.Red)
}
