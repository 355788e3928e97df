package cmdutil

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
)

// Exit codes of all commands.
const (
	ExitOK        = 0
	ExitFailed    = 1
	ExitBadTarget = 10
	ExitPlacement = 11
	ExitFile      = 12
	ExitSyntax    = 13
	ExitCommand   = 14
	ExitImage     = 15
	ExitSignal    = 160
)

// A Failure is an error with an exit code and a hint for the user.
type Failure struct {
	Code    int
	Err     error
	Details []string // details, printed below the error
	Hint    string   // advice for the user; empty: the default from HintFor
}

func (f *Failure) Error() string { return f.Err.Error() }
func (f *Failure) Unwrap() error { return f.Err }

// Fail returns err with an exit code.
func Fail(code int, err error) error { return &Failure{Code: code, Err: err} }

// failureOf returns the Failure in err, converting an apply.Failure if necessary, or nil.
func failureOf(err error) *Failure {
	if f, ok := errors.AsType[*Failure](err); ok {
		return f
	}

	f, ok := errors.AsType[*apply.Failure](err)
	if !ok {
		return nil
	}

	code := map[apply.Kind]int{
		apply.Failed: ExitCommand, apply.BadInput: ExitSyntax, apply.BadFile: ExitFile, apply.BadImage: ExitImage, apply.NoRoom: ExitPlacement,
	}[f.Kind]
	if len(f.Causes) > 0 {
		code = ExitCode(f.Causes[0])
	}
	return &Failure{Code: code, Err: f.Err, Details: f.Lines(), Hint: f.Hint}
}

// ExitCode returns the program's exit code for err.
func ExitCode(err error) int {
	switch f := failureOf(err); {
	case f != nil:
		return f.Code
	case errors.Is(err, app.ErrQuota):
		return ExitCommand
	case errors.Is(err, app.ErrInvalid):
		return ExitSyntax
	case errors.Is(err, app.ErrImageUnavailable):
		return ExitImage
	case errors.Is(err, ErrNoTarget), errors.Is(err, app.ErrUnauthorized),
		errors.Is(err, app.ErrUnavailable), errors.Is(err, api.ErrUntrusted):
		return ExitBadTarget
	case errors.Is(err, app.ErrNotFound), errors.Is(err, app.ErrExists), errors.Is(err, app.ErrConflict):
		return ExitCommand
	}

	return ExitFailed
}

// HintFor returns advice on err, besides its remedies, for users of the program called name, or "".
func HintFor(err error, name string) string {
	start := startHint(err)
	_, remedies := app.SplitRemedies(err)
	switch f := failureOf(err); {
	case f != nil && f.Hint != "":
		return f.Hint
	case len(remedies) > 0:
		return ""
	case errors.Is(err, ErrNoTarget):
		return "log in with '" + name + " login HOST', or use Lattice on this machine: 'sudo lattice up --detach' starts it, or logs you in"
	case errors.Is(err, api.ErrUntrusted):
		return "check the address, and log in with a current token or invitation, or with --fingerprint: " + name + " login HOST"
	case errors.Is(err, app.ErrForbidden), errors.Is(err, api.ErrClock): // the message says what to do
		return ""
	case errors.Is(err, app.ErrUnauthorized):
		return "log in with '" + name + " login'"
	case errors.Is(err, app.ErrNoLeader): // the message already includes advice
		return ""
	case start != "":
		return start
	case errors.Is(err, app.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		return "'" + name + " target' shows the current target"
	case errors.Is(err, app.ErrNotFound):
		return appsHint(name)
	case errors.Is(err, app.ErrExists):
		return "change it with '" + name + " update APP', or delete it first with '" + name + " remove APP'"
	case errors.Is(err, app.ErrChanged): // other conflicts say what to do
		return "it was changed in the meantime: check its status and try again"
	}

	return ""
}

// appsHint is the advice on something that doesn't exist, if there is none better.
func appsHint(program string) string { return "'" + program + " list' lists the apps" }

// startHint says how to start the current target's brain, if that is on this machine and has refused the connection.
// Otherwise it returns "".
func startHint(err error) string {
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return ""
	}

	t, _ := CurrentTarget() // after an error, there is no command
	if t.StartCommand == "" || !strings.Contains(err.Error(), t.URL) {
		return ""
	}
	return "Lattice doesn't answer on this machine. To start it, run: " + t.StartCommand
}

