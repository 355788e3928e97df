package containerd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// newUserNamespace returns a user namespace without processes, for id-mapped mounts.
// ids maps both users and groups. The caller must close it.
//
// Only a new process can create one. containerd's mount.GetUsernsFD forks this process for
// that, which stalls it for several milliseconds, so lattice-init does it instead.
func (r *Runtime) newUserNamespace(ids []specs.LinuxIDMapping) (*os.File, error) {
	cmd := exec.Command(filepath.Join(r.cfg.Bin, initName), "-userns")
	hold, err1 := cmd.StdinPipe()
	messages, err2 := cmd.StderrPipe()
	err := errors.Join(err1, err2)
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("create a user namespace: %w", err)
	}
	defer func() {
		hold.Close()
		_ = cmd.Wait() // it has said what went wrong
	}()
	if text, err := io.ReadAll(messages); len(text) > 0 || err != nil {
		return nil, errors.Join(errors.New(strings.TrimSpace(string(text))), err)
	}
	var lines []byte
	for _, m := range ids {
		lines = fmt.Appendln(lines, m.ContainerID, m.HostID, m.Size)
	}
	proc := fmt.Sprintf("/proc/%d/", cmd.Process.Pid)
	for _, file := range []string{"uid_map", "gid_map"} {
		if err := os.WriteFile(proc+file, lines, 0); err != nil {
			return nil, fmt.Errorf("set the IDs of a user namespace: %w", err)
		}
	}
	return os.Open(proc + "ns/user")
}
