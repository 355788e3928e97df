package apps

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/source"
	"lattice/apply/template"
	"lattice/cli/cmdutil"
	"lattice/internal/printable"
)

// A templateCmd is one run of 'catalog deploy' or 'catalog export'.
type templateCmd struct {
	deployCmd
	request app.TemplateRequest
	dir     string

	env     []string
	envFile string
	dryRun  bool
}

func newCatalogDeploy(st *cmdutil.Streams) *cobra.Command {
	t := templateCmd{deployCmd: deployCmd{st: st}}
	cmd := &cobra.Command{
		Use:   "deploy TEMPLATE [DIR]",
		Short: "Deploy a template as a new project",
		Long: `Deploy a template as a new project, which is named after it unless you give --project. Passwords and keys
are generated once, and become the project's variables. A template has the same rights as 'git push'.

The files are written to DIR, by default a new directory with the project's name. They contain no generated
secrets, so you can commit them. To change the project, edit them and run 'deploy' there.`,
		Example: st.Program + " catalog deploy ghost\n" + st.Program + " catalog deploy ghost --project blog --host blog.example.com",
		Args:    cmdutil.RangeArgs(1, 2, "a TEMPLATE"),
	}

	fl := cmd.Flags()
	fl.StringVar(&t.request.Host, "host", "", "serve the app at `HOST` (default: SERVICE-PROJECT in the cluster's domain)")
	fl.StringArrayVarP(&t.env, "env", "e", nil, "use `NAME=VALUE` instead of the template's value; NAME alone copies it from your shell")
	fl.StringVar(&t.envFile, "env-file", "", "read such values from `FILE`")
	fl.BoolVar(&t.dryRun, "dry-run", false, "check the template and show its apps, but create nothing")
	fl.BoolVar(&t.noWait, "no-wait", false, "return once the deploy has begun")
	t.out = cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(t.deploy)
	return cmd
}

func newCatalogExport(st *cmdutil.Streams) *cobra.Command {
	t := templateCmd{deployCmd: deployCmd{st: st}}
	cmd := &cobra.Command{
		Use:   "export TEMPLATE [DIR]",
		Short: "Write the files of a template, without deploying it",
		Long: `Write the files of a template, after a deploy in the dashboard or to adapt them. A new project gets
its generated variables. The files come from the catalogue as it is now, so they may be newer than
what runs.`,
		Example: st.Program + " catalog export ghost --project blog",
		Args:    cmdutil.RangeArgs(1, 2, "a TEMPLATE"),
	}
	cmd.Flags().StringVar(&t.request.Host, "host", "", "the `HOST` that you chose for the deploy")
	cmd.RunE = cmdutil.WithClient(t.export)
	return cmd
}

// chosenProject ignores the target's project, because a template needs a new one.
func chosenProject(st *cmdutil.Streams) string {
	return cmp.Or(st.Project, os.Getenv("LATTICE_PROJECT"))
}

// lookUp returns the template, and completes the request and the directory.
func (t *templateCmd) lookUp(ctx context.Context, c *client.Client, args []string) (app.TemplateDetails, error) {
	t.brain = c
	t.request.Template, t.request.Project = args[0], chosenProject(t.st)
	details, err := c.Template(ctx, t.request)
	if err != nil {
		return details, err
	}
	if details.Problem != "" {
		return details, fmt.Errorf("the template %s can't be used, and nothing was created: %s", details.FullName(), details.Problem)
	}

	t.request.Project = details.Project
	t.dir = cmp.Or(strings.Join(args[1:], ""), template.Label(details.Project))
	if err := template.CheckDirectory(t.dir, details.Files); err != nil && !t.dryRun {
		return details, &cmdutil.Failure{Code: cmdutil.ExitFile, Err: err, Hint: "name a new directory after the template's name"}
	}
	return details, nil
}

