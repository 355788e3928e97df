package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/appform"
	"lattice/app/provided"
	"lattice/cli/cmdutil"
)

func newDomain(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "domain",
		Short: "Give apps your own domain names",
		Long: `Give apps your own domain names, and see their certificates. To change the domain under which all apps get
their default address, use 'cluster set --domain'.`,
		Example: st.Program + " domain add web shop.example.com\n" + st.Program + " domains",
	}
	cmd.AddCommand(newDomainAdd(st), newDomainList(st), newDomainRemove(st))
	return cmd
}

func newDomainAdd(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add APP HOST",
		Short: "Route a host name to an app",
		Long: `Route a host name to an app, which keeps its other addresses. HOST may have a path and a port, as in
shop.example.com/api:8080. The command says which DNS record you need, and shows the state of the
certificate. The route gets the app's passwords and allow lists, and stays through later deploys.

An app's first own domain becomes its primary URL. With --redirect, HOST sends its visitors there.`,
		Example: st.Program + " domain add web example.com\n" + st.Program + " domain add web www.example.com --redirect",
		Args:    cmdutil.RangeArgs(2, 2, "APP and HOST"),
	}

	redirect := cmd.Flags().Bool("redirect", false, "redirect HOST to the app's primary URL; --redirect=false ends that")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		change := domainChange{add: args[1:]}
		if cmd.Flags().Changed("redirect") {
			change.redirect = redirect
		}
		route, err := changeDomain(ctx, st, c, args, change)
		if err != nil {
			return err
		}

		report, err := inspectHost(ctx, c, args[0], route.Host)
		if err != nil {
			return fmt.Errorf("%s is routed to %s, but its state is unknown: %w", route.Host, args[0], err)
		}
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, report)
		}

		if *redirect {
			st.Success(report.Host, "%s%s now redirects to the primary URL of %s.", report.Host, route.Path, args[0])
		} else {
			st.Success(report.Host, "%s%s is now routed to %s.", report.Host, route.Path, args[0])
		}
		report.write(st)
		cmdutil.NoteLocalOnly(st, report.isUnreachable)
		return nil
	})
	return cmd
}

func newDomainRemove(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "remove APP HOST",
		Short:   "Stop routing a host name to an app",
		Example: st.Program + " domain remove web shop.example.com",
		Args:    cmdutil.RangeArgs(2, 2, "APP and HOST"),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
			route, err := changeDomain(ctx, st, c, args, domainChange{remove: args[1:]})
			if err == nil {
				st.Success(route.Host, "%s%s is no longer routed to %s.", route.Host, route.Path, args[0])
			}
			return err
		}),
	}
}

// A domainChange adds or removes a route.
type domainChange struct {
	add, remove []string
	redirect    *bool // of the added route; nil: unchanged
}

// changeDomain adds or removes the route in args, as f says, and returns it.
func changeDomain(ctx context.Context, st *cmdutil.Streams, c *client.Client, args []string, f domainChange) (app.Route, error) {
	ctx, endEdit, err := c.ReserveEdit(ctx, args[0])
	if err != nil {
		return app.Route{}, fmt.Errorf("change the routes of %s: %w", args[0], err)
	}
	defer endEdit()

	before, err := c.App(ctx, args[0])
	if errors.Is(err, app.ErrNotFound) && strings.Contains(args[0], ".") && !strings.Contains(args[1], ".") {
		err = &cmdutil.Failure{Code: cmdutil.ExitSyntax, Err: err, Hint: "the app comes first, and then the host name"}
	}
	if err != nil {
		return app.Route{}, err
	}

	route, err := app.ParseRoute(args[1])
	if err != nil {
		return route, cmdutil.AsSyntaxError(err)
	}
	info, err := c.Info(ctx)
	if err != nil {
		return route, err
	}

	after := before.App.WithDefaults()
	set := appform.RouteSet{Status: before, Domain: info.Domain}
	if err := set.Change(&after, f.add, f.remove); err != nil {
		return route, cmdutil.AsSyntaxError(err)
	}
	if f.redirect != nil {
		if err := set.SetRedirect(&after, route, *f.redirect); err != nil {
			return route, cmdutil.AsSyntaxError(err)
		}
	}
	if after, err = c.UpdateApp(ctx, after.WithDefaults(), app.RolloutOptions{}, false); err != nil {
		return route, fmt.Errorf("change the routes of %s: %w", args[0], err)
	}

	for _, r := range after.Routes {
		isNew := !slices.ContainsFunc(before.App.Routes, func(o app.Route) bool { return set.Same(o, r) })
		if isNew && r.IsProtected() && len(before.App.Routes) > 0 {
			st.Info("%s%s has the same password or allow list as the app's other routes.", r.Host, r.Path)
		}
	}
	if now, err := c.App(ctx, args[0]); err == nil && webURL(now) != webURL(before) && webURL(now) != "" {
		st.Info("The primary URL of %s is now %s. Variables such as %s get it with the next deploy.",
			args[0], webURL(now), provided.URLName(args[0]))
	}
	route.Host = app.Routers{Domain: info.Domain}.Host(route.Host)
	return route, nil
}

