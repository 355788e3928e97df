package apply

import (
	"errors"
	"slices"
	"strings"

	"lattice/app"
)

// ReportContainers reports the state of a's containers in Docker Compose's words, unless state is empty.
func (e *Env) ReportContainers(a app.App, state string) {
	if e.Brief && (state == "Creating" || state == "Removing" || state == "Killing") {
		return
	}
	for i := 0; i < a.Instances && state != ""; i++ {
		e.Progress.Info(" Container %s %s", a.ContainerName(i), state)
	}
}

// ComposeCommand returns how a compose command for a project begins.
func ComposeCommand(project string) string { return "ltc compose --project " + project }

// ShellWord returns text as one argument of a command.
func ShellWord(text string) string {
	if strings.ContainsAny(text, " ~'\"$&;()<>|*?[#`\\") {
		return `"` + strings.NewReplacer(`"`, `\"`, `$`, `\$`, "`", "\\`", `\`, `\\`).Replace(text) + `"`
	}
	return text
}

// CannotRehearse returns the Failure for something that would change a project before its rehearsal.
func CannotRehearse(what string) error {
	return &Failure{Kind: BadInput, Err: errors.New(what + " can't be rehearsed"), Hint: "do that on its own, with --rehearse=false"}
}

// Relay passes whole lines of a release's output on to p, and keeps warnings apart from the other lines.
func Relay(p Progress, text string) {
	for line := range strings.Lines(text) {
		if line, isWarning := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "warning: "); isWarning {
			p.Warn("%s", line)
		} else {
			p.Info("%s", line)
		}
	}
}

// DropPromises removes the outlooks from the error of a release that is undone.
func DropPromises(err error) {
	if f, ok := errors.AsType[*Failure](err); ok {
		f.Outlook = ""
		for _, cause := range f.Causes {
			DropPromises(cause)
		}
	}
}

// FailureText returns the error of a release that is undone, with its details and advice.
func FailureText(err error) string {
	lines := []string{err.Error()}
	if f, ok := errors.AsType[*Failure](err); ok {
		for _, cause := range f.Causes {
			lines = append(lines, FailureText(cause))
		}
		for _, detail := range f.Details {
			lines = append(lines, "  "+detail)
		}
		if f.Hint != "" && !f.HintIsFleeting {
			lines = append(lines, f.Hint)
		}
	}
	return strings.Join(lines, "\n")
}

// SortedSet returns the distinct names in order.
func SortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