// PrintError prints err with any details, remedies and hint.
func (st *Streams) PrintError(err error) {
	if f, ok := errors.AsType[*apply.Failure](err); ok {
		for _, cause := range f.Causes {
			st.PrintError(cause)
		}
	}

	problem, remedies := app.SplitRemedies(err)
	mark := st.Err.Paint(Red, "error:")
	for line := range strings.SplitSeq(problem, "\n") {
		fmt.Fprintf(st.Err, "%s %s\n", mark, st.Err.Sanitize(line))
		mark = "      "
	}

	if f := failureOf(err); f != nil {
		for _, l := range f.Details {
			fmt.Fprintf(st.Err, "  %s\n", st.Err.Sanitize(l))
		}
	}
	for _, r := range remedies {
		st.printHint(st.Err.Sanitize(r.Advice(st.Program)))
	}
	st.printHint(HintFor(err, st.Program))
}

// PrintErrorOf prints the error with which cmd has ended. With --output json, an error that has remedies is followed by a line with its
// form in the API.
func (st *Streams) PrintErrorOf(cmd *cobra.Command, err error) {
	st.PrintError(err)

	output := cmd.Flags().Lookup("output")
	wantsJSON := output != nil && output.Value.String() == string(AsJSON)
	if body := api.NewErrorBody(err); wantsJSON && len(body.Error.Remedies) > 0 {
		_ = json.NewEncoder(st.Err).Encode(body) // there is nowhere to report a failure
	}
}

func (st *Streams) printHint(hint string) {
	if hint = strings.TrimSpace(hint); hint != "" {
		fmt.Fprintf(st.Err, "%s %s\n", st.Err.Paint(Cyan, "hint:"), hint)
	}
}

// Info prints a message that is neither data nor an error, unless --quiet is set.
func (st *Streams) Info(format string, args ...any) {
	fmt.Fprintf(st.InfoOutput(), format+"\n", args...)
}

// Warn prints a warning. If one of args is an error because Lattice is stopped on this machine, it also says how to start it.
func (st *Streams) Warn(format string, args ...any) {
	fmt.Fprintf(st.Err, st.Err.Paint(Yellow, "warning:")+" "+format+"\n", args...)
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			st.printHint(startHint(err))
		}
	}
}

// UsageError returns an error about an invalid command line.
func UsageError(cmd *cobra.Command, format string, args ...any) error {
	return &Failure{
		Code: ExitSyntax,
		Err:  fmt.Errorf(format, args...),
		Hint: "usage: " + cmd.UseLine() + "; '" + cmd.CommandPath() + " --help' shows details",
	}
}

// MutuallyExclusive returns an error if more than one of the flags was given.
func MutuallyExclusive(cmd *cobra.Command, flags ...string) error {
	var given []string
	for _, name := range flags {
		if cmd.Flags().Changed(name) {
			given = append(given, "--"+name)
		}
	}
	if len(given) < 2 {
		return nil
	}
	return UsageError(cmd, "%s can't be used together", strings.Join(given, " and "))
}

// OnlyWith returns an error if flag was combined with a flag that isn't listed in with.
func OnlyWith(cmd *cobra.Command, flag string, with ...string) error {
	var err error
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if err != nil || cmd.InheritedFlags().Lookup(f.Name) != nil {
			return
		}
		if slices.Contains(append(with, flag), f.Name) {
			return
		}
		err = UsageError(cmd, "--%s can't be combined with --%s", flag, f.Name)
	})
	return err
}

// UnknownCommand returns the error for a command that doesn't exist.
func UnknownCommand(cmd *cobra.Command, name string) error {
	if !cmd.HasSubCommands() {
		cmd = cmd.Root()
	}
	var names []string
	for _, c := range cmd.Commands() {
		if !c.Hidden {
			names = append(append(names, c.Name()), c.Aliases...)
		}
	}

	f := &Failure{Code: ExitFailed, Err: fmt.Errorf("%q is not a command of %s", name, cmd.CommandPath())}
	f.Hint = "'" + cmd.CommandPath() + " help all' lists the commands"
	if cmd.HasParent() {
		f.Hint = "'" + cmd.CommandPath() + " --help' lists the commands"
	}
	if near := closestMatch(name, names); near != "" {
		f.Hint = "did you mean '" + cmd.CommandPath() + " " + near + "'?"
	}
	if below := commandsBelow(cmd, name); len(below) > 0 {
		f.Hint = "did you mean " + strings.Join(below, " or ") + "?"
	}
	return f
}

