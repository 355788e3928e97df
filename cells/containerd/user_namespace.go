package containerd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/pkg/cap"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// A userNamespace is a new user namespace, and the process that keeps it alive until close.
type userNamespace struct {
	sysctls map[string]string // that its container must set
	path    string            // /proc/PID/ns/user
	close   func()
}

// containerUserNamespace creates the user namespace of a container whose root is base on the host.
//
// The kernel limits inotify instances and watches, namespaces, pending signals and more for each user, and also counts
// all that is used in a user namespace against the namespace's owner. If that were root, as when runc creates the
// namespace, a single container could use up resources that the host and all other containers need. So the namespace
// belongs to base, which only this app has.
//
// But runc can only set the ulimits in somebody else's namespace with CAP_SYS_RESOURCE. Where root lacks that, the
// namespace is root's, and each user inside gets a share of root's limits.
func (r *Runtime) containerUserNamespace(base uint32) (userNamespace, error) {
	if mayRaiseLimits() {
		return r.holdUserNamespace(idMappings(base), idMappings(base), base)
	}
	ns, err := r.holdUserNamespace(idMappings(base), idMappings(base), 0)
	ns.sysctls = shareOfUserLimits()
	return ns, err
}

// mayRaiseLimits reports whether this process has CAP_SYS_RESOURCE.
func mayRaiseLimits() bool {
	caps, err := cap.Current()
	return err != nil || slices.Contains(caps, "CAP_SYS_RESOURCE")
}

// shareOfUserLimits returns a quarter of the host's limits for a user, as sysctls.
func shareOfUserLimits() map[string]string {
	share := map[string]string{}
	for name := range strings.FieldsSeq("inotify_instances inotify_watches fanotify_groups fanotify_marks user_namespaces " +
		"cgroup_namespaces ipc_namespaces mnt_namespaces net_namespaces pid_namespaces time_namespaces uts_namespaces") {
		text, _ := os.ReadFile("/proc/sys/user/max_" + name) // older kernels lack some
		if limit, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
			share["user.max_"+name] = strconv.Itoa(limit / 4)
		}
	}
	return share
}

// holdUserNamespace creates a user namespace that belongs to the user owner.
//
// Only a new process can create a user namespace. containerd's mount.GetUsernsFD forks this process for that, which
// causes a stall of several milliseconds, so lattice-init is used instead.
func (r *Runtime) holdUserNamespace(users, groups []specs.LinuxIDMapping, owner uint32) (_ userNamespace, err error) {
	cmd := exec.Command(filepath.Join(r.cfg.Bin, initName), "-userns", strconv.FormatUint(uint64(owner), 10))
	hold, err1 := cmd.StdinPipe()
	messages, err2 := cmd.StderrPipe()
	if err = errors.Join(err1, err2); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return userNamespace{}, fmt.Errorf("create a user namespace: %w", err)
	}

	proc := fmt.Sprintf("/proc/%d/", cmd.Process.Pid)
	ns := userNamespace{
		path: proc + "ns/user",
		close: func() {
			hold.Close()
			_ = cmd.Wait() // the program has already reported the error
		},
	}
	defer func() {
		if err != nil {
			ns.close()
		}
	}()

	if text, err := io.ReadAll(messages); len(text) > 0 || err != nil {
		return userNamespace{}, errors.Join(errors.New(strings.TrimSpace(string(text))), err)
	}

	for file, ids := range map[string][]specs.LinuxIDMapping{"uid_map": users, "gid_map": groups} {
		var lines []byte
		for _, m := range ids {
			lines = fmt.Appendln(lines, m.ContainerID, m.HostID, m.Size)
		}
		if err := os.WriteFile(proc+file, lines, 0); err != nil {
			return userNamespace{}, fmt.Errorf("set the IDs of a user namespace: %w", err)
		}
	}
	return ns, nil
}

// open returns the namespace as a file, which also keeps the namespace alive. The caller must close the file.
func (ns userNamespace) open() (*os.File, error) { return os.Open(ns.path) }

// newUserNamespace returns a user namespace without processes, for id-mapped mounts. The caller must close it.
func (r *Runtime) newUserNamespace(users, groups []specs.LinuxIDMapping) (*os.File, error) {
	ns, err := r.holdUserNamespace(users, groups, 0)
	if err != nil {
		return nil, err
	}
	defer ns.close()
	return ns.open()
}
