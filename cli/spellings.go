package cli

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
)

// A spelling is a way to type a command that the help doesn't list.
//
// typed is a pattern of words, in which | separates alternatives, and a command's name also stands for its aliases. It may begin
// with "ltc", if it doesn't apply to a program called lattice. It may end with a condition on the other arguments:
//
//	$     there are none
//	-     they begin with a flag
//	?     there is one, which is neither a flag nor a subcommand
//	NAME  like ?, and it doesn't look like an archive's path
//	…     there are several, and the first is no subcommand
type spelling struct{ typed, means string }

// otherSpellings is the only table of commands' other names. The first match counts, and its result is looked up again.
// A spelling stays for as long as the docs of a supported version show it.
var otherSpellings = []spelling{
	// Short forms that the docs have shown.
	{"adopt", "cluster adopt"},
	{"backup", "brain backup"},
	{"builders", "image builders"},
	{"connections", "app connections"},
	{"feature|features", "cluster feature"},
	{"revisions", "app revisions"},
	{"schedule …", "schedule add"},
	{"service dump|export", "database dump"},
	{"service import", "database import"},
	{"service password|rotate", "database password"},
	{"service prune", "database prune"},
	{"service recovery|pitr", "database recovery"},
	{"service restore|rewind", "database restore"},
	{"service rollback", "database rollback"},
	{"service shell|connect|console", "database shell"},
	{"service templates|marketplace|plans", "database templates"},
	{"service tunnel|proxy|forward", "database tunnel"},
	{"service upgrade", "database upgrade"},
	{"task ?", "task show"},

	// On their own, these three nouns have always done something else than list.
	{"brains $", "brain list"},
	{"cells|ce $", "cell list"},
	{"tokens $", "token list"},
	{"ltc brain $", "brain list"},
	{"ltc cell $", "cell list"},
	{"token $", "token create"},
	{"token -", "token create"},

	// The everyday verbs also work after their noun.
	{"app create|add|new", "create"},
	{"app deploy", "deploy"},
	{"app exec", "exec"},
	{"app logs", "logs"},
	{"app open", "open"},
	{"app remove|rm|delete|destroy", "remove"},
	{"app restart", "restart"},
	{"app scale", "scale"},
	{"app show|status|info|inspect", "status"},
	{"app start", "start"},
	{"app stop", "stop"},
	{"app update", "update"},
	{"app|release rollback", "rollback"},
	{"task run|add|create", "run"},
	{"volume backup|backups list|ls", "volume backups"},
	{"volume backup|backups add|create|capture", "volume backup"},
	{"volume backup|backups restore", "volume restore"},
	{"volume snapshot|snapshots list|ls", "volume snapshots"},
	{"volume snapshot|snapshots add|create", "volume snapshot"},
	{"app routes list|ls", "app routes"},

	// As in Docker, Heroku, cf, fly and gh.
	{"addons|addon", "database"},
	{"database update", "service update"},
	{"auth login", "login"},
	{"auth logout", "logout"},
	{"auth whoami|status", "whoami"},
	{"authorizations", "tokens"},
	{"backups", "volume backups"},
	{"build", "image build"},
	{"certs|cert", "domain"},
	{"container|containers", "app"},
	{"config set|add", "env set"},
	{"config unset", "env unset"},
	{"config list|ls", "env list"},
	{"config -a|--app", "env list --app"},
	{"context", "target"},
	{"cron", "schedule"},
	{"destroy", "remove"},
	{"drains", "log-drain"},
	{"env ?", "env list --app"},
	{"env list|ls ?", "env list --app"},
	{"history", "app revisions"},
	{"inspect|info", "status"},
	{"keys|key", "ssh-key"},
	{"log", "logs"},
	{"node|nodes|machine|machines", "cells"},
	{"passwd", "user passwd"},
	{"pg|postgres|redis $", "database list"},
	{"pg|postgres|redis info|list $", "database list"},
	{"pg|postgres psql|connect", "database psql"},
	{"psql", "database psql"},
	{"redis cli|connect", "database redis-cli"},
	{"port|ports|route|routes", "app routes"},
	{"ps scale", "scale"},
	{"ps restart", "restart"},
	{"ps stop", "stop"},
	{"ps start", "start"},
	{"ps exec", "ssh"},
	{"ps ?", "status"},
	{"ps …", "status"},
	{"ps", "list"},
	{"push", "image push"},
	{"shell|console", "ssh"},
	{"snapshots", "volume snapshots"},
	{"stats ?", "status"},
	{"stats|usage|top", "app top"},
	{"template|templates $", "catalog search"},
	{"template|templates list|ls", "catalog search"},
	{"template|templates|catalogue|catalogues", "catalog"},
	{"token revoke", "token remove"},
	{"variables|variable|vars --set", "env set"},
	{"variables|variable|vars", "env"},
	{"whoami", "user whoami"},
	{"logout", "user logout"},
	{"project fork|forks", "fork"},
	{"preview|previews", "fork preview"},
	{"fork …", "fork add"},
	{"app ?", "status"},
}

