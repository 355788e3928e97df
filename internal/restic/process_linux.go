package restic

import (
	"os/exec"
	"syscall"
)

// dieWithParent keeps restic from outliving a Lattice that is killed.
func dieWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
