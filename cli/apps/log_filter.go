package apps

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/app"
	"lattice/cli/cmdutil"
)

var logSources = []string{app.SourceApp, app.SourceRouter, app.SourceCell, app.SourceHealth, app.SourceLog, app.SourceUnverified}

// logFilterFlags adds the flags that select log lines, and returns a function that parses them.
func logFilterFlags(cmd *cobra.Command) func(now time.Time) (app.LogFilter, error) {
	f := cmd.Flags()
	since := f.String("since", "", "only lines from this `TIME` on")
	until := f.String("until", "", "only lines before this `TIME`; implies --no-follow")
	grep := f.String("grep", "", "only lines that match this `REGEXP`; begin it with (?i) to ignore case")
	indexes := f.StringSliceP("index", "i", nil, "only the instance with this `INDEX`; may be repeated")
	sources := f.StringSlice("source", nil, "only this `SOURCE`: APP, RTR, CELL, HEALTH, LOG or UNVERIFIED; may be repeated")
	streams := f.StringSlice("stream", nil, "only this `STREAM`: stdout, stderr or event; may be repeated")
	where := f.StringArray("where", nil, "only requests and JSON lines that meet a `CONDITION` like 'status>=500'; may be repeated")

	return func(now time.Time) (app.LogFilter, error) {
		for _, s := range *sources {
			if !slices.Contains(logSources, strings.ToUpper(s)) {
				return app.LogFilter{}, fmt.Errorf("--source %s: use APP, RTR, CELL, HEALTH, LOG or UNVERIFIED", s)
			}
		}

		v := url.Values{"grep": {*grep}, "index": *indexes, "source": *sources, "stream": *streams, "where": *where}
		for name, text := range map[string]string{"since": *since, "until": *until} {
			if text == "" {
				continue
			}
			t, ok := cmdutil.ParseTime(text, now)
			if !ok {
				return app.LogFilter{},
					fmt.Errorf(`--%s %s: write how long ago, like 15m or 2d, or a time like 14:30 or "2026-12-24 14:30"`, name, text)
			}
			v.Set(name, t.Format(time.RFC3339Nano))
		}

		return api.ParseLogFilter(v)
	}
}
