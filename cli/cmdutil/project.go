package cmdutil

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/app"
)

// CurrentProject returns the project that the user has chosen with --project, LATTICE_PROJECT or the target, in that
// order. The result may be a pattern, and is "" if no project was chosen; unqualified names are then in
// DirectoryProject or app.DefaultProject.
func (st *Streams) CurrentProject() string {
	if st.Project != "" {
		return st.Project
	}
	return usualProject()
}

// usualProject is the current project of a command without --project.
func usualProject() string {
	if p := os.Getenv("LATTICE_PROJECT"); p != "" {
		return p
	}
	t, _ := CurrentTarget() // the command itself reports the error
	return t.Project
}

// AdviseOn prepares st.Program for advice about the given unique names. Names in the default project have no suffix, so
// without --project, a command that the user copies would act on a namesake in the usual project.
func (st *Streams) AdviseOn(names ...string) {
	const flag = " --project " + app.DefaultProject
	elsewhere := func(name string) bool {
		name, _, _ = strings.Cut(name, "/")
		return app.ProjectOf(name) != app.DefaultProject
	}
	about := (len(names) > 0 && !slices.ContainsFunc(names, elsewhere)) || (len(names) == 0 && st.Project == app.DefaultProject)
	if about && cmp.Or(usualProject(), st.DirectoryProject(), app.DefaultProject) != app.DefaultProject {
		st.Program = strings.TrimSuffix(st.Program, flag) + flag
	}
}

// FullName converts a name typed by the user to the unique name of an app, a task, a schedule, a log drain or a secret.
// The name may be followed by an instance or a volume, as in web/0 or db/data.
func (st *Streams) FullName(typed string) string {
	called, rest := typed, ""
	if i := strings.IndexByte(typed, '/'); i >= 0 {
		called, rest = typed[:i], typed[i:]
	}
	if called == "" {
		return typed
	}

	name, project := app.SplitName(called)
	if name == called {
		project = st.projectFor(name)
	}
	return app.JoinName(name, project) + rest
}

// InChosenProject is FullName for things that don't belong to the working directory's project, such as the receivers of alerts.
func (st *Streams) InChosenProject(typed string) string {
	return (&Streams{Project: st.Project}).FullName(typed)
}

// TypedName is the opposite of FullName.
func (st *Streams) TypedName(full string) string {
	name, project := app.SplitName(full)
	if project == cmp.Or(st.CurrentProject(), st.DirectoryProject(), app.DefaultProject) {
		return name
	}
	if !strings.Contains(full, ".") {
		return full + "." + app.DefaultProject
	}
	return full
}

// ResolveNames lets cmd and all subcommands accept names as in FullName. Their usage lines and flags say which
// arguments are names.
func ResolveNames(st *Streams, cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		ResolveNames(st, c)
	}

	run := cmd.RunE
	if run == nil {
		return
	}

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		st.EnterDirectory(cmd)
		args = slices.Clone(args)
		var names []string
		lacksName := cmd.ArgsLenAtDash() == 0 && strings.Contains(cmd.Use, "] [-- ")
		for i := range args {
			if isProjectName(ArgKinds(cmd, i)) && !lacksName {
				args[i] = st.FullName(args[i])
				names = append(names, args[i])
			}
		}

		var err error
		cmd.Flags().Visit(func(f *pflag.Flag) {
			if kind, _ := pflag.UnquoteUsage(f); err == nil && isProjectName(withoutComposeServices(cmd, []string{kind})) {
				err = st.resolveFlag(f.Value)
			}
		})
		if err != nil {
			return err
		}

		st.AdviseOn(names...)
		err = run(cmd, args)
		if errors.Is(err, app.ErrNotFound) {
			if list := listBeside(cmd); len(names) == 0 && list != nil && HintFor(err, st.Program) == appsHint(st.Program) {
				return &Failure{Code: ExitCode(err), Err: err, Hint: "'" + list.CommandPath() + "' shows what there is"}
			}
			for _, name := range names {
				short, _ := app.SplitName(name)
				hint := cmp.Or(cmd.Annotations[nameAdvice+short], similarApps(cmd, name))
				if hint == "" {
					continue
				}
				if strings.Contains(name, "/") { // the brain only knows that the path is wrong
					err = fmt.Errorf("%q %w", name, app.ErrNotFound)
				}
				return &Failure{Code: ExitCode(err), Err: err, Hint: hint}
			}
		}
		return err
	}
}

// listBeside returns the command 'list' of the noun that cmd belongs to, or nil.
func listBeside(cmd *cobra.Command) *cobra.Command {
	if !cmd.HasParent() || !cmd.Parent().HasParent() {
		return nil
	}
	all := cmd.Parent().Commands()
	if i := slices.IndexFunc(all, func(c *cobra.Command) bool { return c.Name() == "list" }); i >= 0 {
		return all[i]
	}
	return nil
}