// commandsBelow returns the commands with a name that are one level below those of cmd, in quotes. A verb without its noun is a more
// likely mistake than a typo that happens to be that verb.
func commandsBelow(cmd *cobra.Command, name string) (paths []string) {
	const most = 3
	for _, noun := range cmd.Commands() {
		for _, verb := range noun.Commands() {
			if verb.Name() == name && !noun.Hidden && !verb.Hidden {
				paths = append(paths, "'"+verb.CommandPath()+"'")
			}
		}
	}

	if len(paths) > most {
		return nil
	}
	return paths
}

// FlagError returns the error for flags that can't be parsed.
func FlagError(cmd *cobra.Command, err error) error {
	if typed := cmd.Flags().Args(); !cmd.HasParent() && len(typed) > 0 {
		return UnknownCommand(cmd, typed[0])
	}

	var unknown *pflag.NotExistError
	var value *pflag.InvalidValueError
	switch {
	case errors.As(err, &unknown):
		return withFlagAdvice(cmd, unknown.GetSpecifiedName(), unknownFlagError(cmd, unknown))
	case errors.As(err, &value):
		name := value.GetFlag().Name
		return withFlagAdvice(cmd, name, UsageError(cmd, "--%s %q: %w", name, value.GetValue(), value.Unwrap()))
	}
	return UsageError(cmd, "%w", err)
}

// flagAdvice is the prefix of the annotations that AdviseOnFlags sets.
const flagAdvice = "advice for "

// AdviseOnFlags sets the hint for flags that other programs have, and that cmd lacks or uses for something else. names are
// separated by spaces, and have no dashes.
func AdviseOnFlags(cmd *cobra.Command, names, advice string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	for name := range strings.FieldsSeq(names) {
		cmd.Annotations[flagAdvice+name] = advice
	}
}

// nameAdvice is the prefix of the annotations that AdviseOnName sets.
const nameAdvice = "advice for the name "

// AdviseOnName sets the hint for a word that is a subcommand in other programs, if there is no app with that name.
func AdviseOnName(cmd *cobra.Command, name, advice string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[nameAdvice+name] = advice
}

func withFlagAdvice(cmd *cobra.Command, name string, usageError error) error {
	f := usageError.(*Failure)
	f.Hint = cmp.Or(cmd.Annotations[flagAdvice+name], f.Hint)
	return f
}

// unknownFlagError suggests the flag that was probably meant.
func unknownFlagError(cmd *cobra.Command, unknown *pflag.NotExistError) error {
	name := unknown.GetSpecifiedName()
	if unknown.GetSpecifiedShortnames() != "" {
		return UsageError(cmd, "%s has no flag -%s", commandName(cmd), name)
	}

	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})

	err := UsageError(cmd, "%s has no flag --%s", commandName(cmd), name)
	near := closestMatch(name, names)
	first, _, _ := strings.Cut(name, "-")
	if names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, "-"+first) }); near == "" && len(names) == 1 {
		near = names[0] // such as --follow-window for --window
	}
	if near != "" {
		err.(*Failure).Hint = "did you mean --" + near + "?"
	}
	return err
}

// closestMatch returns the name that typed was probably meant to be, or "". An
// abbreviation counts as nearly right.
func closestMatch(typed string, names []string) string {
	limit := max(2, len(typed)/3)
	if len(typed) < 4 {
		limit = 1
	}

	best := ""
	least := limit + 1
	for _, n := range names {
		d := editDistance(typed, n)
		for short := len(typed); short <= len(typed)+1 && 2 < short && short < len(n); short++ {
			d = min(d, editDistance(typed, n[:short])+1)
		}
		if d < least {
			best = n
			least = d
		}
	}

	return best
}

// editDistance returns the number of insertions, deletions, substitutions and swaps
// of neighbours that turn a into b.
func editDistance(a, b string) int {
	d := make([][]int, len(a)+1) // of a[:i] and b[:j]
	for i := range d {
		d[i] = make([]int, len(b)+1)
		for j := range d[i] {
			switch {
			case i == 0 || j == 0:
				d[i][j] = i + j
				continue
			case a[i-1] == b[j-1]:
				d[i][j] = d[i-1][j-1]
			default:
				d[i][j] = d[i-1][j-1] + 1
			}

			d[i][j] = min(d[i][j], d[i-1][j]+1, d[i][j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				d[i][j] = min(d[i][j], d[i-2][j-2]+1)
			}
		}
	}

	return d[len(a)][len(b)]
}

// AsSyntaxError gives err the exit code for invalid input, unless err already has an exit code.
func AsSyntaxError(err error) error {
	if failureOf(err) != nil {
		return err
	}
	return Fail(ExitSyntax, err)
}
