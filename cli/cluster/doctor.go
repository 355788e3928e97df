package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/diagnose/doctor"
	"lattice/diagnose/gather"
)

func newDoctor(st *cmdutil.Streams) *cobra.Command {
	var host bool
	var h hostFlags
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose problems in the cluster or on this machine",
		Long: `Diagnose problems in the cluster: certificates, versions, clocks, disks, cells, apps
and the router. Each problem comes with a suggested fix. A table says what would be lost if
each machine died now: which apps stop, and which data has no copy and no recent backup.

With --host, or when no target is set, it checks this machine instead: kernel
features, ports, disk, memory, clock, DNS, and leftovers of a previous installation.
Checks that can't run are reported as unknown.

The exit code is 1 if anything is broken. Warnings don't count.`,
		Example: st.Program + " doctor\n" + "sudo lattice doctor --host\n" + st.Program + " doctor -o json",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	cmd.Flags().BoolVar(&host, "host", false, "check this machine instead of the cluster")
	h.register(cmd)
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		fs, err := findings(cmd.Context(), st, host, h)
		if err != nil {
			return fmt.Errorf("doctor: %w", err)
		}

		if *out != cmdutil.AsTable {
			if err := out.Encode(st.Out, fs); err != nil {
				return err
			}
		} else {
			if !st.Quiet {
				writeLosses(st, fs)
			}
			fs = slices.DeleteFunc(fs, func(f app.Finding) bool { return f.Loss != nil })
			writeFindings(st.Out, fs, st.Quiet)
		}

		if n := countFindings(fs, app.FindingBroken); n > 0 {
			return &cmdutil.Failure{
				Code: cmdutil.ExitFailed,
				Err:  fmt.Errorf("%d of %d checks failed", n, len(fs)),
				Hint: "the arrow under each problem shows how to fix it",
			}
		}
		return nil
	}
	return cmd
}

// findings checks the machine or the cluster.
func findings(ctx context.Context, st *cmdutil.Streams, host bool, h hostFlags) ([]app.Finding, error) {
	t, err := cmdutil.CurrentTarget()
	if !host && errors.Is(err, cmdutil.ErrNoTarget) {
		st.Info("No target set. Checking this machine instead.")
		host = true
	}
	if !host && h != (hostFlags{}) {
		return nil, app.Invalid("--data-dir and --config are for --host")
	}

	if host {
		cfg, err := h.config()
		if err != nil {
			return nil, err
		}
		return doctor.Host(ctx, cfg), nil
	}

	if err != nil {
		return nil, err
	}

	b, err := cmdutil.Dial(t)
	if err != nil {
		return nil, err
	}
	return diagnoseCluster(ctx, st.Program, b)
}

// diagnoseCluster checks a cluster. It only fails if the brain can't be reached.
func diagnoseCluster(ctx context.Context, program string, b *client.Client) ([]app.Finding, error) {
	info, err := b.Info(ctx)
	if err != nil {
		return nil, err
	}

	fs := []app.Finding{{Check: "brain", State: app.FindingOK, Message: "lattice " + info.Version + " responds with a trusted certificate"}}
	fs = append(fs, checkRouter(ctx, info.RouterURL))
	rest, err := gather.Findings(ctx, b, info, program, cmdutil.CurrentVersion())
	return append(fs, rest...), err
}

// checkRouter sends a request to the router from here. Any response is good.
func checkRouter(ctx context.Context, url string) app.Finding {
	f := app.Finding{
		Check: "router from here",
		State: app.FindingWarning,
		Fix:   "make the domain resolve to the router, in DNS or /etc/hosts, and open its port in the firewalls",
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		f.Message = err.Error()
		return f
	}

	local := strings.HasSuffix(req.URL.Hostname(), ".localhost")
	way := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if local {
		way.Proxy = nil
		way.DialContext = dialLoopback
	}

	resp, err := (&http.Client{Transport: way}).Do(req)
	switch {
	case err != nil && local:
		return app.Finding{Check: f.Check, State: app.FindingUnknown, Message: url + " resolves to this machine, which has no router"}
	case err != nil:
		f.Message = fmt.Sprintf("%s can't be reached from this machine: %v", url, errors.Unwrap(err))
		return f
	}
	resp.Body.Close()
	return app.Finding{Check: f.Check, State: app.FindingOK, Message: url + " responds"}
}

// dialLoopback connects to this machine, as curl and browsers do for names under
// localhost without asking DNS.
func dialLoopback(ctx context.Context, network, addr string) (net.Conn, error) {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	return (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort("127.0.0.1", port))
}

func countFindings(fs []app.Finding, state app.FindingState) (n int) {
	for _, f := range fs {
		if f.State == state {
			n++
		}
	}
	return n
}

// writeFindings prints findings with the worst last, next to the prompt. With quiet, only failures and warnings are
// printed.
func writeFindings(w *cmdutil.Screen, fs []app.Finding, quiet bool) {
	order := []app.FindingState{app.FindingOK, app.FindingNote, app.FindingUnknown, app.FindingWarning, app.FindingBroken}
	rank := func(f app.Finding) int { return slices.Index(order, f.State) }
	fs = slices.Clone(fs)
	slices.SortStableFunc(fs, func(a, b app.Finding) int { return cmp.Compare(rank(a), rank(b)) })

	marks := map[app.FindingState]cmdutil.Field{
		app.FindingOK: {Text: "✓", Style: cmdutil.Green}, app.FindingUnknown: {Text: "?", Style: cmdutil.Cyan},
		app.FindingNote:    {Text: "i", Style: cmdutil.Cyan},
		app.FindingWarning: {Text: "!", Style: cmdutil.Yellow}, app.FindingBroken: {Text: "✗", Style: cmdutil.Red},
	}
	for _, f := range fs {
		if quiet && rank(f) < slices.Index(order, app.FindingWarning) {
			continue
		}
		m := marks[f.State]
		fmt.Fprintf(w, "%s %s: %s\n", w.Paint(m.Style, m.Text), w.Paint(cmdutil.Bold, f.Check), w.Sanitize(f.Message))
		if f.Fix != "" {
			fmt.Fprintf(w, "    → %s\n", f.Fix)
		}
	}

	if !quiet {
		fmt.Fprintf(w, "\n%d ok, %d notes, %d unknown, %d warnings, %d broken\n",
			countFindings(fs, app.FindingOK), countFindings(fs, app.FindingNote), countFindings(fs, app.FindingUnknown),
			countFindings(fs, app.FindingWarning), countFindings(fs, app.FindingBroken))
	}
}
