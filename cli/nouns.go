package cli

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/cli/cmdutil"
	"lattice/store/migrations"
)

// synonyms are the aliases that a verb has after every noun.
var synonyms = map[string][]string{
	"list":   {"ls"},
	"show":   {"status", "inspect", "info"},
	"add":    {"create"},
	"remove": {"rm", "delete", "destroy"},
}

// completeNouns makes all commands of the form NOUN VERB alike: a noun has a plural, its verbs have their synonyms, and on its
// own it lists. Compose's commands stay as they are in Docker.
func completeNouns(parent *cobra.Command) {
	for _, cmd := range parent.Commands() {
		if cmd.Name() == "compose" {
			continue
		}
		if parent.HasParent() {
			addAliases(cmd, synonyms[cmd.Name()]...)
		}
		if !cmd.HasSubCommands() {
			continue
		}

		list := subcommand(cmd, "list")
		if list != nil && cmd.Name() != "internal" {
			addAliases(cmd, plural(cmd.Name()))
		}
		if cmd.RunE == nil {
			cmd.Args = cmdutil.OnlySubcommands
			cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
			if bare := cmp.Or(list, subcommand(cmd, "show")); bare != nil {
				cmd.Flags().AddFlagSet(bare.Flags())
				cmd.RunE = bare.RunE
			}
		}
		completeNouns(cmd)
	}
}

func plural(noun string) string {
	if stem, ok := strings.CutSuffix(noun, "ry"); ok {
		return stem + "ries"
	}
	return noun + "s"
}

// addAliases gives cmd the names that neither it nor another command beside it has.
func addAliases(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		if subcommand(cmd.Parent(), name) == nil {
			cmd.Aliases = append(cmd.Aliases, name)
		}
	}
}

// otherFlagNames has the flags' names from the Lattice of 2015, and from Docker and Heroku. Each only counts for commands that have the
// flag which it stands for, and no flag of that name.
var otherFlagNames = map[string]string{
	"monitor-port": "check-port", "monitor-url": "check-url", "monitor-command": "check-command", "monitor-timeout": "check-timeout",
	"no-monitor": "no-check", "instance": "index",

	"memory": "memory-mb", "replicas": "instances", "env-add": "env", "env-rm": "unset-env", "port": "ports", "workdir": "working-dir",
	"username": "user", "num": "lines", "expires": "ttl", "expires-in": "ttl", "expiry": "ttl",
}

// completeFlags gives cmd and all commands below it the flags' other names, and --yes wherever they ask, remove or roll back.
func completeFlags(cmd *cobra.Command) {
	if cmd.Name() == "compose" {
		return
	}
	for _, c := range cmd.Commands() {
		completeFlags(c)
	}

	fl := cmd.Flags()
	force := fl.Lookup("force")
	switch {
	case fl.Lookup("yes") != nil:
	case force != nil && strings.HasPrefix(force.Usage, "don't ask"):
		fl.VarPF(forward{fl, "force"}, "yes", "y", force.Usage).NoOptDefVal = "true"
		force.Usage = "the same as --yes"
	case cmd.Name() == "remove", cmd.Name() == "rollback":
		fl.BoolP("yes", "y", false, "no effect, because this command doesn't ask")
		fl.Lookup("yes").Hidden = true
	}

	for former, name := range migrations.RenamedSettings {
		if definesFlag(fl, name) {
			cmdutil.AdviseOnFlags(cmd, former, "use --"+name)
		}
	}

	normalize := fl.GetNormalizeFunc()
	fl.SetNormalizeFunc(func(fl *pflag.FlagSet, name string) pflag.NormalizedName {
		if other, ok := otherFlagNames[name]; ok && definesFlag(fl, other) && !definesFlag(fl, name) {
			name = other
		}
		return normalize(fl, name)
	})
}

// definesFlag reports whether fl has a flag with exactly this name. Unlike Lookup, it doesn't normalize the name.
func definesFlag(fl *pflag.FlagSet, name string) (found bool) {
	fl.VisitAll(func(f *pflag.Flag) { found = found || f.Name == name })
	return found
}

// forward is the value of a boolean flag that sets another flag.
type forward struct {
	flags *pflag.FlagSet
	to    string
}

func (f forward) Set(value string) error { return f.flags.Set(f.to, value) }
func (forward) String() string           { return "false" }
func (forward) Type() string             { return "bool" }
