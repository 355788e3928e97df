package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/cli/apps"
	"lattice/cli/cmdutil"
)

const (
	maxTextWidth = 100 // columns beyond which text is hard to read
	maxTermWidth = 28  // a longer command or option gets its own line
)

// A section is a part of the help with a heading and two columns.
type section struct {
	title string
	rows  [][2]string
}

func newHelp(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:       "help [COMMAND | TOPIC | all]",
		Aliases:   []string{"h"},
		Short:     "Show help for a command or topic",
		Example:   st.Program + " help create\n" + st.Program + " help debug\n" + st.Program + " help all",
		ValidArgs: []string{"all"},
	}

	for _, t := range topics {
		cmd.ValidArgs = append(cmd.ValidArgs, t.topic)
	}

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		typed := strings.Join(args, " ")
		if wanted := slices.DeleteFunc(slices.Clone(topics), func(t group) bool { return typed != t.topic && typed != "all" }); len(wanted) > 0 {
			writeSections(st, commandSections(cmd.Root(), wanted, true))
			writeText(st, "Run '"+st.Program+" help COMMAND' for its options and examples.")
			return nil
		}

		about, rest, _ := cmd.Root().Find(args) // it only fails for a root without Args
		if len(rest) > 0 {
			return cmdutil.UnknownCommand(about, rest[0])
		}
		return about.Help()
	}
	return cmd
}

// writeHelp prints a command's help. The root's has only the everyday commands and the topics, so that it fits on a screen.
func writeHelp(st *cmdutil.Streams, cmd *cobra.Command) {
	writeText(st, cmp.Or(cmd.Long, cmd.Short)+"\n")
	writeBlock(st, "Usage", cmd.UseLine())
	if !cmd.HasParent() {
		more := section{title: "More commands, by topic"}
		for _, t := range topics {
			more.rows = append(more.rows, [2]string{"help " + t.topic, t.title})
		}
		writeSections(st, slices.Concat(commandSections(cmd, everydayCommands, false), []section{more}, optionSections(cmd)))
		writeText(st, fmt.Sprintf("'%[1]s help COMMAND' explains a command, and '%[1]s help all' lists them all.", st.Program))
		return
	}

	below := section{title: "Commands"}
	for _, c := range visibleCommands(cmd) {
		below.rows = append(below.rows, [2]string{c.Name(), c.Short})
	}

	writeSections(st, []section{below})
	writeBlock(st, "Aliases", strings.Join(cmd.Aliases, ", "))
	writeBlock(st, "Examples", cmd.Example)
	writeSections(st, optionSections(cmd))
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

// commandSections lists the commands of groups, and if detailed is set, also their subcommands.
func commandSections(root *cobra.Command, groups []group, detailed bool) (all []section) {
	for _, g := range groups {
		s := section{title: g.title}
		for _, c := range g.commands(root) {
			if !detailed {
				s.rows = append(s.rows, [2]string{c.Name(), c.Short})
				continue
			}
			s.rows = append(s.rows, [2]string{c.Name(), c.Short})
			for _, below := range visibleCommands(c) {
				s.rows = append(s.rows, [2]string{c.Name() + " " + below.Name(), below.Short})
			}
		}
		all = append(all, s)
	}

	return all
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

func textWidth(st *cmdutil.Streams) int {
	width, _ := st.Out.Size()
	return min(width, maxTextWidth)
}

func writeText(st *cmdutil.Streams, text string) { fmt.Fprintln(st.Out, wrapText(text, textWidth(st))) }

// writeBlock prints text under a heading, unless it is empty.
func writeBlock(st *cmdutil.Streams, title, text string) {
	if text != "" {
		fmt.Fprintf(st.Out, "%s\n  %s\n\n", st.Out.Paint(cmdutil.Bold, strings.ToUpper(title)), strings.ReplaceAll(text, "\n", "\n  "))
	}
}

func writeSections(st *cmdutil.Streams, sections []section) {
	for _, s := range sections {
		writeBlock(st, s.title, formatRows(s.rows, termWidth(sections), textWidth(st)-2))
	}
}

// termWidth returns the width of the first column.
func termWidth(sections []section) (width int) {
	for _, s := range sections {
		for _, row := range s.rows {
			if len(row[0]) <= maxTermWidth {
				width = max(width, len(row[0]))
			}
		}
	}
	return width
}

// formatRows aligns rows in two columns, and wraps the second so that lines have at most width characters.
func formatRows(rows [][2]string, first, width int) string {
	var lines []string
	for _, row := range rows {
		term := row[0]
		if len(term) > first {
			lines = append(lines, term)
			term = ""
		}
		for line := range strings.SplitSeq(wrapText(row[1], max(width-first-2, 20)), "\n") {
			lines = append(lines, fmt.Sprintf("%-*s  %s", first, term, line))
			term = ""
		}
	}

	return strings.Join(lines, "\n")
}

// wrapText wraps paragraphs to width columns. Indented lines stay as they are.
func wrapText(text string, width int) string {
	var out []string
	open := false // the last line is part of a paragraph
	for line := range strings.SplitSeq(text, "\n") {
		if line == "" || strings.HasPrefix(line, " ") {
			out = append(out, line)
			open = false
			continue
		}

		for word := range strings.FieldsSeq(line) {
			if last := len(out) - 1; open && utf8.RuneCountInString(out[last])+1+utf8.RuneCountInString(word) <= width {
				out[last] += " " + word
				continue
			}
			out = append(out, word)
			open = true
		}
	}

	return strings.Join(out, "\n")
}