// wrongGuesses are commands that don't exist, or would do something else than people expect. means is the advice.
var wrongGuesses = []spelling{
	{"access|members|invite", "'ltc user invite NAME --project PROJECT' gives somebody access, and 'ltc user list' shows who has it"},
	{"database add heroku-postgresql", "'ltc database create db postgres' creates a database, and 'ltc database bind APP db' attaches it"},
	{"database add heroku-redis", "'ltc database create cache redis' creates a database, and 'ltc database bind APP cache' attaches it"},
	{"app rename", "apps can't be renamed: 'ltc domain add APP HOST' gives one another address"},
	{"cell add|create|join", "'ltc cell token' prints a join token, and the command to run on the new machine"},
	{"config|env get", valuesAdvice},
	{"env show", valuesAdvice},
	{"follow", "'ltc update APP --follow' keeps an app's image up to date, and 'ltc logs APP' follows its logs"},
	{"git", "'ltc deploy' deploys a directory, and 'ltc ssh-key add FILE' prints the remote for git push"},
	{"image pull", pullAdvice},
	{"job|jobs", "'ltc run IMAGE' runs a job once, 'ltc schedule add NAME @daily IMAGE' runs it regularly, and 'ltc tasks' and " +
		"'ltc schedules' list them"},
	{"kill", "'ltc stop APP' stops an app, and 'ltc restart APP' replaces its instances"},
	{"launch|init", "'ltc deploy' deploys this directory, and 'ltc create APP IMAGE' runs an image"},
	{"backup list|ls|add|create", backupAdvice},
	{"ltc backup NAME", backupAdvice},
	{"ltc push $", pushAdvice},
	{"ltc push NAME", pushAdvice},
	{"restore", "'ltc volume restore VOLUME latest' restores a volume, and 'ltc brain restore FILE' the brain"},
	{"maintenance", "there is no maintenance mode: 'ltc stop APP' takes an app offline, and 'ltc start APP' brings it back"},
	{"pg backups", "'ltc volume backup db' backs up a database, 'ltc volume backups' lists the backups, and " +
		"'ltc database dump db FILE' downloads a dump"},
	{"port-forward|forward|proxy", "'ltc ssh APP -N -L 8080:localhost:80' forwards a local port to an instance"},
	{"project add|create|new", "a project begins with its first app: 'ltc deploy --project NAME', or 'ltc create APP IMAGE --project NAME'"},
	{"project add-user|invite", "'ltc user invite NAME --project PROJECT' invites a new user, and 'ltc user update NAME --project PROJECT' " +
		"changes an existing one"},
	{"ps copy", "'ltc cp APP:PATH .' copies files from an instance"},
	{"ps forward", "'ltc ssh APP -N -L 8080:localhost:80' forwards a local port to an instance"},
	{"pull", pullAdvice},
	{"database|service backup", "'ltc database dump db FILE' and 'ltc database import db FILE' save and load a dump, and " +
		"'ltc volume backup db' backs up the volume"},
	{"database|service logs|restart|stop|start", "a database is an app: use 'ltc logs db', 'ltc restart db', " +
		"'ltc stop db' or 'ltc start db'"},
	{"redeploy", "'ltc restart' starts the same version again, and 'ltc deploy' builds and deploys this directory"},
	{"system df|prune", "'ltc images' and 'ltc volumes' show what takes up space, and 'ltc image prune' deletes unused images"},
	{"silence", "'ltc alert silence' silences alerts"},
	{"volume add|create|attach|mount", "a volume is created when an app mounts it: 'ltc update APP --volume NAME:/PATH'"},
	{"webhook", "'ltc repository webhook' shows a repository's webhook, and 'ltc alert receiver add URL' sends alerts to one"},
}

// lastGuesses are wrongGuesses that only count if otherSpellings has no match.
var lastGuesses = []spelling{
	{"ltc config ?", "'ltc status APP --show-env' shows an app's variables, and 'ltc env set NAME=VALUE' sets a project's"},
	{"pg|postgres|mysql|mariadb|redis|valkey", "'ltc database create db postgres' creates a database, " +
		"'ltc database shell db' opens it, and 'ltc database templates' lists the engines"},
}

const (
	backupAdvice = "'ltc volume backup APP' backs up an app's volumes, 'ltc volume backups' lists the backups, and " +
		"'ltc brain backup FILE' saves the brain's state"
	valuesAdvice = "'ltc status APP --show-env' shows the values of an app's variables"
	pullAdvice   = "images are pulled when an app needs them, and 'ltc update APP --pull' gets a newer one"
	pushAdvice   = "'ltc deploy' deploys this directory, and 'ltc image push FILE' uploads an image"
)

