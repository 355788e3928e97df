package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"lattice/apply/yaml"
	"lattice/cli/cmdutil"
	"lattice/scheduler/simulate"
)

// A simulateCmd is one run of simulate.
type simulateCmd struct {
	live            bool
	lose, loseZones []string
	rebalance       bool
	svg             string
}

func newSimulate(st *cmdutil.Streams) *cobra.Command {
	var s simulateCmd
	cmd := &cobra.Command{
		Use:   "simulate [FILE]",
		Short: "Simulate where apps would run",
		Long: `Simulate where apps would run, without changing anything.

A scenario is a YAML file with cells, apps, tasks and events, such as the loss of a cell or
zone, or a rolling upgrade. --live starts from the current state of the cluster and adds the
scenario to it: '--live --lose CELL' shows whether everything would still fit without that
cell.

After each event it prints how full the cells are by zone, and what doesn't fit and why. It
fails if something doesn't fit in the end.`,
		Example: st.Program + " cluster simulate --live --lose cell-2\n" +
			st.Program + " cluster simulate scenario.yaml --svg picture.svg\n" +
			st.Program + " cluster simulate --live new-apps.yaml",
		Args: cmdutil.RangeArgs(0, 1, "one FILE"),
	}

	fl := cmd.Flags()
	fl.BoolVar(&s.live, "live", false, "start from the current state of the cluster")
	fl.StringArrayVar(&s.lose, "lose", nil, "simulate the loss of `CELL` at the end; may be repeated")
	fl.StringArrayVar(&s.loseZones, "lose-zone", nil, "simulate the loss of all cells in `ZONE` at the end; may be repeated")
	fl.BoolVar(&s.rebalance, "rebalance", false, "rebalance instances across cells at the end")
	fl.StringVar(&s.svg, "svg", "", "write a picture of the cells to `FILE`")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 && !s.live {
			return cmdutil.UsageError(cmd, "simulate needs a scenario FILE or --live")
		}

		scenario := simulate.Scenario{Name: "the current cluster"}
		if len(args) > 0 {
			var err error
			if scenario, err = readScenario(args[0]); err != nil {
				return err
			}
		}

		stages, err := s.run(cmd.Context(), scenario)
		if err != nil {
			return fmt.Errorf("simulate: %w", err)
		}
		if err := s.draw(scenario.Name, stages); err != nil {
			return err
		}

		if *out != cmdutil.AsTable {
			err = out.Encode(st.Out, stages)
		} else {
			writeStages(st, stages)
		}
		if err == nil && !stages[len(stages)-1].Fits() {
			err = cmdutil.Fail(cmdutil.ExitPlacement, errors.New("not everything fits"))
		}
		return err
	}
	return cmd
}

// readScenario reads a scenario file. The default name of the scenario is the path.
func readScenario(path string) (simulate.Scenario, error) {
	s := simulate.Scenario{Name: path}
	text, err := cmdutil.ReadSmallFile(path)
	if err != nil {
		return s, cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("read the scenario: %w", err))
	}

	docs, err := yaml.Documents([]byte(text))
	if err == nil && len(docs) > 0 {
		err = yaml.Decode(docs[0], &s)
	}
	if err != nil {
		return s, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

func (s *simulateCmd) run(ctx context.Context, scenario simulate.Scenario) ([]simulate.Stage, error) {
	w, err := s.newWorld(ctx, scenario)
	if err != nil {
		return nil, err
	}

	events := scenario.Events
	for _, cell := range s.lose {
		events = append(events, simulate.Event{LoseCell: cell})
	}

	for _, zone := range s.loseZones {
		events = append(events, simulate.Event{LoseZone: zone})
	}
	if s.rebalance {
		events = append(events, simulate.Event{Rebalance: true})
	}
	return w.Run("all placed", events)
}

func (s *simulateCmd) newWorld(ctx context.Context, scenario simulate.Scenario) (*simulate.Cluster, error) {
	if !s.live {
		return simulate.New(scenario)
	}

	c, err := cmdutil.Client()
	if err != nil {
		return nil, err
	}

	cells, err := c.Cells(ctx)
	if err != nil {
		return nil, err
	}

	apps, err := c.Apps(ctx)
	if err != nil {
		return nil, err
	}

	tasks, err := c.Tasks(ctx)
	if err != nil {
		return nil, err
	}

	w := simulate.FromCluster(plainCells(cells), apps, tasks, scenario.Options())
	return w, w.Add(scenario)
}

func (s *simulateCmd) draw(title string, stages []simulate.Stage) error {
	if s.svg == "" {
		return nil
	}

	if err := saveSVG(s.svg, title, stages); err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("write the picture: %w", err))
	}
	return nil
}

func saveSVG(file, title string, stages []simulate.Stage) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	return errors.Join(simulate.WriteSVG(f, title, stages), f.Close())
}
