package app

import (
	"maps"
	"slices"
	"strings"

	"lattice/app/human"
)

// MaxHooks is how many hooks of each kind an app can have.
const MaxHooks = 20

// A Hook is a command that runs in an app's container before a snapshot, or when a Compose service starts or stops. Hooks in
// Spec.PreStart get a separate container instead, where Command, User and Dir default to the image's values.
type Hook struct {
	Image   string            `json:"image,omitempty"`              // only for Spec.PreStart; empty: the app's
	Command []string          `json:"command" secret:"command"`     // a program with arguments
	User    string            `json:"user,omitempty"`               // in the format of Spec.User; empty: the app's
	Dir     string            `json:"dir,omitempty"`                // working directory; empty: the app's
	Env     map[string]string `json:"env,omitempty" secret:"value"` // in addition to the app's
}

// ShellHook returns a hook that runs a script in the container's shell.
func ShellHook(script string) Hook { return Hook{Command: []string{"/bin/sh", "-c", script}} }

func (h Hook) String() string { return human.Command(h.Command) }

// Environ returns the hook's variables as NAME=value, sorted by name.
func (h Hook) Environ() []string {
	var env []string
	for _, name := range slices.Sorted(maps.Keys(h.Env)) {
		env = append(env, name+"="+h.Env[name])
	}
	return env
}

// hookOutputPrefix matches the text with which a cell begins each log line that a hook has printed.
var hookOutputPrefix = lazyRegexp(`^(post_start|pre_stop) hook \d+: `)

// HookOutput returns the text that a post_start or pre_stop hook has printed. ok is false for all other lines.
func (l LogLine) HookOutput() (text string, ok bool) {
	if l.Source != SourceCell {
		return "", false
	}
	prefix := hookOutputPrefix().FindString(l.Text)
	return l.Text[len(prefix):], prefix != ""
}

func cloneHooks(hooks []Hook) []Hook {
	hooks = slices.Clone(hooks)
	for i, h := range hooks {
		hooks[i].Command = slices.Clone(h.Command)
		hooks[i].Env = maps.Clone(h.Env)
	}
	return hooks
}

// composeHooks validates hooks of a kind that only Compose services have.
func (p *problems) composeHooks(kind string, hooks []Hook, compose bool) {
	if len(hooks) > 0 && !compose {
		p.add("only Compose services can have %s hooks: make them part of the command", kind)
	}
	p.hooks(kind, hooks)
}

// hooks validates the hooks of a kind, such as post_start.
func (p *problems) hooks(kind string, hooks []Hook) {
	if len(hooks) > MaxHooks {
		p.add("too many %s hooks: %d (maximum %d)", kind, len(hooks), MaxHooks)
		return
	}

	for i, h := range hooks {
		size := len(strings.Join(slices.Concat(h.Command, h.Environ()), " "))
		if err := h.validate(kind); err != nil {
			p.add("%s hook %d: %s", kind, i+1, err)
		} else if size > MaxExecBytes {
			p.add("%s hook %d is too long: %d bytes (maximum %d)", kind, i+1, size, MaxExecBytes)
		}
	}
}

func (h Hook) validate(kind string) error {
	env := h.Environ()
	usesImageCommand := kind == "pre_start" && len(h.Command) == 0

	switch {
	case len(h.Command) > MaxExecArgs || len(env) > MaxExecArgs:
		return Invalid("too many arguments or variables: the limit is %d of each", MaxExecArgs)
	case slices.ContainsFunc(slices.Concat(h.Command, env, []string{h.Dir}), hasNUL):
		return Invalid("a hook can't contain NUL bytes")
	case !usesImageCommand && (len(h.Command) == 0 || h.Command[0] == ""):
		return Invalid("no command: name a program to run")
	}
	return ValidateCommandOptions(env, h.User, h.Dir)
}

// Limits of a command that a hook or a session runs in a container.
const (
	MaxExecArgs  = 512 // also the limit for variables
	MaxExecBytes = 64 << 10
)

// ValidateCommandOptions checks the variables (NAME=value), the user and the working directory of a hook or a session.
// Empty values are valid. The error is an ErrInvalid.
func ValidateCommandOptions(env []string, user, dir string) error {
	for _, e := range env {
		if name, _, ok := strings.Cut(e, "="); !ok || !isEnvName(name) {
			return Invalid("invalid variable %.40q: use NAME=value", e)
		}
	}

	if user != "" && !isUserSpec(user) {
		return Invalid("user %s must be NAME, NAME:GROUP, UID or UID:GID", quote(user))
	}
	if dir != "" && (!strings.HasPrefix(dir, "/") || len(dir) > MaxPathBytes) {
		return Invalid("working directory %s must be an absolute path such as /app", quote(dir))
	}
	return nil
}

// Images returns the names of the image and of the images of the pre_start hooks. A hook without its own image has an empty name.
func (s Spec) Images() []string {
	images := []string{s.Image}
	for _, h := range s.PreStart {
		images = append(images, h.Image)
	}
	return images
}
