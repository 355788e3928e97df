package apps

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/spf13/cobra"

	"lattice/app/sessions"
	"lattice/apply"
	"lattice/apply/inspect"
	"lattice/cli/cmdutil"
)

// A composeCopy is one run of 'compose cp'.
type composeCopy struct {
	*composeCmd
	all, archive, follow bool
	number               *int
}

func (c *composeCmd) cp() *cobra.Command {
	k := composeCopy{composeCmd: c}
	cmd := &cobra.Command{
		Use:   "cp SOURCE DESTINATION",
		Short: "Copy files to or from a service",
		Long: `Copy a file or directory to all containers of a service, or from its first one. Write that side as
SERVICE:PATH. If the destination is a directory, the source is copied into it. If the source ends with /. only its
content is copied. Use - for a tar stream on standard input or output.

Files that are copied to a container keep their numeric owners.`,
		Example: c.st.Program + " compose cp web:/var/log/nginx ./logs\n" + c.st.Program + " compose cp ./site/. web:/usr/share/nginx/html",
		Args:    cmdutil.RangeArgs(2, 2, "SOURCE and DESTINATION"),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveDefault
		},
	}

	k.number = numberFlag(cmd)
	cmd.Flags().BoolVar(&k.all, "all", false, "include the containers of 'compose run'")
	cmd.Flags().BoolVarP(&k.archive, "archive", "a", false, "copy to the container as the service's user, who then owns the files")
	cmd.Flags().BoolVarP(&k.follow, "follow-link", "L", false, "if the source is a symbolic link, copy its target")
	cmd.RunE = k.run
	return cmd
}

func (k *composeCopy) run(cmd *cobra.Command, args []string) error {
	from, fromPath, away := parseRemotePath(args[0])
	to, toPath, there := parseRemotePath(args[1])
	if away == there {
		return cmdutil.UsageError(cmd, "either the source or the destination must be in a service, written as SERVICE:PATH")
	}

	ctx := cmd.Context()
	service := from + to
	e, containers, err := k.containers(ctx, service)
	if err != nil {
		return err
	}
	if away {
		r := sessions.Request{Kind: sessions.KindRead, Path: fromRoot(fromPath), User: "0"}
		r.KeepLink = !k.follow && containers[0].Instance.IsKept() // other containers can't do that
		return k.report(containers[0], args, copyFrom(ctx, k.st, targetOf(e, containers[0].Instance), r, args[1], false))
	}
	if args[0] == "-" && len(containers) > 1 {
		return errors.New("standard input can only be copied to one container: choose it with --index")
	}

	for _, c := range containers {
		r := sessions.Request{Kind: sessions.KindWrite, Path: fromRoot(toPath), KeepLink: !k.follow}
		dropped := c.App.CapDrop
		if !k.archive {
			r.User = "0"
			r.KeepOwners = !slices.Contains(dropped, "ALL") && !slices.Contains(dropped, "CHOWN")
		}
		if err := k.report(c, args, copyTo(ctx, k.st, targetOf(e, c.Instance), args[0], r)); err != nil {
			return err
		}
	}

	return nil
}

// containers returns the service's containers that the flags choose. There is at least one.
func (k *composeCopy) containers(ctx context.Context, service string) (*apply.Env, []inspect.ServiceContainer, error) {
	p, e, err := k.open(ctx)
	if err != nil {
		return nil, nil, err
	}

	all, err := inspect.ServiceContainers(ctx, e, p, service)
	all = slices.DeleteFunc(all, func(c inspect.ServiceContainer) bool {
		return (c.App.Origin.OneOff && (!k.all || *k.number != 0)) || (*k.number != 0 && c.Instance.Index != *k.number-1)
	})
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("no container found for service %q", service)
	}
	return e, all, err
}

func (k *composeCopy) report(c inspect.ServiceContainer, args []string, err error) error {
	if err == nil {
		k.st.Info(" %s Copied %s to %s", c.Name(), args[0], args[1])
	}
	return err
}

// fromRoot resolves a path in a container against the root directory, as Docker does. The end of the path is left
// unchanged.
func fromRoot(name string) string {
	if path.IsAbs(name) {
		return name
	}
	return "/" + name
}
