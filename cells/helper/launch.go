package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"lattice/app"
)

// The buildpacks' launcher sets an app's variables. It also changes the directory, removes its own variables, and runs scripts that print
// to standard output. So launch has it start this program again, and launched undoes those three things.

const (
	keptPrefix   = "LATTICE_KEPT_" // before the names of the launcher's variables
	launcherPath = ":/cnb/process:/cnb/lifecycle"
	firstSpareFD = 10 // the launcher gives its scripts descriptor 3
)

// launch replaces this process with a command that has the variables of the buildpacks.
func launch(args []string) error {
	if _, err := os.Stat(app.BuildpacksLauncher); err != nil { // the image only has its variables
		return execCommand(args)
	}

	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	stdout, err := unix.FcntlInt(uintptr(unix.Stdout), unix.F_DUPFD, firstSpareFD)
	if err != nil {
		return fmt.Errorf("keep the standard output: %w", err)
	}
	if err := unix.Dup3(unix.Stderr, unix.Stdout, 0); err != nil {
		return fmt.Errorf("redirect the launcher's output: %w", err)
	}

	env := os.Environ()
	for _, v := range os.Environ() {
		if strings.HasPrefix(v, "CNB_") {
			env = append(env, keptPrefix+v)
		}
	}
	again := []string{app.BuildpacksLauncher, "--", app.HelperProgram, "launched", strconv.Itoa(stdout), dir}
	return execProgram(app.BuildpacksLauncher, append(again, args...), env)
}

// launched is the second half of launch. stdout is the number of a file descriptor.
func launched(stdout, dir string, args []string) error {
	fd, err := strconv.Atoi(stdout)
	if err != nil {
		return errUsage
	}

	errs := []error{unix.Dup3(fd, unix.Stdout, 0), unix.Close(fd), os.Chdir(dir), os.Setenv("PATH", os.Getenv("PATH")+launcherPath)}
	for _, v := range os.Environ() {
		kept, value, _ := strings.Cut(v, "=")
		if name, isKept := strings.CutPrefix(kept, keptPrefix); isKept {
			errs = append(errs, os.Unsetenv(kept), os.Setenv(name, value))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("prepare the command: %w", err)
	}
	return execCommand(args)
}

// execCommand replaces this process with a program that may be in PATH.
func execCommand(args []string) error {
	path, err := exec.LookPath(args[0])
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return &notFoundError{fmt.Sprintf("the image has no program %q in its PATH, which is %s", args[0], os.Getenv("PATH"))}
	case errors.Is(err, fs.ErrNotExist):
		return &notFoundError{fmt.Sprintf("the image has no file %q", args[0])}
	case err != nil:
		return err
	}
	return execProgram(path, args, os.Environ())
}
