package apps

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/inspect"
	"lattice/cli/cmdutil"
)

func (c *composeCmd) logs() *cobra.Command {
	var o inspect.LogOptions
	var style logStyle
	cmd := &cobra.Command{
		Use:   "logs [SERVICE…]",
		Short: "Print the output of the services",
		Long: "Print what the current containers of the given services, or of all services, have written. '" + c.st.Program +
			" logs' also has the\noutput of earlier containers, and can search it.",
		Example:     c.st.Program + " compose logs -f web\n" + c.st.Program + " compose logs -t --since 10m",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	fl := cmd.Flags()
	fl.BoolVarP(&o.Follow, "follow", "f", false, "keep printing new lines until the containers have exited")
	fl.IntVar(&o.Index, "index", 0, "only the service's container number `N`; the first is 1")
	lines := fl.StringP("tail", "n", "all", "start with the last `N` lines of each container")
	period := periodFlags(cmd, "lines")
	fl.BoolVar(&style.NoColor, "no-color", false, "print no colours")
	fl.BoolVar(&style.NoPrefix, "no-log-prefix", false, "don't print which container a line is from")
	fl.BoolVarP(&style.Timestamps, "timestamps", "t", false, "print when each line was written")

	cmd.RunE = func(cmd *cobra.Command, only []string) (err error) {
		if o.Lines, err = strconv.Atoi(*lines); err != nil && *lines != "all" {
			return cmdutil.UsageError(cmd, "--tail %s: write a number, or all", *lines)
		} else if err != nil || o.Lines < 0 {
			o.Lines = client.AllLines
		}
		if o.Index > 0 && len(only) != 1 {
			return cmdutil.UsageError(cmd, "--index needs exactly one service")
		}
		if o.Since, o.Until, err = period(); err != nil {
			return err
		}

		p, e, err := c.open(cmd.Context(), only...)
		if err != nil {
			return err
		}

		apps, err := inspect.Services(cmd.Context(), e, p, only, false)
		if err != nil {
			return err
		}

		o.Project = p
		o.Services = only
		apps = slices.DeleteFunc(apps, func(s app.Status) bool { return !o.Shows(&s.App) })
		o.Line = c.logPrinter(apps, style)
		o.Exited = c.printExit
		return inspect.Logs(cmd.Context(), e, apps, o)
	}
	return cmd
}

// printExit says that the process of a container has ended.
func (c *composeCmd) printExit(in inspect.Container) {
	again := " (restarting)"
	if in.State == app.Completed {
		again = ""
	}
	fmt.Fprintf(c.st.Out, "%s exited with code %d%s\n", in.ShortName(), in.LastExit.Code, again)
}

// periodFlags adds --since and --until, and returns a function that parses them. A time that isn't given is zero.
func periodFlags(cmd *cobra.Command, what string) func() (since, until time.Time, err error) {
	const forms = ", such as 42m, 2026-12-24T14:30:00Z or a Unix time"
	texts := []*string{
		cmd.Flags().String("since", "", "only "+what+" from this `TIME` on"+forms),
		cmd.Flags().String("until", "", "only "+what+" before this `TIME`"),
	}
	return func() (since, until time.Time, err error) {
		var times [2]time.Time
		for i, text := range texts {
			if seconds, err := strconv.ParseFloat(*text, 64); err == nil && seconds >= 0 {
				times[i] = time.UnixMicro(int64(seconds * 1e6))
			} else if t, ok := cmdutil.ParseTime(*text, time.Now()); ok || *text == "" {
				times[i] = t
			} else {
				return since, until, cmdutil.UsageError(cmd, "invalid time %s: write one"+forms, *text)
			}
		}
		return times[0], times[1], nil
	}
}

// A logStyle says how the output of services is printed.
type logStyle struct {
	NoColor, NoPrefix, Timestamps bool

	SplitStreams bool // the services' standard error goes to the command's
}

// serviceColors are given to services in turn.
var serviceColors = []cmdutil.Style{cmdutil.Cyan, cmdutil.Yellow, cmdutil.Green, "35", "34"}

// logPrinter returns a function that prints a service's log line as Docker Compose does. The function isn't safe for
// concurrent use.
func (c *composeCmd) logPrinter(services []app.Status, style logStyle) func(inspect.Container, app.LogLine) error {
	width := 0
	colors := map[string]cmdutil.Style{}
	makeRoom := func(service, name string) {
		width = max(width, len(name)+1)
		if _, known := colors[service]; !known && !style.NoColor {
			colors[service] = serviceColors[len(colors)%len(serviceColors)]
		}
	}
	for _, s := range services {
		last := inspect.Container{Service: &s.App, Instance: app.Instance{Index: max(0, s.App.Instances-1)}}
		makeRoom(s.App.Name, last.ShortName())
	}

	begun := map[string]string{} // by process and stream: the parts of a long line so far
	return func(in inspect.Container, l app.LogLine) error {
		key := l.GUID + string(l.Stream)
		text := begun[key] + l.Text
		delete(begun, key)
		if l.Partial && len(text) < maxJoinedLine {
			begun[key] = text
			return nil
		}

		name := in.ShortName()
		if output, isHook := l.HookOutput(); isHook {
			name += " ->"
			text = output
		}
		makeRoom(l.App, name)

		out := c.st.Out
		if style.SplitStreams && l.Stream == app.Stderr {
			out = c.st.Err
		}

		var line strings.Builder
		if !style.NoPrefix {
			line.WriteString(out.Paint(colors[l.App], fmt.Sprintf("%-*s | ", width, name)))
		}
		if style.Timestamps {
			line.WriteString(l.At.UTC().Format("2006-01-02T15:04:05.000000000Z "))
		}

		line.WriteString(out.Sanitize(text) + "\n")
		_, err := io.WriteString(out, line.String())
		return err
	}
}

// maxJoinedLine is the length in bytes from which a line is printed in parts.
const maxJoinedLine = 16 << 20
