//go:build !linux

package restic

import "os/exec"

func dieWithParent(*exec.Cmd) {}
