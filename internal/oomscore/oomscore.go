// Package oomscore tells Linux which processes to kill first when memory runs out. The kernel adds a process's share of the memory, in
// thousandths, to its score, and kills the process with the highest sum; see proc_pid_oom_score_adj(5). Children inherit the score.
package oomscore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// Max is the score of a process that should be killed before all others.
const Max = 1000

// Self stands for this process's ID, which is a different number in /proc if the process has its own PID namespace.
const Self = 0

// Get returns a process's score. The error is os.ErrProcessDone if there is no such process.
func Get(pid int) (int, error) {
	text, err := os.ReadFile(path(pid))
	if err != nil {
		return 0, translate(err)
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}

// Set gives a process a score from -1000 to Max. Lowering a score may need CAP_SYS_RESOURCE. The error is os.ErrProcessDone if there is no
// such process, or if this isn't Linux. Set also works on a thread that is locked into a sandbox without /proc.
func Set(pid, score int) error {
	fromOtherThread := make(chan error)
	go func() { fromOtherThread <- os.WriteFile(path(pid), []byte(strconv.Itoa(score)), 0) }()
	return translate(<-fromOtherThread)
}

func path(pid int) string {
	if pid == Self {
		return "/proc/self/oom_score_adj"
	}
	return fmt.Sprintf("/proc/%d/oom_score_adj", pid)
}

func translate(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		return os.ErrProcessDone
	}
	return err
}
