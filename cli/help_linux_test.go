package cli

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/cli/cmdutil"
)

// These tests are for Linux, which has all commands.

func helpOutput(t *testing.T, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	if code := Main(t.Context(), args, nil, &out, &out); code != 0 {
		t.Fatalf("%v: exit code %d: %s", args, code, &out)
	}
	return out.String()
}

// allCommands returns cmd and all visible commands below it.
func allCommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, c := range visibleCommands(cmd) {
		all = append(all, allCommands(c)...)
	}
	return all
}

// helpOf returns what 'cmd --help' prints. It's much faster than helpOutput, which builds all commands each time.
func helpOf(cmd *cobra.Command, all bool) string {
	var out bytes.Buffer
	writeHelp(cmdutil.NewStreams(cmd.Root().Name(), nil, &out, &out), cmd, all)
	return out.String()
}

func TestHelpFitsOnAScreen(t *testing.T) {
	for _, program := range []string{"ltc", "lattice"} {
		root := newRoot(cmdutil.NewStreams(program, nil, nil, nil))
		root.InitDefaultHelpCmd()
		for _, cmd := range allCommands(root) {
			text := helpOf(cmd, false)
			if n := screenLines(text, 80); n > 50 {
				t.Errorf("the help of %s takes %d lines, want at most 50: see everydayOptions in help_groups.go\n%s", cmd.CommandPath(), n, text)
			}
		}
		for _, g := range topics {
			if n := screenLines(helpOutput(t, program, "help", g.topic), 80); n > 50 {
				t.Errorf("%s help %s takes %d lines, want at most 50", program, g.topic, n)
			}
		}
		for line := range strings.SplitSeq(helpOutput(t, program, "--help")+helpOutput(t, program, "help", "all"), "\n") {
			if utf8.RuneCountInString(line) > 80 {
				t.Errorf("this line has more than 80 columns: %s", line)
			}
		}
	}
}

func TestHelpBeginsWithExamples(t *testing.T) {
	heading := regexp.MustCompile(`(?m)^[A-Z][A-Z ,]+$`)
	for _, cmd := range allCommands(documentedRoot()) {
		if first := heading.FindString(helpOf(cmd, false)); first != "EXAMPLES" {
			t.Errorf("the help of %s begins with %s", cmd.CommandPath(), first)
		}
	}
}

func TestHelpLeadsToEverything(t *testing.T) {
	oneLine := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	for _, cmd := range allCommands(documentedRoot())[1:] {
		short := oneLine(helpOf(cmd, false))
		all := oneLine(helpOf(cmd, true))
		if advice := "'" + cmd.CommandPath() + " --help --all' shows"; strings.Contains(short, advice) == (short == all) {
			t.Errorf("the help of %s must say %q if it leaves something out, and only then:\n%s", cmd.CommandPath(), advice, short)
		}

		want := strings.Split(cmd.Long, "\n\n")
		cmd.InheritedFlags() // adds them to Flags
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				row := optionRow(f)
				want = append(want, row[0]+" "+row[1])
			}
		})
		for _, text := range want {
			if !strings.Contains(all, oneLine(text)) {
				t.Errorf("%s --help --all lacks %q", cmd.CommandPath(), text)
			}
		}
	}
}

func TestEverydayOptionsExist(t *testing.T) {
	root := documentedRoot()
	for path, names := range everydayOptions {
		cmd, _, _ := root.Find(strings.Fields(path))
		if commandName(cmd) != path {
			t.Errorf("everydayOptions has %q, which isn't a command", path)
		}
		for name := range strings.FieldsSeq(names) {
			if f := cmd.Flag(name); f == nil || f.Hidden {
				t.Errorf("everydayOptions has --%s for %q, which has no such option", name, path)
			}
		}
	}
}

