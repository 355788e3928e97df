package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/cli/apps"
	"lattice/cli/cmdutil"
)

func newHelp(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:       "help [COMMAND | TOPIC | all]",
		Aliases:   []string{"h"},
		Short:     "Show help for a command or topic",
		Example:   st.Program + " help create\n" + st.Program + " help create --all\n" + st.Program + " help debug\n" + st.Program + " help all",
		ValidArgs: []string{"all"},
	}

	for _, t := range topics {
		cmd.ValidArgs = append(cmd.ValidArgs, t.topic)
	}

	all := cmd.Flags().Bool("all", false, "show all options and details, even if they don't fit on a screen")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		root := cmd.Root()
		typed := strings.Join(args, " ")
		if typed == "all" {
			writeHelp(st, root, true)
			return nil
		}
		if i := slices.IndexFunc(topics, func(t group) bool { return t.topic == typed }); i >= 0 {
			topicPage(root, topics[i], *all).write(st.Out)
			return nil
		}

		about, rest, _ := root.Find(args) // it only fails for a root without Args
		if len(rest) > 0 {
			return cmdutil.UnknownCommand(about, rest[0])
		}
		writeHelp(st, about, *all)
		return nil
	}
	return cmd
}

// acceptHelpAll lets every command take --all beside --help. Without --help, only the commands that have their own --all do.
func acceptHelpAll(root *cobra.Command, args []string) {
	if wantsHelp(args) {
		root.PersistentFlags().Bool("all", false, "")
		root.PersistentFlags().Lookup("all").Hidden = true
	}
}

// writeHelp prints a command's help. It fits on a screen unless all is set.
func writeHelp(st *cmdutil.Streams, cmd *cobra.Command, all bool) {
	switch {
	case !cmd.HasParent() && all:
		allCommandsPage(cmd).write(st.Out)
	case !cmd.HasParent():
		firstPage(cmd).write(st.Out)
	case all:
		fullPage(cmd).write(st.Out)
	default:
		shortPage(cmd).write(st.Out)
	}
}

// firstPage has the everyday commands and the topics.
func firstPage(root *cobra.Command) page {
	more := section{title: "More commands, by topic"}
	for _, t := range topics {
		more.rows = append(more.rows, [2]string{"help " + t.topic, t.title})
	}

	return page{
		summary:  root.Long,
		examples: root.Example,
		usage:    root.UseLine(),
		commands: append(commandSections(root, everydayCommands, noSubcommands), more),
		footer:   fmt.Sprintf("'%[1]s help COMMAND' explains a command, and '%[1]s help all' lists them all.", root.CommandPath()),
	}
}

func allCommandsPage(root *cobra.Command) page {
	return page{commands: commandSections(root, topics, subcommandRows), options: optionSections(root), footer: helpCommandAdvice(root)}
}

// topicPage lists a topic's commands. If they don't fit on a screen and all isn't set, it only names their subcommands.
func topicPage(root *cobra.Command, topic group, all bool) page {
	p := page{commands: commandSections(root, []group{topic}, subcommandRows), footer: helpCommandAdvice(root)}
	if !all && !p.fits() {
		p.commands = commandSections(root, []group{topic}, subcommandNames)
	}
	return p
}

func helpCommandAdvice(root *cobra.Command) string {
	return "Run '" + root.CommandPath() + " help COMMAND' for its options and examples."
}

// fullPage has everything about a command.
func fullPage(cmd *cobra.Command) page {
	cmd.InitDefaultHelpFlag() // so that 'help COMMAND' has the same usage line as 'COMMAND --help'
	text := paragraphs(cmp.Or(cmd.Long, cmd.Short+"."))
	below := section{title: "Commands"}
	for _, c := range visibleCommands(cmd) {
		below.rows = append(below.rows, [2]string{c.Name(), c.Short})
	}

	return page{
		summary:  text[0],
		examples: cmd.Example,
		usage:    cmd.UseLine(),
		commands: []section{below},
		details:  text[1:],
		options:  optionSections(cmd),
		aliases:  strings.Join(cmd.Aliases, ", "),
	}
}

// shortPage has a command's everyday options, and as many paragraphs of its description as fit on a screen.
// Its footer says what is missing.
func shortPage(cmd *cobra.Command) page {
	full := fullPage(cmd)
	p := full
	if names, ok := everydayOptions[commandName(cmd)]; ok {
		p.options = []section{namedOptions(cmd, names)}
	} else if apps.IsCompose(cmd.Parent()) {
		p.options = full.options[:1] // without the options that all of these commands share
	}

	moreOptions := countRows(full.options) - countRows(p.options)
	if moreOptions == 0 && p.fits() {
		return p
	}

	p.aliases = ""
	for {
		p.footer = "'" + cmd.CommandPath() + " --help --all' shows " + describeRest(moreOptions, len(p.details) < len(full.details)) + "."
		if p.fits() || len(p.details) == 0 {
			return p
		}
		p.details = p.details[:len(p.details)-1]
	}
}