func (t *templateCmd) deploy(ctx context.Context, c *client.Client, args []string) (err error) {
	if t.request.Variables, err = cmdutil.Variables(t.envFile, t.env); err != nil {
		return cmdutil.AsSyntaxError(err)
	}
	if _, err := t.lookUp(ctx, c, args); err != nil {
		return err
	}
	if t.dryRun {
		return t.plan(ctx)
	}

	result, err := c.DeployTemplate(ctx, t.request)
	if err != nil {
		return err
	}

	details := result.Template
	t.st.Info("Deploying %s to the project %s, as release %d.", details.FullName(), details.Project, result.Deploy.Number)
	t.printNotes(details)
	unsaved := t.save(details)
	if !t.noWait {
		result.Deploy, err = t.follow(ctx, result.Deploy)
	}
	t.printNextSteps(details, unsaved)

	switch {
	case *t.out != cmdutil.AsTable:
		return cmp.Or(t.out.Encode(t.st.Out, result), err)
	case err != nil:
		return err
	case t.noWait:
		t.st.Success(result.Deploy.ID, "'%s release show %s' follows the deploy.", t.st.Program, result.Deploy.ID)
	default:
		t.st.Success(details.Project, "%s", strings.Join(append([]string{details.Project + " is deployed."}, details.URLs...), "\n"))
	}
	return nil
}

func (t *templateCmd) plan(ctx context.Context) error {
	result, err := t.brain.PlanTemplate(ctx, t.request)
	if err != nil {
		return err
	}
	if *t.out != cmdutil.AsTable {
		return t.out.Encode(t.st.Out, result)
	}

	t.printNotes(result.Template)
	for _, warning := range result.Plan.Warnings {
		t.st.Info("%s", printable.Text(warning))
	}
	for _, step := range result.Plan.Steps {
		t.st.Success(step.App, "Would %s %s from %s.", step.Action, step.App, step.Image)
	}
	for _, url := range result.Template.URLs {
		t.st.Info("Would serve %s", url)
	}
	return nil
}

func (t *templateCmd) export(ctx context.Context, c *client.Client, args []string) error {
	details, err := t.lookUp(ctx, c, args)
	if err != nil {
		return err
	}
	if err := c.ExportTemplate(ctx, t.request); err != nil {
		return err
	}
	stored, err := c.VariableValues(ctx, details.Project)
	if err != nil {
		return err
	}
	if err := t.save(details); err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}

	for _, name := range details.Variables {
		if _, exists := stored.Values[name]; !exists {
			t.st.Warn("%s would be empty: set it with '%s env set --project %s %[1]s=VALUE'", printable.Line(name), t.st.Program, details.Project)
		}
	}
	for _, url := range details.URLs {
		t.st.Info("The files have the route %s", url)
	}
	t.st.Success(t.dir, "The files are in %s. '%s deploy' there deploys them to the project %s.", t.dir, t.st.Program, details.Project)
	return nil
}

// save writes the files, and makes 'deploy' use their project.
func (t *templateCmd) save(details app.TemplateDetails) error {
	if err := template.WriteDirectory(t.dir, details.Files); err != nil {
		return err
	}
	tree, err := source.OpenWorkTree(t.dir, writtenDirectories)
	if err != nil {
		return err
	}

	for _, name := range slices.Sorted(maps.Keys(details.Files)) {
		if details.Files[name] != "" && tree.Ignores(name) {
			t.st.Warn("a .gitignore matches %s, so the next deploy would leave it out: add an exception", name)
		}
	}
	t.remember(tree.Dir, details.Project, details.Project)
	return nil
}

func (t *templateCmd) printNotes(details app.TemplateDetails) {
	for _, note := range details.Notes {
		t.st.Info("note: %s", note)
	}
}

func (t *templateCmd) printNextSteps(details app.TemplateDetails, unsaved error) {
	program := t.st.Program
	if unsaved != nil {
		target := details.Project
		if t.request.Host != "" {
			target += " --host " + t.request.Host
		}
		t.st.Warn("can't write the files: %v; get them with '%s catalog export %s DIR --project %s'",
			unsaved, program, details.FullName(), target)
	} else {
		t.st.Info("The files are in the directory %s. After you edit them, run '%s deploy' there.", t.dir, program)
	}

	if len(details.Variables) > 0 {
		t.st.Info("'%s catalog values %s' prints the variables, including any passwords.", program, details.Project)
	}
	if details.Instructions != "" {
		t.st.Info("'%s catalog show %s' has the author's instructions.", program, details.FullName())
	}
}