// A hostReport says what a host name still needs.
type hostReport struct {
	app.RoutedHost
	api.HostDNS // as this machine sees it

	isUnreachable bool // the host is meant for other machines, which can't reach the cluster
}

func inspectHost(ctx context.Context, c *client.Client, name, host string) (r hostReport, err error) {
	info, err := c.Info(ctx)
	if err != nil {
		return r, err
	}
	all, err := c.Hosts(ctx)
	if err != nil {
		return r, err
	}

	r = hostReport{RoutedHost: app.RoutedHost{Host: host, App: name}, HostDNS: api.CheckDNS(ctx, host, info)}
	r.isUnreachable = info.IsLocalOnly && r.State != api.DNSLocal
	if i := slices.IndexFunc(all, func(h app.RoutedHost) bool { return h.Host == host }); i >= 0 {
		r.Certificate = all[i].Certificate
	}
	return r, nil
}

func (r hostReport) write(st *cmdutil.Streams) {
	switch r.State {
	case api.DNSLocal:
		st.Info("DNS: it needs no record, and only works on the router's machine.")
	case api.DNSCorrect:
		st.Info("DNS: it already resolves to the router, at %s.", strings.Join(r.Addresses, ", "))
	default:
		now := "it doesn't resolve yet"
		if len(r.ResolvesTo) > 0 {
			now = "it resolves to " + strings.Join(r.ResolvesTo, ", ")
		}
		st.Info("DNS: %s. Add this record, with your public address instead if the cluster is behind NAT:", now)
		cmdutil.DNSRecords(r.Records).Write(st.InfoOutput())
	}

	st.Info("Certificate: %s.", r.Certificate)
	if r.Certificate.Source == app.CertificateNone {
		st.Info("For HTTPS, an admin can turn on Let's Encrypt:\n"+
			"  %s cluster set --acme-url https://acme-v02.api.letsencrypt.org/directory --acme-email ADDRESS", st.Program)
	}
}

func newDomainList(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [APP]",
		Short:   "List the host names of apps, with their certificates",
		Example: st.Program + " domains\n" + st.Program + " domain list web",
		Args:    cmdutil.RangeArgs(0, 1, "APP"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		all, err := c.Hosts(ctx)
		if err == nil && len(args) > 0 {
			_, err = c.App(ctx, args[0])
			all = slices.DeleteFunc(all, func(h app.RoutedHost) bool { return h.App != args[0] })
		} else {
			all = cmdutil.InCurrentProject(st, all, func(h app.RoutedHost) string { return h.App })
		}
		if err != nil {
			return fmt.Errorf("list the host names: %w", err)
		}

		return cmdutil.PrintList(st, *out, all, func(h app.RoutedHost) string { return h.Host }, hostsTable,
			"No host names. Add one: "+st.Program+" domain add APP HOST")
	})
	return cmd
}

func hostsTable(all []app.RoutedHost) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Host", "App", "Certificate")
	for _, h := range all {
		t.Row(cmdutil.Styled(h.Host, cmdutil.Bold), h.App, h.Certificate.String())
	}
	return &t
}