// A commandLine is the arguments of the program, split where the command begins.
type commandLine struct {
	root     *cobra.Command
	isLtc    bool
	prefix   []string // global flags, and a command such as help that takes the rest as its arguments
	rest     []string
	aboutCmd bool // the user wants help or completions, and nothing runs
}

// respell returns args with the command that they stand for, or an error with advice.
func respell(root *cobra.Command, args []string) ([]string, error) {
	return splitCommandLine(root, args).respell()
}

func (l commandLine) respell() ([]string, error) {
	if len(l.rest) == 0 || l.rest[0] == "compose" {
		return slices.Concat(l.prefix, l.rest), nil
	}
	if words := strings.Split(l.rest[0], ":"); !slices.Contains(words, "") && !strings.HasPrefix(words[0], "-") { // Heroku's apps:create
		l.rest = slices.Concat(words, l.rest[1:])
	}

	for range len(otherSpellings) { // so that a mistake in the table can't make this loop forever
		if err := l.refuse(wrongGuesses); err != nil {
			return nil, err
		}

		s, n := l.lookUp(otherSpellings)
		if n == 0 {
			break
		}
		l.rest = slices.Concat(strings.Fields(s.means), l.rest[n:])
	}

	if err := l.refuse(lastGuesses); err != nil {
		return nil, err
	}

	if err := l.checkOptions(); err != nil {
		return nil, err
	}

	l.respellVariable()
	l.respellFlags()
	return slices.Concat(l.prefix, l.rest), nil
}

// refuse returns an error with the advice of the first guess that matches, if any does.
func (l commandLine) refuse(guesses []spelling) error {
	s, n := l.lookUp(guesses)
	if n == 0 {
		return nil
	}
	typed := errors.New(strconv.Quote(strings.Join(l.rest[:n], " ")) + " doesn't work like that in Lattice")
	return &cmdutil.Failure{Code: cmdutil.ExitFailed, Err: typed, Hint: s.means}
}

// respellVariable rewrites cf's "set-env APP NAME VALUE" and "unset-env APP NAME".
func (l *commandLine) respellVariable() {
	switch words := l.rest; {
	case words[0] == "set-env" && len(words) >= 4:
		l.rest = slices.Concat([]string{"update", words[1], "--env=" + words[2] + "=" + words[3]}, words[4:])
	case words[0] == "unset-env" && len(words) >= 3:
		l.rest = slices.Concat([]string{"update", words[1], "--unset-env=" + words[2]}, words[3:])
	}
}

func splitCommandLine(root *cobra.Command, args []string) commandLine {
	line := commandLine{root: root, isLtc: root.Name() == "ltc", aboutCmd: wantsHelp(args)}
	at := 0
	for at < len(args) {
		takesCommand := slices.Contains([]string{"help", "h", cobra.ShellCompRequestCmd, cobra.ShellCompNoDescRequestCmd}, args[at])
		if takesCommand && !line.isTopic(args[at+1:]) {
			line.aboutCmd = true
			at++
			continue
		}

		n := commonFlag(args[at:])
		if n == 0 {
			break
		}
		at += n
	}

	line.prefix, line.rest = args[:at], args[at:]
	return line
}

func (commandLine) isTopic(args []string) bool {
	return len(args) == 1 && slices.ContainsFunc(topics, func(g group) bool { return g.topic == args[0] })
}

// wantsHelp reports whether --help comes before any "--".
func wantsHelp(args []string) bool {
	i := slices.IndexFunc(args, func(a string) bool { return a == "--" || a == "-h" || a == "--help" })
	return i >= 0 && args[i] != "--"
}

// commonFlag returns how many arguments at the beginning of args make up a flag that most commands have, or 0.
func commonFlag(args []string) int {
	name, _, hasValue := strings.Cut(args[0], "=")
	switch {
	case slices.Contains([]string{"-q", "--quiet", "-h", "--help", "-ojson", "-oyaml"}, name):
		return 1
	case !slices.Contains([]string{"--project", "-o", "--output"}, name):
		return 0
	case hasValue:
		return 1
	}
	return min(2, len(args))
}

func withoutCommonFlags(args []string) (rest []string) {
	for len(args) > 0 {
		n := commonFlag(args)
		if n == 0 {
			rest = append(rest, args[0])
			n = 1
		}
		args = args[n:]
	}
	return rest
}

// subcommand returns the command below parent that has a name or alias, or nil. parent may be nil.
func subcommand(parent *cobra.Command, name string) *cobra.Command {
	if parent == nil {
		return nil
	}
	for _, c := range parent.Commands() {
		if c.Name() == name || c.HasAlias(name) {
			return c
		}
	}
	return nil
}

