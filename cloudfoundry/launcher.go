package cloudfoundry

import (
	"regexp"
	"slices"
	"strings"

	"lattice/app"
)

// A launcher says how commands run in an image, so that they find what its buildpacks have installed.
type launcher string

const (
	launchPlain   launcher = ""
	launchCNB     launcher = "cnb"     // built with Cloud Native Buildpacks
	launchProfile launcher = "profile" // with the profile scripts of a droplet
)

// profileScript runs its first argument after the profile scripts, many of which need bash.
const profileScript = `exec "$(command -v bash || echo /bin/sh)" -c 'for f in ../profile.d/* .profile.d/*.sh ./.profile; ` +
	`do [ -f "$f" ] && . "$f"; done; eval "$0"' "$1"`

// prefix returns what comes before the text of a command.
func (l launcher) prefix() []string {
	switch l {
	case launchCNB:
		return []string{"/cnb/lifecycle/launcher", "--", "/bin/sh", "-c"}
	case launchProfile:
		return []string{"/bin/sh", "-c", profileScript, "sh"}
	}
	return []string{"/bin/sh", "-c"}
}

// plainCommand matches the path of a program with arguments that need no shell.
var plainCommand = regexp.MustCompile(`^\.?/[\w./-]+( [\w./:=,@+-]+)*$`)

// command returns the arguments that run a command for a shell, or nil for "". Simple ones also
// work in images without a shell.
func (l launcher) command(text string) []string {
	switch {
	case text == "":
		return nil
	case l == launchPlain && plainCommand.MatchString(text) && !strings.Contains(text, "/bin/sh -c "): // which startCommand would cut off
		return strings.Fields(text)
	}
	return append(l.prefix(), text)
}

// startCommand is the opposite of command. It returns "" for the command of the image.
func startCommand(a app.App) string {
	all := slices.Concat(a.Command, a.Args)
	for _, l := range []launcher{launchPlain, launchCNB, launchProfile} {
		if n := len(all) - 1; n > 0 && slices.Equal(all[:n], l.prefix()) {
			return all[n]
		}
	}
	if text := strings.Join(all, " "); len(strings.Fields(text)) == len(all) && plainCommand.MatchString(text) {
		return text
	}
	return app.CommandText(all)
}
