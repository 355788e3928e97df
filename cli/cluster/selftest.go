package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/cli/cmdutil"
	"lattice/diagnose/selftest"
)

func newTest(st *cmdutil.Streams) *cobra.Command {
	timeout := 5 * time.Minute
	router := ""
	cmd := &cobra.Command{
		Use:     "test",
		Aliases: []string{"te"},
		Short:   "Run an end-to-end test of the cluster",
		Long: "Run an end-to-end test of the cluster with a temporary app, which is deleted afterwards.\n" +
			"It takes about half a minute, works offline, and needs room for four instances with 64 MiB each.",
		Example: st.Program + " test\n" + st.Program + " test --timeout 1m",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	cmd.Flags().DurationVarP(&timeout, "timeout", "t", timeout, "stop after `DURATION`")
	cmd.Flags().BoolP("verbose", "v", false, "no effect; the ltc of 2015 had it")
	cmd.Flag("verbose").Hidden = true
	cmd.Flags().StringVar(&router, "router", "", "test the router at `HOST:PORT` (default: the brain's router)")

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if timeout <= 0 {
			return cmdutil.UsageError(cmd, "--timeout %v: must be more than 0", timeout)
		}

		t, err := cmdutil.CurrentTarget()
		if err != nil {
			return err
		}

		b, err := cmdutil.Dial(t)
		if err != nil {
			return err
		}

		ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
		defer cancel()

		info, err := b.Info(ctx)
		if err != nil {
			return fmt.Errorf("test: %w", err)
		}
		return runSelfTest(ctx, st, b, info, cmp.Or(router, routerAddress(t.URL, info.RouterURL)))
	}
	return cmd
}

// routerAddress returns the router's address: the host of the API with the port of the
// cluster's URL.
func routerAddress(apiURL, routerURL string) string {
	a, err := url.Parse(apiURL)
	if err != nil {
		return ""
	}
	r, err := url.Parse(routerURL)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(a.Hostname(), cmp.Or(r.Port(), "80"))
}

func runSelfTest(ctx context.Context, st *cmdutil.Streams, b *client.Client, info api.Info, router string) error {
	passed := 0
	began := time.Now()
	failed, err := selftest.Run(ctx, selftest.Config{
		Brain:  b,
		Router: router,
		Domain: info.Domain,
		OnStep: func(name string, took time.Duration, err error) {
			mark := cmdutil.Styled("ok", cmdutil.Green)
			why := ""
			if err == nil {
				passed++
			} else {
				mark = cmdutil.Styled("FAILED", cmdutil.Red)
				why = ": " + err.Error()
			}
			if st.Quiet && err == nil {
				return
			}

			fmt.Fprintf(st.Out, "%s  %s (%.1f s)%s\n", st.Out.Paint(mark.Style, fmt.Sprintf("%-6s", mark.Text)),
				name, took.Seconds(), st.Out.Sanitize(why))
		},
	})
	switch {
	case err != nil:
		return fmt.Errorf("test: %w", err)
	case failed > 0:
		return &cmdutil.Failure{
			Code: cmdutil.ExitFailed,
			Err:  fmt.Errorf("test: %d failed, %d passed", failed, passed),
			Hint: "find the cause with: " + st.Program + " doctor",
		}
	}

	if !st.Quiet {
		fmt.Fprintf(st.Out, "%s in %.0f s\n", st.Out.Paint(cmdutil.Green, fmt.Sprintf("All %d passed", passed)), time.Since(began).Seconds())
	}
	return nil
}