// lookUp returns the first spelling of a table that matches, and how many words it has, or 0.
func (l commandLine) lookUp(table []spelling) (spelling, int) {
	for _, s := range table {
		if n := l.match(s.typed); n > 0 {
			return s, n
		}
	}
	return spelling{}, 0
}

// match returns how many words of the command match a pattern, or 0.
func (l commandLine) match(pattern string) int {
	pattern, onlyLtc := strings.CutPrefix(pattern, "ltc ")
	words := strings.Fields(pattern)
	condition := ""
	if last := words[len(words)-1]; slices.Contains([]string{"$", "-", "?", "NAME", "…"}, last) {
		condition, words = last, words[:len(words)-1]
	}
	if (onlyLtc && !l.isLtc) || len(l.rest) < len(words) || (l.aboutCmd && condition != "") {
		return 0
	}

	cmd := l.root
	for i, word := range words {
		cmd = subcommand(cmd, l.rest[i])
		alternatives := strings.Split(word, "|")
		if !slices.Contains(alternatives, l.rest[i]) && (cmd == nil || !slices.Contains(alternatives, cmd.Name())) {
			return 0
		}
	}
	if !meets(condition, cmd, withoutCommonFlags(l.rest[len(words):])) {
		return 0
	}
	return len(words)
}

// archivePath matches an explicit path, a URL, or a name with a usual extension, but neither shop/db nor db.shop.
var archivePath = regexp.MustCompile(`^[./]|[\\:]|\.(tar|t?gz|zst|db|bak|backup|age|enc|oci)$`)

// meets reports whether the arguments of cmd, which may be nil, meet the condition of a spelling.
func meets(condition string, cmd *cobra.Command, args []string) bool {
	if len(args) == 0 {
		return condition == "" || condition == "$"
	}

	isFlag := strings.HasPrefix(args[0], "-")
	isSubcommand := subcommand(cmd, args[0]) != nil
	isOneArgument := len(args) == 1 && !isFlag && !isSubcommand
	switch condition {
	case "$":
		return false
	case "-":
		return isFlag
	case "?":
		return isOneArgument
	case "NAME":
		return isOneArgument && !archivePath.MatchString(args[0])
	case "…":
		return len(args) > 1 && !isSubcommand
	}
	return true
}

// respellFlags rewrites the habits that the flag parser can't express: Heroku's "--app APP" for the first argument, and
// Docker's "--tail N", "-it" and "scale APP=N".
func (l *commandLine) respellFlags() {
	cmd, words := l.root, 0
	for words < len(l.rest) && subcommand(cmd, l.rest[words]) != nil {
		cmd = subcommand(cmd, l.rest[words])
		words++
	}
	if list := subcommand(cmd, "list"); list != nil && words < len(l.rest) && isAppFlag(l.rest[words]) { // releases -a web
		l.rest = slices.Insert(slices.Clone(l.rest), words, "list")
		cmd = list
		words++
	}

	takesApp := slices.Contains(cmdutil.ArgKinds(cmd, 0), "APP") && cmd.Flag("app") == nil && cmd.Flags().ShorthandLookup("a") == nil
	args := slices.Clone(l.rest[words:])
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		hasValue := i+1 < len(args)
		switch {
		case takesApp && isAppFlag(args[i]) && hasValue:
			args = slices.Concat(args[i+1:i+2], args[:i], args[i+2:])
			takesApp = false
		case cmd.Name() == "logs" && args[i] == "--tail" && hasValue && (args[i+1] == "all" || strings.Trim(args[i+1], "0123456789") == ""):
			args = slices.Replace(args, i, i+2, "--tail="+args[i+1])
		case cmd.Name() == "scale" && strings.Contains(args[i], "=") && !strings.HasPrefix(args[i], "-"):
			args = slices.Replace(args, i, i+1, strings.SplitN(args[i], "=", 2)...)
		case cmd.Name() == "exec" && (args[i] == "-it" || args[i] == "-ti"):
			args[i] = "-t"
		}
	}
	l.rest = slices.Concat(l.rest[:words], args)
}

func isAppFlag(arg string) bool { return arg == "-a" || arg == "--app" }

// checkSubcommand returns an error if args ask for the help of a command that doesn't exist. Cobra would show its parent's.
func checkSubcommand(root *cobra.Command, args []string) error {
	cmd, rest, err := root.Find(args)
	rest = withoutCommonFlags(rest)
	if err != nil || !wantsHelp(args) || !cmd.HasSubCommands() || len(rest) == 0 || strings.HasPrefix(rest[0], "-") {
		return nil
	}
	if cmd.HasParent() && cmd.Name() != "compose" {
		return cmd.ValidateArgs(rest[:1])
	}
	return cmdutil.UnknownCommand(cmd, rest[0])
}
