package apps

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/template"
	"lattice/cli/cmdutil"
	"lattice/internal/printable"
)

func newCatalogSearch(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "search [WORD…]",
		Short:   "List the templates that match all the words",
		Example: st.Program + " catalog search\n" + st.Program + " catalog search password manager",
		Args:    cmdutil.RangeArgs(0, -1, ""),
	}
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, words []string) error {
		found, err := c.Templates(ctx, strings.Join(words, " "))
		if err != nil {
			return err
		}
		none := "No templates found. '" + st.Program + " catalog list' shows the catalogues."
		return cmdutil.PrintList(st, *out, found, app.Template.FullName, templatesTable, none)
	})
	return cmd
}

func templatesTable(all []app.Template) *cmdutil.Table {
	var table cmdutil.Table
	table.Header("Template", "Catalogue", "Description")
	for _, t := range all {
		description := fmt.Sprintf("%.80s", t.Description)
		if description != t.Description {
			description += "…"
		}
		table.Row(cmdutil.Styled(t.Name, cmdutil.Bold), t.Catalog, description)
	}
	return &table
}

func newCatalogShow(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show TEMPLATE",
		Short:   "Show a template's images, URLs and variables",
		Example: st.Program + " catalog show ghost\n" + st.Program + " catalog show dokploy/ghost --compose",
		Args:    cmdutil.RangeArgs(1, 1, "a TEMPLATE"),
	}
	onlyCompose := cmd.Flags().Bool("compose", false, "print the Compose file instead")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		t, err := c.Template(ctx, app.TemplateRequest{Template: args[0], Project: chosenProject(st)})
		switch {
		case err != nil:
			return err
		case *out != cmdutil.AsTable:
			return out.Encode(st.Out, t)
		case *onlyCompose && t.Problem == "":
			fmt.Fprint(st.Out, printable.Text(t.Files[template.ComposeFile]))
		case st.Quiet:
			fmt.Fprintln(st.Out, t.FullName())
		default:
			printTemplate(st, t)
		}
		return nil
	})
	return cmd
}

func printTemplate(st *cmdutil.Streams, t app.TemplateDetails) {
	list := func(items []string) string { return strings.Join(items, ", ") }
	for _, row := range [][2]string{
		{"Template", t.FullName()}, {"Title", t.Title}, {"Version", t.Version}, {"Description", t.Description}, {"Website", t.Website},
		{"Tags", list(t.Tags)}, {"Images", list(t.Images)}, {"URLs", list(t.URLs)}, {"Variables", list(t.Variables)},
		{"Files", list(slices.Sorted(maps.Keys(t.Files)))}, {"Problem", t.Problem},
	} {
		if row[1] != "" {
			fmt.Fprintf(st.Out, "%-13s%s\n", row[0], printable.Line(row[1]))
		}
	}

	if t.Instructions != "" {
		fmt.Fprintf(st.Out, "\n%s\n", printable.Text(t.Instructions))
	}
	if t.Problem == "" {
		st.Info("'%s catalog deploy %s --dry-run' checks whether it can run here.", st.Program, t.FullName())
	}
}

func newCatalogValues(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "values PROJECT [VARIABLE]",
		Short:   "Print a project's variables, including generated passwords",
		Example: st.Program + " catalog values wiki\n" + st.Program + " catalog values wiki ADMIN_PASSWORD",
		Args:    cmdutil.RangeArgs(1, 2, "a PROJECT"),
	}
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		stored, err := c.VariableValues(ctx, args[0])
		if err != nil {
			return err
		}

		values := stored.Env()
		wantsOne := len(args) == 2
		maps.DeleteFunc(values, func(name, _ string) bool { return wantsOne && name != args[1] })
		switch {
		case len(stored.Values) == 0:
			return fmt.Errorf("the project %s has no variables, or you aren't its editor: '%s env list' shows all names", args[0], st.Program)
		case len(values) == 0:
			return fmt.Errorf("the project %s has no variable %s: '%s env list --project %[1]s' lists them", args[0], args[1], st.Program)
		case *out != cmdutil.AsTable:
			return out.Encode(st.Out, values)
		case wantsOne:
			fmt.Fprintln(st.Out, printable.Text(values[args[1]]))
		default:
			for _, name := range slices.Sorted(maps.Keys(values)) {
				fmt.Fprintln(st.Out, printable.Text(name+"="+values[name]))
			}
		}
		return nil
	})
	return cmd
}