func TestEveryCommandHasATopic(t *testing.T) {
	root := documentedRoot()
	root.InitDefaultHelpCmd()
	count := map[*cobra.Command]int{}
	for _, g := range slices.Concat(topics, everydayCommands) {
		if found := g.commands(root); len(found) != len(strings.Fields(g.names)) {
			t.Errorf("%q lists a command that doesn't exist", g.title)
		}
		if g.topic == "" {
			continue
		}
		if c, _, _ := root.Find([]string{g.topic}); c != root {
			t.Errorf("the topic %s hides the help of the command %s", g.topic, c.Name())
		}

		for _, c := range g.commands(root) {
			count[c]++
		}
	}

	for _, c := range visibleCommands(root) {
		if count[c] != 1 {
			t.Errorf("%s is in %d topics of help_groups.go, want 1", c.Name(), count[c])
		}
	}
}

func TestEveryOptionHasAGroup(t *testing.T) {
	exists := map[string]bool{}
	for _, cmd := range allCommands(documentedRoot()) {
		sections := optionSections(cmd)
		if len(sections) == 1 { // it has only a few
			continue
		}

		for _, row := range sections[len(sections)-1].rows {
			t.Errorf("%s: add %s to a group in help_groups.go", cmd.CommandPath(), strings.TrimSpace(row[0]))
		}
		for _, g := range slices.Concat(appOptions, applyOptions, nodeOptions) {
			for name := range strings.FieldsSeq(g.names) {
				exists[name] = exists[name] || cmd.Flag(name) != nil
			}
		}
	}

	for name, found := range exists {
		if !found {
			t.Errorf("help_groups.go lists --%s, which no command has", name)
		}
	}
}

// oddWords are second names for things that have one, and ways of writing that the help doesn't use.
var oddWords = regexp.MustCompile(`(?i)folder|monitor|probe|evacuat|\b(that|those) of\b|\bof (its|their) own\b|, else\b| \[the `)

func TestHelpUsesOneWordForEachThing(t *testing.T) {
	for _, cmd := range allCommands(documentedRoot()) {
		text := strings.Join(strings.Fields(helpOf(cmd, true)), " ")
		if found := oddWords.FindAllString(text, -1); found != nil {
			t.Errorf("the help of %s has %q: see the glossary in ARCHITECTURE.md", cmd.CommandPath(), found)
		}
	}
}

func TestCommandsOf2015StillWork(t *testing.T) {
	text, err := os.ReadFile("testdata/commands_of_2015.txt")
	if err != nil {
		t.Fatal(err)
	}

	root := documentedRoot()
	root.InitDefaultHelpCmd()
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\n  ", " ")) {
		if strings.HasPrefix(line, "#") {
			continue
		}

		names, flags, _ := strings.Cut(line, ":")
		path := strings.Fields(names)
		var cmd *cobra.Command
		for name := range strings.SplitSeq(path[len(path)-1], "|") {
			typed := append(slices.Clone(path[:len(path)-1]), name)
			found, err := findSpelled(root, typed)
			if err != nil || (cmd != nil && found != cmd) {
				t.Errorf("ltc %s no longer works", strings.Join(typed, " "))
			}
			cmd = found
		}

		cmd.InheritedFlags() // adds them to Flags
		for spellings := range strings.FieldsSeq(flags) {
			short, long, _ := strings.Cut(spellings, "--")
			short = strings.Trim(short, "-,")
			byShort := cmd.Flags().ShorthandLookup(short)
			byLong := cmd.Flags().Lookup(long)
			if (short != "" && byShort == nil) || (long != "" && byLong == nil) || (short != "" && long != "" && byShort != byLong) {
				t.Errorf("%s %s no longer works", cmd.CommandPath(), spellings)
			}
		}
	}
}

// formerArguments has arguments for the former commands that are now nouns, and only mean the same with those.
var formerArguments = map[string][]string{"task": {"job"}, "tk": {"job"}}

// findSpelled returns the command that runs when the lattice binary is given some words.
func findSpelled(root *cobra.Command, typed []string) (*cobra.Command, error) {
	more := formerArguments[strings.Join(typed, " ")]
	line := splitCommandLine(root, slices.Concat(typed, more))
	line.isLtc = false
	args, err := line.respell()
	if err != nil {
		return root, err
	}

	cmd, rest, err := root.Find(args)
	if err == nil && len(rest) != len(more) {
		err = fmt.Errorf("%s has no command %s", cmd.CommandPath(), rest[0])
	}
	return cmd, err
}
