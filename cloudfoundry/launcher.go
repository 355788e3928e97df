package cloudfoundry

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/human"
	"lattice/app/vcap"
	"lattice/internal/lazy"
)

// A launcher says how to run commands in an image so that the software installed by the buildpacks is found.
type launcher string

const (
	launchPlain   launcher = ""        // in /bin/sh, as Cloud Foundry does for Docker images
	launchBash    launcher = "bash"    // in bash, or else in another shell, or else without one
	launchProfile launcher = "profile" // in bash, after the profile scripts
	launchCNB     launcher = "cnb"     // the same, with the variables of Cloud Native Buildpacks
)

// prefix returns the arguments that precede the text of a command.
func (l launcher) prefix() []string {
	switch l {
	case launchCNB:
		return append([]string{app.BuildpacksLauncher, "--"}, vcap.ProfileShell()...)
	case launchProfile:
		return vcap.ProfileShell()
	case launchBash:
		return []string{app.HelperProgram, "shell"}
	}
	return []string{"/bin/sh", "-c"}
}

// formerPrefixes returns the prefixes that are no longer written. Apps keep them until they get another droplet or command.
func formerPrefixes() map[launcher][]string {
	return map[launcher][]string{
		launchCNB: {app.BuildpacksLauncher, "--", "/bin/sh", "-c"},
		launchProfile: {"/bin/sh", "-c", `exec "$(command -v bash || echo /bin/sh)" -c 'for f in ../profile.d/* .profile.d/*.sh ./.profile; ` +
			`do [ -f "$f" ] && . "$f"; done; eval "$0"' "$1"`, "sh"},
	}
}

var (
	// plainCommand matches the path of a program with arguments that need no shell.
	plainCommand = lazy.Regexp(`^\.?/[\w./-]+( [\w./:=,@+-]+)*$`)

	// cnbProcess matches the program that runs a process of Cloud Native Buildpacks. It is the launcher, which must run only once.
	cnbProcess = lazy.Regexp(`^/cnb/process/[\w.-]+$`)
)

// command returns the arguments that run a shell command, or nil for "". Simple commands also work in images without a
// shell.
func (l launcher) command(text string) []string {
	switch {
	case text == "":
		return nil
	case l == launchCNB && cnbProcess().MatchString(text):
		return []string{text}
	case l == launchPlain && plainCommand().MatchString(text):
		if words := strings.Fields(text); commandText(words) == text { // else it looks like a prefix
			return words
		}
	}

	return append(l.prefix(), text)
}

// startCommand is the opposite of command. It returns "" for the command of the image.
func startCommand(a app.App) string { return commandText(slices.Concat(a.Command, a.Args)) }

func commandText(all []string) string {
	for _, l := range []launcher{launchPlain, launchBash, launchProfile, launchCNB} {
		if n := len(all) - 1; n > 0 && (slices.Equal(all[:n], l.prefix()) || slices.Equal(all[:n], formerPrefixes()[l])) {
			return all[n]
		}
	}
	if text := strings.Join(all, " "); len(strings.Fields(text)) == len(all) && plainCommand().MatchString(text) {
		return text
	}
	return human.Command(all)
}

// renewed returns a command with any outdated prefix replaced by the current prefix.
func (l launcher) renewed(command []string) []string {
	if n := len(command) - 1; n > 0 && slices.Equal(command[:n], formerPrefixes()[l]) {
		return l.command(command[n])
	}
	return command
}

// dockerfile returns a Dockerfile that copies the source into a directory, for the user that apps have in Cloud
// Foundry. The Dockerfile runs nothing, so that any image will do.
func dockerfile(base, dir string, b buildRecord) string {
	command, _ := json.Marshal(append([]string{}, b.Launcher.command(b.Command)...)) // strings can always be encoded
	return fmt.Sprintf(`FROM %s
COPY --chown=2000:2000 . %s
USER 2000:2000
WORKDIR /home/vcap/logs
WORKDIR %s
WORKDIR %s
ENV %s DEPS_DIR=/home/vcap/deps SHELL=/bin/bash
ENTRYPOINT []
CMD %s
`, base, dir, vcap.VCAPTmpDir, vcap.VCAPAppDir, strings.Join(vcap.Env(), " "), command)
}
