package apps

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/await"
	"lattice/cli/cmdutil"
)

func newRestart(st *cmdutil.Streams) *cobra.Command {
	var w cmdutil.WaitFlags
	only := cmdutil.EveryInstance
	cmd := &cobra.Command{
		Use:     "restart [APP[/INDEX]]…",
		Aliases: []string{"rs"},
		Short:   "Restart apps or single instances",
		Long: `Restart apps or single instances. Unless it writes to data, each old container keeps running until
its replacement is healthy. What it wrote outside of volumes is lost; 'compose restart' keeps the
containers of a Compose service. Without a name, restart the project's only app, or its Procfile's processes.`,
		Example: st.Program + " restart web\n" + st.Program + " restart web/2\n" +
			st.Program + " restart web -i 2\n" + st.Program + " restart 'shop-*'",
		Args: cobra.ArbitraryArgs,
	}

	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)
	cmd.Flags().IntVarP(&only, "index", "i", cmdutil.EveryInstance, "only restart the instance with this `INDEX`")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if cmd.Flags().Changed("index") && only < 0 {
			return cmdutil.UsageError(cmd, "--index %d: the first instance is 0", only)
		}
		for _, name := range names {
			if _, _, err := parseInstance(name); err != nil {
				return cmdutil.UsageError(cmd, "%w", err)
			}
		}

		if err := w.Check(cmd); err != nil {
			return err
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}

		if len(names) == 0 {
			if names, err = appsToRestart(cmd, st, b); err != nil {
				return err
			}
		}

		r := restartCmd{st: st, brain: b, wait: w, printResult: resultPrinter(st, *out)}
		return st.ForEach(cmd.Context(), b, names, "restarted", func(text string) error {
			name, index, err := parseInstance(text)
			switch index = max(index, only); {
			case err != nil:
				return err
			case index == cmdutil.EveryInstance:
				return r.all(cmd.Context(), name)
			}
			return r.one(cmd.Context(), name, index)
		})
	}
	return cmd
}

// parseInstance parses APP or APP/INDEX. Without an index it returns EveryInstance.
func parseInstance(text string) (name string, index int, err error) {
	name, number, ok := strings.Cut(text, "/")
	if !ok {
		return name, cmdutil.EveryInstance, nil
	}
	n, err := strconv.ParseUint(number, 10, 31)
	if err != nil {
		return "", 0, fmt.Errorf("invalid instance %q: write APP/INDEX, such as web/0", text)
	}
	return name, int(n), nil
}

type restartCmd struct {
	st          *cmdutil.Streams
	brain       *client.Client
	wait        cmdutil.WaitFlags
	printResult func(app.Status, string) error
}

func (r restartCmd) all(ctx context.Context, name string) error {
	a, err := r.brain.Restart(ctx, name, cmdutil.EveryInstance)
	if err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	}
	return awaitRollout(ctx, r.st, r.brain, a, r.wait, r.printResult)
}

func (r restartCmd) one(ctx context.Context, name string, index int) error {
	before, err := r.brain.App(ctx, name)
	if err != nil {
		return fmt.Errorf("restart %s/%d: %w", name, index, err)
	}

	var old []string
	for _, in := range before.Instances {
		if in.Index == index && in.ID != "" {
			old = append(old, in.ID)
		}
	}

	if _, err := r.brain.Restart(ctx, name, index); err != nil {
		return fmt.Errorf("restart %s/%d: %w", name, index, err)
	}

	r.st.Info("Restarting %s/%d", name, index)
	if r.wait.NoWait {
		return printBegun(ctx, r.brain, name, r.printResult)
	}

	s, err := await.Replaced(ctx, newEngine(r.st, r.brain, r.wait), name, old)
	if err != nil {
		return err
	}
	return r.printResult(s, fmt.Sprintf("%s/%d has a new container.", name, index))
}
