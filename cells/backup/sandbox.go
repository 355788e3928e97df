package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"lattice/internal/restic"
	"lattice/internal/sandbox"
)

// A view is the file system that restic sees. The view puts every volume at the same path, and keeps a restore from
// writing anywhere else: restic runs as root, and follows the links restored from a crafted snapshot.
type view struct {
	mounts []sandbox.Mount
	cache  string // the directory for restic's cache
	env    []string

	repository http.Handler // nil: the job's
}

// restic runs the program in a sandbox, at a lower priority than Lattice has.
func (j *job) restic(ctx context.Context, box view, c restic.Command) error {
	if err := errors.Join(j.dir.MkdirAll("root", 0o700), j.dir.MkdirAll("tmp", 0o700)); err != nil {
		return err
	}

	mounts := append([]sandbox.Mount{
		{From: box.cache, To: "/.cache", Writable: true}, {From: j.dir.Path("tmp"), To: "/.tmp", Writable: true},
	}, box.mounts...)

	// The sandbox has no /dev/null.
	c.Stdin = strings.NewReader("")
	if c.Stdout == nil {
		c.Stdout = io.Discard
	}
	c.Adjust = func(cmd *exec.Cmd) {
		cmd.Env = append(append(cmd.Env, "TMPDIR=/.tmp", "RESTIC_PROGRESS_FPS=1"), box.env...)
		const lowestBestEffort = 2<<13 | 7
		_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, 1, 0, lowestBestEffort) // like the nice value, it's the thread's, and inherited
		_ = unix.Setpriority(unix.PRIO_PROCESS, 0, 3)

		program, err := filepath.EvalSymlinks(cmd.Path)
		if err == nil {
			cmd.Path = program
			err = sandbox.Enter(j.dir.Path("root"), append(sandbox.Program(program), mounts...))
		}
		if err != nil {
			cmd.Err = fmt.Errorf("confine it: %w", err)
		}
	}

	repo := j.repo
	repo.CacheDir = "/.cache"
	if box.repository != nil {
		repo.Handler = box.repository
	}
	return sandbox.OnOwnThread(func() error { return repo.Run(ctx, c) })
}
