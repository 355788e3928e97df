package git

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"lattice/internal/oomscore"
	"lattice/internal/safefs"
	"lattice/internal/sandbox"
)

// userID is git's user and group. The ID is just below the IDs of containers, so no other process has this ID.
const userID = 0x6fffffff

func giveToGit(d *safefs.Dir, name string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return d.Lchown(name, userID, userID)
}

// run runs cmd, which starts program, in dir.
func run(cmd *exec.Cmd, program, dir string) error {
	cmd.Dir = dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }

	return sandbox.OnOwnThread(func() error { // git is killed when this thread ends
		if os.Geteuid() == 0 {
			if err := confine(cmd, program, dir); err != nil {
				return fmt.Errorf("confine it: %w", err)
			}
		}
		if err := cmd.Start(); err != nil {
			return err
		}

		// Git would inherit Lattice's protection from the OOM killer.
		_ = oomscore.Set(cmd.Process.Pid, oomscore.Max) // it fails if the process has ended
		return cmd.Wait()
	})
}

// confine moves this thread into a sandbox with dir, and makes cmd give up root.
func confine(cmd *exec.Cmd, program, dir string) error {
	cmd.Dir = "/repository"
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: userID, Gid: userID}
	cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWIPC

	program, err := filepath.EvalSymlinks(program)
	if err != nil {
		return err
	}

	cmd.Args[3] = program
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return err
	}

	unix.Umask(0o022) // git's user must get through the directories of the mount points
	err = sandbox.Enter("/proc", append(sandbox.Program(program),
		sandbox.Mount{From: dir, To: cmd.Dir, Writable: true},
		sandbox.Mount{From: "/dev/null", To: "/dev/null", Device: true},
		sandbox.Mount{From: "/dev/urandom", To: "/dev/urandom", Device: true}))
	if err != nil {
		return err
	}

	// Git skips hooks on a disk that is mounted with noexec.
	return unix.MountSetattr(unix.AT_FDCWD, cmd.Dir, 0, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_NOEXEC})
}
