package apps

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func (c *composeCmd) logs() *cobra.Command {
	var follow, noPrefix bool
	var lines string
	cmd := &cobra.Command{
		Use:     "logs [SERVICE…]",
		Short:   "Print the output of the services",
		Long:    "Print the output of the given services, or of all services.",
		Example: c.st.Program + " compose logs -f web\n" + c.st.Program + " compose logs --tail 20",
		Args:    cobra.ArbitraryArgs,
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new lines until Ctrl-C")
	cmd.Flags().StringVarP(&lines, "tail", "n", "all", "start with the last `N` lines of each service")
	cmd.Flags().BoolVar(&noPrefix, "no-log-prefix", false, "don't print which service a line is from")
	cmd.RunE = func(cmd *cobra.Command, only []string) error {
		n := client.AllLines
		if lines != "all" {
			var err error
			if n, err = strconv.Atoi(lines); err != nil || n < 0 {
				return cmdutil.UsageError(cmd, "--tail %s: write a number, or all", lines)
			}
		}
		b, apps, tasks, err := c.services(cmd.Context(), only)
		if err != nil {
			return err
		}
		var names []string
		for _, t := range tasks {
			names = append(names, t.Name)
		}
		for _, s := range apps {
			names = append(names, s.App.Name)
		}
		return c.tail(cmd.Context(), b, names, n, follow, !noPrefix)
	}
	return cmd
}

// tail prints the last lines of several apps or tasks, and then each new one if follow is set.
func (c *composeCmd) tail(ctx context.Context, b *client.Client, names []string, lines int, follow, prefix bool) error {
	width := 0
	for _, full := range names {
		name, _ := app.SplitName(full)
		width = max(width, len(name)+3)
	}
	var mu sync.Mutex // guards the output
	show := func(l app.LogLine) error {
		if l.Stream == app.Platform {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		text := c.st.Out.Sanitize(l.Text) + "\n"
		if name, _ := app.SplitName(l.App); prefix {
			text = c.st.Out.Paint(cmdutil.Cyan, fmt.Sprintf("%-*s | ", width, fmt.Sprintf("%s-%d", name, l.Index+1))) + text
		}
		_, err := io.WriteString(c.st.Out, text)
		return err
	}
	errs := make([]error, len(names))
	var tails sync.WaitGroup
	for i, name := range names {
		one := func() {
			t := client.LogTail{Logs: b.Logs, App: name, Lines: lines, Warn: c.st.Warn, Emit: show,
				Filter: app.LogFilter{Streams: []app.Stream{app.Stdout, app.Stderr}}}
			read := t.Last
			if follow {
				read = t.Follow
			}
			err := read(ctx)
			if err != nil && !errors.Is(err, app.ErrNotFound) {
				errs[i] = fmt.Errorf("logs of %s: %w", name, err)
			}
		}
		if follow {
			tails.Go(one)
		} else {
			one() // one after the other, so that they aren't mixed
		}
	}
	tails.Wait()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return errors.Join(errs...)
}
