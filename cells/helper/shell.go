package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"lattice/app/vcap"
)

// A notFoundError says that there is nothing to run.
type notFoundError struct{ text string }

func (e *notFoundError) Error() string { return e.text }

// shells to try after the user's own.
var shells = []string{"/bin/bash", "/bin/sh", "/bin/ash", "/usr/bin/bash", "/usr/bin/sh"}

// shell replaces this process with the user's shell: a login shell, or with
// isLine a shell that runs the line. If the image has no shell, the line is run
// without one.
func shell(line string, isLine bool) error {
	user := lookupAccount(os.Getuid())
	path := findShell(append([]string{os.Getenv("SHELL"), user.shell}, shells...))
	env := environment(user, path)
	switch {
	case path == "" && isLine:
		return runWithoutShell(line, env)
	case path == "":
		return &notFoundError{
			"this image has no shell: run one of its programs with `ltc exec APP -- /PATH/OF/PROGRAM`, or copy its files with `ltc cp APP:/PATH .`",
		}
	case isLine:
		return execProgram(path, []string{filepath.Base(path), "-c", line}, env)
	case os.Getenv("HOME") == vcap.VCAPAppDir: // a login shell would run the app's .profile again
		return execProgram(path, []string{filepath.Base(path)}, env)
	}

	return execProgram(path, []string{"-" + filepath.Base(path)}, env) // the dash makes it a login shell
}

func execProgram(path string, args, env []string) error {
	return fmt.Errorf("start %s: %w", path, syscall.Exec(path, args, env))
}

// findShell returns the first path that is an executable and not a program such
// as nologin.
func findShell(paths []string) string {
	for _, p := range paths {
		switch filepath.Base(p) {
		case "nologin", "false", "true", "sync", ".":
			continue
		}
		if info, err := os.Stat(p); err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			return p
		}
	}
	return ""
}

// runWithoutShell runs a command line without a shell. It only supports words,
// quotes and backslashes.
func runWithoutShell(line string, env []string) error {
	args, err := splitWords(line)
	if err != nil {
		return &notFoundError{err.Error()}
	}
	if len(args) == 0 {
		return nil
	}

	path, err := exec.LookPath(args[0])
	if err != nil {
		return &notFoundError{fmt.Sprintf("%s: not found (this image has no shell, so only its own programs can be run)", args[0])}
	}
	if err := execProgram(path, args, env); errors.Is(err, fs.ErrNotExist) {
		return &notFoundError{err.Error()}
	} else {
		return err
	}
}

// splitWords splits a line like a shell that only knows quotes and backslashes.
func splitWords(line string) ([]string, error) {
	var all []string
	var word strings.Builder
	started := false
	quote := rune(0)
	runes := []rune(line)

	for i := 0; i < len(runes); i++ {
		switch r := runes[i]; {
		case r == '\\' && quote != '\'' && i+1 < len(runes):
			i++
			word.WriteRune(runes[i])
			started = true
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case r == '\'' || r == '"':
			quote = r
			started = true
		case strings.ContainsRune(" \t\n", r):
			if started {
				all = append(all, word.String())
				word.Reset()
			}
			started = false
		case strings.ContainsRune("|&;<>()$`", r):
			return nil, fmt.Errorf("this image has no shell, so %q can't be used in a command", string(r))
		default:
			word.WriteRune(r)
			started = true
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("missing closing quote %c", quote)
	}
	if started {
		all = append(all, word.String())
	}
	return all, nil
}

// An account is a line of /etc/passwd.
type account struct{ name, home, shell string }

// lookupAccount returns the account of a user ID, or the zero value for an unknown ID.
func lookupAccount(uid int) account {
	f, err := os.Open("/etc/passwd")
	if err != nil {
		return account{}
	}
	defer f.Close()

	for lines := bufio.NewScanner(f); lines.Scan(); {
		p := strings.Split(lines.Text(), ":")
		if len(p) >= 7 && p[2] == strconv.Itoa(uid) {
			return account{p[0], p[5], p[6]}
		}
	}
	return account{}
}

// environment returns the environment of this process plus the variables that a
// login sets.
func environment(user account, shell string) []string {
	env := os.Environ()
	for name, value := range map[string]string{"USER": user.name, "LOGNAME": user.name, "HOME": cmp.Or(user.home, "/"), "SHELL": shell} {
		if os.Getenv(name) == "" && value != "" {
			env = append(env, name+"="+value)
		}
	}
	return env
}
