package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/source"
	"lattice/cli/cmdutil"
)

func newOpen(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "open [APP]",
		Short: "Open an app in a browser",
		Long: `Open an app in a browser, or print its URL if there is no browser. APP may also be a project with one web app.
Without APP, it opens what this directory was deployed as, or else the only app that has a URL.`,
		Example: st.Program + " open\n" + st.Program + " open web\ncurl $(" + st.Program + " open web --print)",
		Args:    cmdutil.RangeArgs(0, 1, "APP"),
	}

	onlyPrint := cmd.Flags().Bool("print", false, "print the URL instead of opening a browser")
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		all, err := c.Apps(ctx)
		if err != nil {
			return fmt.Errorf("list the apps: %w", err)
		}

		s, err := onlyWebApp(st, appsToOpen(st, all, strings.Join(args, "")), args)
		if err != nil {
			return err
		}
		if s.App.Stopped {
			st.Warn("%s is stopped: '%s start %[1]s' starts it", s.App.Name, st.Program)
		}

		if url := webURL(s); *onlyPrint || !cmdutil.OpenBrowser(url) {
			fmt.Fprintln(st.Out, url)
		} else {
			st.Success(url, "Opened %s in the browser.", url)
		}
		return nil
	})
	return cmd
}

// webURL returns an app's first URL that a browser can open, or "".
func webURL(s app.Status) string {
	for _, url := range s.URLs {
		if strings.HasPrefix(url, "http") && !strings.Contains(url, "*") {
			return url
		}
	}
	return ""
}

// appsToOpen returns the apps that the user may mean by a name, or without one in the working directory.
func appsToOpen(st *cmdutil.Streams, all []app.Status, name string) []app.Status {
	where := func(matches func(a app.App, short, project string) bool) []app.Status {
		return slices.DeleteFunc(slices.Clone(all), func(s app.Status) bool {
			short, project := app.SplitName(s.App.Name)
			return !matches(s.App, short, project)
		})
	}

	if name != "" {
		if found := where(func(a app.App, _, _ string) bool { return a.Name == name }); len(found) > 0 {
			return found
		}
		typed, _ := app.SplitName(name)
		return where(func(_ app.App, _, project string) bool { return project == typed })
	}

	if tree, err := source.OpenWorkTree(".", nil); err == nil && tree.HasSource() {
		set, in := knownName(tree)
		set, in = cmp.Or(set, defaultName(st, tree.Dir)), cmp.Or(st.Project, in)
		found := where(func(a app.App, short, project string) bool {
			return (short == set || a.ApplySet == set) && (in == "" || project == in)
		})
		if len(found) > 0 {
			return found
		}
	}

	if here := st.DirectoryProject(); here != "" {
		return where(func(_ app.App, _, project string) bool { return project == here })
	}

	isListed := st.ListFilter()
	return where(func(a app.App, _, _ string) bool { return isListed(a.Name) })
}

// onlyWebApp returns the one app among candidates that has a URL.
func onlyWebApp(st *cmdutil.Streams, candidates []app.Status, args []string) (app.Status, error) {
	var web []app.Status
	var names []string
	for _, s := range candidates {
		if webURL(s) != "" {
			web = append(web, s)
			names = append(names, st.TypedName(s.App.Name))
		}
	}

	switch {
	case len(web) == 1:
		return web[0], nil
	case len(web) > 1:
		return app.Status{}, &cmdutil.Failure{
			Code: cmdutil.ExitSyntax,
			Err:  errors.New("several apps have a URL: " + strings.Join(names, ", ")),
			Hint: "name one, as in '" + st.Program + " open " + names[0] + "'",
		}
	case len(candidates) == 0 && len(args) > 0:
		return app.Status{}, fmt.Errorf("app %q %w", args[0], app.ErrNotFound)
	case len(candidates) == 0:
		return app.Status{}, &cmdutil.Failure{
			Code: cmdutil.ExitCommand,
			Err:  errors.New("there are no apps"),
			Hint: "'" + st.Program + " deploy' deploys this directory",
		}
	}
	return app.Status{}, &cmdutil.Failure{
		Code: cmdutil.ExitCommand,
		Err:  fmt.Errorf("%s has no URL", candidates[0].App.Name),
		Hint: "'" + st.Program + " domain add " + candidates[0].App.Name + " HOST' gives it one",
	}
}
