package apps

import (
	"fmt"
	"io"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"lattice/apply/inspect"
	"lattice/cli/cmdutil"
	"lattice/internal/backoff"
)

// A statsRow is a line of 'compose stats', with Docker's fields.
type statsRow struct {
	BlockIO   string `header:"BLOCK I/O"`
	CPUPerc   string `header:"CPU %"`
	Container string
	ID        string `header:"CONTAINER ID"`
	MemPerc   string `header:"MEM %"`
	MemUsage  string `header:"MEM USAGE / LIMIT"`
	Name      string
	NetIO     string `header:"NET I/O"`
	PIDs      string
}

// newStatsRow returns the usage of a container. A container without a limit can use cellMB, the MiB that the cell has
// for apps.
func newStatsRow(in inspect.Container, cellMB int, whole bool) statsRow {
	const unmeasured = "--" // as Docker prints it
	limit, percent := float64(cellMB)*units.MiB, 0.0
	if in.MemoryMB > 0 {
		limit = float64(in.MemoryMB) * units.MiB
	}
	if limit > 0 {
		percent = 100 * float64(in.MemoryBytes) / limit
	}

	return statsRow{
		Container: in.ContainerID(),
		ID:        shortID(in.ContainerID(), whole),
		Name:      in.Name(),
		CPUPerc:   fmt.Sprintf("%.2f%%", in.CPUPercent),
		MemUsage:  units.BytesSize(float64(in.MemoryBytes)) + " / " + units.BytesSize(limit),
		MemPerc:   fmt.Sprintf("%.2f%%", percent),
		BlockIO:   unmeasured,
		NetIO:     unmeasured,
		PIDs:      unmeasured,
	}
}

func (c *composeCmd) stats() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stats [SERVICE]",
		Short: "Show how much CPU and memory the containers use",
		Long: "Show how much CPU and memory the containers use, until you press Ctrl-C. Cells don't measure a container's\n" +
			"network traffic, disk traffic or processes.",
		Example:     c.st.Program + " compose stats\n" + c.st.Program + " compose stats --no-stream --format json",
		Args:        cmdutil.RangeArgs(0, 1, "at most one SERVICE"),
		Annotations: map[string]string{knowsDryRun: ""},
	}

	all := cmd.Flags().BoolP("all", "a", false, "also list stopped containers")
	once := cmd.Flags().Bool("no-stream", false, "print the usage once")
	whole := cmd.Flags().Bool("no-trunc", false, "don't shorten IDs")
	format := templateFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, only []string) error {
		ctx := cmd.Context()
		p, e, err := c.open(ctx, only...)
		if err != nil {
			return err
		}

		memory := map[string]int{}
		cells, _ := e.Brain.Cells(ctx) // without them, containers without a limit show 0
		for _, cell := range cells {
			memory[cell.ID] = cell.Capacity.MemoryMB
		}

		for {
			apps, err := inspect.Services(ctx, e, p, only, true)
			if err != nil {
				return err
			}

			var rows []statsRow
			for _, in := range inspect.Containers(apps) {
				if *all || in.IsUp() {
					rows = append(rows, newStatsRow(in, memory[in.Cell], *whole))
				}
			}

			if !*once && c.st.Out.TTY {
				io.WriteString(c.st.Out, "\x1b[H\x1b[2J")
			}
			const columns = "{{.ID}}\t{{.Name}}\t{{.CPUPerc}}\t{{.MemUsage}}\t{{.MemPerc}}\t{{.NetIO}}\t{{.BlockIO}}\t{{.PIDs}}"
			if err := writeRows(c.st, *format, columns, rows); err != nil || *once || c.st.Out.WriteErr != nil {
				return err
			}
			if !backoff.Sleep(ctx, time.Second) {
				return ctx.Err()
			}
		}
	}
	return cmd
}
