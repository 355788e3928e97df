package cmdutil

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// ProgramName returns ltc or lattice for the path by which the program was started.
// Both names accept all commands.
func ProgramName(path string) string {
	if strings.HasPrefix(filepath.Base(path), "ltc") {
		return "ltc"
	}
	return "lattice"
}

// TypedAs returns the command that the user has to type to run name, which is ltc or lattice: the bare name if found on
// the PATH, otherwise a path such as bin/ltc. started is how the user typed the current command.
func TypedAs(started, name string) string {
	isPath := filepath.Base(started) != started
	if found, err := exec.LookPath(name); err == nil && (!isPath || isThisProgram(found)) {
		return name
	}
	if beside := strings.TrimSuffix(started, filepath.Base(started)) + name; isPath && isThisProgram(beside) {
		return beside
	}
	return started
}

func isThisProgram(path string) bool {
	self, err := os.Executable()
	if err != nil {
		return false
	}
	a, errA := os.Stat(self)
	b, errB := os.Stat(path)
	return errA == nil && errB == nil && os.SameFile(a, b)
}

// ClientProgram returns the program name for client commands, for use in hints of 'lattice up' and the like.
func ClientProgram() string { return TypedAs(os.Args[0], "ltc") }