// similarApps suggests what the user may have meant by an app that doesn't exist. The result is "" if nothing matches.
func similarApps(cmd *cobra.Command, full string) string {
	c, err := Client()
	if err != nil {
		return ""
	}

	apps, _ := c.Apps(cmd.Context()) // without them there is no hint
	full, below, _ := strings.Cut(full, "/")
	name, project := app.SplitName(full)
	var others, here, members []string

	for _, a := range apps {
		other, in := app.SplitName(a.App.Name)
		switch {
		case a.App.Name == full:
			return "" // something else is missing
		case other == name, other == below && in == name: // the latter is PROJECT/APP
			others = append(others, a.App.Name+defaultSuffix(in, project))
		case in == name:
			members = append(members, a.App.Name)
		case in == project:
			here = append(here, a.App.Name)
		}
	}

	switch near := closestMatch(full, here); {
	case len(others) > 0:
		return "did you mean " + strings.Join(others, " or ") + "?"
	case len(members) > 0:
		return adviseOnProject(cmd, name, members)
	case near != "":
		return "did you mean " + near + "?"
	}
	return ""
}

// defaultSuffix returns what the name of an app in a project needs for a user whose names mean apps in another one.
func defaultSuffix(project, usual string) string {
	if project == app.DefaultProject && usual != project {
		return "." + project
	}
	return ""
}

// adviseOnProject is for a user who has given cmd a project instead of an app.
func adviseOnProject(cmd *cobra.Command, project string, apps []string) string {
	verb, rest, err := cmd.Root().Find([]string{"project", commandName(cmd)})
	if err == nil && len(rest) == 0 {
		return fmt.Sprintf("%s is a project: use '%s %[1]s', or name one of its apps, such as %[3]s", project, verb.CommandPath(), apps[0])
	}
	return project + " is a project: name one of its apps (" + strings.Join(apps, ", ") + ")"
}

func (st *Streams) resolveFlag(v pflag.Value) error {
	list, ok := v.(pflag.SliceValue)
	if !ok {
		return v.Set(st.FullName(v.String()))
	}
	var names []string
	for _, name := range list.GetSlice() {
		names = append(names, st.FullName(name))
	}
	return list.Replace(names)
}

// isProjectName reports whether an argument that can be any of kinds is a name in a project.
// Commands that also accept cells resolve it themselves.
func isProjectName(kinds []string) bool {
	return !slices.Contains(kinds, "CELL") && slices.ContainsFunc(kinds, func(k string) bool {
		return k == "APP" || k == "TASK" || k == "SCHEDULE" || k == "SECRET" || k == "SERVICE" || k == "DATABASE" || k == "DRAIN"
	})
}

// ArgKinds returns the kinds, such as APP and TASK, that the usage line of cmd allows for argument i. The last argument
// may be repeated.
func ArgKinds(cmd *cobra.Command, i int) []string {
	words := strings.Fields(strings.ReplaceAll(cmd.Use, " | ", "|"))[1:]
	if len(words) == 0 || (i >= len(words) && !strings.HasSuffix(words[len(words)-1], "…")) {
		return nil
	}

	kinds := strings.FieldsFunc(words[min(i, len(words)-1)], func(r rune) bool { return r < 'A' || r > 'Z' })
	return withoutComposeServices(cmd, kinds)
}

// withoutComposeServices drops SERVICE from the kinds of an argument or flag of a 'compose' command, where it is a name in a file.
func withoutComposeServices(cmd *cobra.Command, kinds []string) []string {
	if cmd.HasParent() && cmd.Parent().Name() == "compose" {
		return slices.DeleteFunc(kinds, func(k string) bool { return k == "SERVICE" })
	}
	return kinds
}

// InCurrentProject returns the items in the current project, or all items if no project was chosen, and tells the user
// which are shown. name returns an item's app, task or schedule.
func InCurrentProject[T any](st *Streams, items []T, name func(T) string) []T {
	listed := st.ListFilter()
	projects := map[string]bool{}
	items = slices.DeleteFunc(items, func(item T) bool {
		if !listed(name(item)) {
			return true
		}
		_, project := app.SplitName(name(item))
		projects[project] = true
		return false
	})

	if st.ListedProject() == "" && len(projects) > 1 {
		st.Info("All projects (--project NAME shows one):")
	}
	return items
}

// ListFilter returns a function that reports whether lists include the app, task or schedule with a given unique name.
// Lists show the current project, or all projects if no project was chosen.
func (st *Streams) ListFilter() func(name string) bool {
	current := cmp.Or(st.CurrentProject(), "*")
	return func(name string) bool {
		_, project := app.SplitName(name)
		ok, _ := path.Match(current, project)
		return ok
	}
}

// ListedProject announces and returns the project that lists show. The result may be a pattern, and is "" for all
// projects.
func (st *Streams) ListedProject() string {
	current := st.CurrentProject()
	if current == "" || current == "*" {
		return ""
	}
	st.Info("Project %s (--project '*' shows all):", current)
	return current
}

// nameMatches reports whether the unique name full matches a pattern, which is of the form
// NAME.PROJECT, or NAME for the default project.
func nameMatches(pattern, full string) (bool, error) {
	namePattern, projectPattern := app.SplitName(pattern)
	name, project := app.SplitName(full)
	ok, err := path.Match(namePattern, name)
	inProject, err2 := path.Match(projectPattern, project)
	return ok && inProject, cmp.Or(err, err2)
}