// describeRest names what a short page leaves out. That is at least the aliases.
func describeRest(options int, hasDetails bool) string {
	more := fmt.Sprintf("%d more options", options)
	if options == 1 {
		more = "one more option"
	}

	switch {
	case options == 0:
		return "more details"
	case hasDetails:
		return more + " and more details"
	}
	return more
}

// commandName returns the path of cmd without the program, such as "volume restore".
func commandName(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), cmd.Root().CommandPath()+" ")
}

// namedOptions lists the options of cmd that are in names, in that order.
func namedOptions(cmd *cobra.Command, names string) section {
	s := section{title: "Common options"}
	for name := range strings.FieldsSeq(names) {
		if f := cmd.Flag(name); f != nil {
			s.rows = append(s.rows, optionRow(f))
		}
	}
	return s
}

func visibleCommands(parent *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(parent.Commands()), func(c *cobra.Command) bool { return c.Hidden })
}

// commands returns the commands of g that this system has.
func (g group) commands(root *cobra.Command) (all []*cobra.Command) {
	for name := range strings.FieldsSeq(g.names) {
		if c, _, err := root.Find([]string{name}); err == nil && c != root && !c.Hidden {
			all = append(all, c)
		}
	}
	return all
}

// commandSections lists the commands of groups. below returns the rows that follow a command.
func commandSections(root *cobra.Command, groups []group, below func(*cobra.Command) [][2]string) (all []section) {
	for _, g := range groups {
		s := section{title: g.title}
		for _, c := range g.commands(root) {
			s.rows = append(s.rows, [2]string{c.Name(), c.Short})
			s.rows = append(s.rows, below(c)...)
		}
		all = append(all, s)
	}

	return all
}

func noSubcommands(*cobra.Command) [][2]string { return nil }

func subcommandRows(parent *cobra.Command) (rows [][2]string) {
	for _, c := range visibleCommands(parent) {
		rows = append(rows, [2]string{parent.Name() + " " + c.Name(), c.Short})
	}
	return rows
}

func subcommandNames(parent *cobra.Command) [][2]string {
	var names []string
	for _, c := range visibleCommands(parent) {
		names = append(names, c.Name())
	}
	if len(names) == 0 {
		return nil
	}
	return [][2]string{{"", "Commands: " + strings.Join(names, ", ")}}
}

// optionSections lists the options of cmd, including global options. The last section has the ungrouped options.
func optionSections(cmd *cobra.Command) (all []section) {
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	var flags []*pflag.Flag
	for _, set := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
		set.VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				flags = append(flags, f)
			}
		})
	}

	var groups []group
	if cmd.HasParent() && apps.IsCompose(cmd.Parent()) { // the command's own options, then the shared options
		own := group{title: "Options"}
		shared := group{title: "Options of compose"}
		for _, f := range flags {
			if cmd.LocalFlags().Lookup(f.Name) != nil {
				own.names += " " + f.Name
			} else {
				shared.names += " " + f.Name
			}
		}
		groups = []group{own, shared}
	} else if len(flags) > maxUngroupedOptions {
		groups = appOptions
		if cmd.Flags().Lookup("data-dir") != nil {
			groups = nodeOptions
		} else if cmd.Flags().Lookup("git") != nil {
			groups = applyOptions
		}
	}

	for _, g := range groups {
		s := section{title: g.title}
		for name := range strings.FieldsSeq(g.names) {
			if i := slices.IndexFunc(flags, func(f *pflag.Flag) bool { return f.Name == name }); i >= 0 {
				s.rows = append(s.rows, optionRow(flags[i]))
				flags = slices.Delete(flags, i, i+1)
			}
		}
		all = append(all, s)
	}

	rest := section{title: "Options"}
	for _, f := range flags {
		rest.rows = append(rest.rows, optionRow(f))
	}
	return append(all, rest)
}

var zeroUnits = regexp.MustCompile(`^(\d+h)0m0s$|^(\d+m)0s$`)

func optionRow(f *pflag.Flag) [2]string {
	value, usage := pflag.UnquoteUsage(f)
	term := "    --" + f.Name
	if f.Shorthand != "" {
		term = "-" + f.Shorthand + ", --" + f.Name
	}
	if value == strings.ToLower(value) {
		value = strings.ToUpper(value)
	}
	if f.NoOptDefVal == "" {
		term += " " + value
	}

	switch {
	case f.Name == "help":
		usage = "show this help"
	case f.Name == "version":
		usage = "print this program's version"
	case !slices.Contains([]string{"", "0", "-1", "0s", "false", "[]"}, f.DefValue) && !strings.Contains(usage, "(default"):
		usage += " (default: " + zeroUnits.ReplaceAllString(strings.Trim(f.DefValue, "[]"), "$1$2") + ")"
	}
	return [2]string{term, usage}
}
