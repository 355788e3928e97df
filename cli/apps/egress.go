package apps

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newProjectsEgress(st *cmdutil.Streams) *cobra.Command {
	var logRefused bool
	cmd := &cobra.Command{
		Use:   "egress PROJECT [RULE…]",
		Short: "Restrict a project's outgoing connections",
		Long: `Restrict a project's connections to addresses outside the private network. The rules
replace the existing ones and apply immediately. Without a RULE, print the current rules.

RULE is TO[:PORTS][/PROTOCOL], where TO is an IPv4 address, a network such as 10.0.0.0/8, or

  any      every address; on its own, it removes the limit
  public   the internet: all but private and link-local addresses

and PROTOCOL is tcp, udp or icmp. The rule dns is any:53, and none on its own allows nothing. Cloud
Foundry's default security groups correspond to public and dns.`,
		Example: st.Program + " project egress shop public dns\n" +
			st.Program + " project egress shop public:443 192.168.1.10:5432/tcp --log\n" +
			st.Program + " project egress shop any",
		Args: cmdutil.RangeArgs(1, -1, "PROJECT"),
	}

	cmd.Flags().BoolVar(&logRefused, "log", false, "write refused TCP and UDP connections to the apps' logs")
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		project := args[0]
		rules := args[1:]
		if len(rules) == 0 {
			if logRefused {
				return cmdutil.UsageError(cmd, "--log needs rules")
			}
			return showEgress(ctx, st, c, project)
		}

		e := app.Egress{Allow: []app.EgressRule{}, LogRefused: logRefused}
		for _, text := range rules {
			if text == "none" && len(rules) == 1 {
				break
			}
			r, err := app.ParseEgressRule(text)
			if err != nil {
				return cmdutil.AsSyntaxError(err)
			}
			e.Allow = append(e.Allow, r)
		}

		p, err := c.ChangeProject(ctx, project, api.ProjectChange{Egress: &e})
		if err != nil {
			return fmt.Errorf("change the project %s: %w", project, err)
		}

		st.Info("Apps of the project %s may connect to: %s", project, egressText(p.Egress))
		return nil
	})
	return cmd
}

// showEgress prints one rule per line.
func showEgress(ctx context.Context, st *cmdutil.Streams, c *client.Client, name string) error {
	all, err := c.Projects(ctx)
	if err != nil {
		return fmt.Errorf("list the projects: %w", err)
	}

	i := slices.IndexFunc(all, func(p app.Project) bool { return p.Name == name })
	if i < 0 {
		return fmt.Errorf("project %q %w", name, app.ErrNotFound)
	}

	fmt.Fprintln(st.Out, strings.ReplaceAll(egressText(all[i].Egress), " ", "\n"))
	return nil
}

// egressText returns rules as the command takes them.
func egressText(e *app.Egress) string {
	if e == nil {
		return "any"
	}
	var rules []string
	for _, r := range e.Allow {
		rules = append(rules, r.String())
	}
	return cmp.Or(strings.Join(rules, " "), "none")
}
