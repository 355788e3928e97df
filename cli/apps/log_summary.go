package apps

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

// defaultSummarySpan is how far a summary goes back without --since.
const defaultSummarySpan = 24 * time.Hour

// runLogSummary is 'ltc logs --summary' for the named apps, or for the project if there are none.
func runLogSummary(cmd *cobra.Command, st *cmdutil.Streams, as cmdutil.Format, project string, names []string, f app.LogFilter) error {
	for _, flag := range []string{"grep", "index", "source", "stream", "where", "lines", "tail", "follow"} {
		if cmd.Flags().Changed(flag) {
			return cmdutil.UsageError(cmd, "--summary can't be combined with --%s: choose its requests with --since and --until", flag)
		}
	}

	if len(names) > 0 {
		project = app.ProjectOf(names[0])
	}
	if f.Until.IsZero() {
		f.Until = time.Now()
	}
	if f.Since.IsZero() {
		f.Since = f.Until.Add(-defaultSummarySpan)
	}

	b, err := cmdutil.Client()
	if err != nil {
		return err
	}

	waiting := time.AfterFunc(time.Second, func() { st.Info("Reading the access log…") })
	sum, err := b.RequestSummary(cmd.Context(), project, names, f.Since, f.Until)
	waiting.Stop()
	if err != nil {
		return fmt.Errorf("requests of %s: %w", project, err)
	}

	if as != cmdutil.AsTable {
		return as.Encode(st.Out, sum)
	}

	fmt.Fprintf(st.Out, "%s from %s to %s, of which %d failed.\n",
		human.Count(sum.Requests, "request"), cmdutil.LocalTime(f.Since), cmdutil.LocalTime(f.Until), sum.Failed)
	printSlowest(st, sum.Slowest)
	printFailing(st, sum.Failing)
	for _, why := range sum.Partial {
		st.Warn("This summary is partial. %s", why)
	}
	return nil
}

func printSlowest(st *cmdutil.Streams, paths []app.PathSummary) {
	if len(paths) == 0 {
		return
	}

	var t cmdutil.Table
	t.Header("APP", "REQUESTS", "MEDIAN", "P95", "MAX", "PATH")
	for _, p := range paths {
		t.Row(st.TypedName(p.App), p.Requests, latencyText(p.Median), latencyText(p.P95), latencyText(p.Max), p.Method+" "+p.Pattern)
	}

	fmt.Fprintln(st.Out, "\nSlowest paths")
	t.Write(st.Out)
}

func printFailing(st *cmdutil.Streams, paths []app.PathSummary) {
	if len(paths) == 0 {
		return
	}

	var t cmdutil.Table
	t.Header("APP", "REQUESTS", "FAILED", "LAST FAILURE", "PATH")
	for _, p := range paths {
		last := fmt.Sprintf("%d at %s", p.LastFailureStatus, cmdutil.LocalTime(p.LastFailure))
		t.Row(st.TypedName(p.App), p.Requests, p.Failed, last, p.Method+" "+p.Pattern)
	}

	fmt.Fprintln(st.Out, "\nFailing paths")
	t.Write(st.Out)
}

// latencyText formats seconds as 0.4ms, 35ms or 1.2s.
func latencyText(seconds float64) string {
	switch {
	case seconds >= 1:
		return fmt.Sprintf("%.1fs", seconds)
	case seconds >= 0.01:
		return fmt.Sprintf("%.0fms", seconds*1000)
	}
	return fmt.Sprintf("%.1fms", seconds*1000)
}
