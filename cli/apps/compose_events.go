package apps

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/apply/inspect"
)

func (c *composeCmd) events() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "events [SERVICE…]",
		Short: "Print what happens to the containers",
		Long: "Print when containers are created, start, end, are paused, change their health or are removed, until you press\n" +
			"Ctrl-C. '" + c.st.Program + " events' also says why.",
		Example:     c.st.Program + " compose events --json\n" + c.st.Program + " compose events --since 1h --until 0s",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	asJSON := cmd.Flags().Bool("json", false, "print a JSON object for each event")
	period := periodFlags(cmd, "events")
	cmd.RunE = func(cmd *cobra.Command, only []string) error {
		since, until, err := period()
		if err != nil {
			return err
		}

		p, e, err := c.open(cmd.Context(), only...)
		if err != nil {
			return err
		}

		return inspect.Events(cmd.Context(), e, p, only, since, until, func(ev inspect.ContainerEvent) error {
			if *asJSON {
				return json.NewEncoder(c.st.Out).Encode(ev)
			}
			var attributes []string
			for _, name := range slices.Sorted(maps.Keys(ev.Attributes)) {
				attributes = append(attributes, name+"="+ev.Attributes[name])
			}
			at := ev.Time.Local().Format("2006-01-02 15:04:05.000000")
			return c.printLines([]string{fmt.Sprintf("%s container %s %s (%s)", at, ev.Action, ev.ID, strings.Join(attributes, ", "))}, nil)
		})
	}
	return cmd
}
