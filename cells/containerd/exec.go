package containerd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/safefs"
)

// Exec starts a command in the container. ctx only applies to the start.
func (r *Runtime) Exec(ctx context.Context, guid string, cmd cells.Command) (cells.Process, error) {
	ctx = r.context(ctx)
	task, spec, err := r.runningTask(ctx, guid)
	if err != nil {
		return nil, err
	}
	if cmd.Helper {
		if !hasProgram(spec, cells.HelperPath) {
			return nil, &commandError{"this container has no lattice-helper: run a program with `ltc exec APP -- PROGRAM`", cells.ErrCommand}
		}
		cmd.Args = append([]string{cells.HelperPath}, cmd.Args...)
	}
	if cmd.Launch && spec.Annotations[launchAnnotation] != "" {
		cmd.Args = cells.Launched(cmd.Args)
	}

	process := execSpec(spec, cmd)
	if cmd.User != "" {
		if process.User, err = r.execUser(ctx, guid, cmd.User); err != nil {
			return nil, err
		}
	}

	if err := checkScript(int(task.Pid()), process.Args, process, hostIDOfRoot(spec)); err != nil {
		return nil, err
	}

	ended := make(chan struct{})
	p := &execProcess{
		runtime: r,
		guid:    guid,
		dir:     filepath.Join(r.cfg.State, "exec", guid+sessionMark+rand.Text()),
		stdout:  &outputReader{ended: ended},
		stderr:  &outputReader{ended: ended},
		ended:   ended,
	}
	if err := p.start(ctx, task, process); err != nil {
		err = newStartError(cells.Spec{GUID: guid, Args: cmd.Args, Dir: cmd.Dir, User: cmd.User}, err)
		if now, _ := task.Status(ctx); now.Status == client.Stopped { // a task outlives its process
			err = fmt.Errorf("exec in container %s: it has ended: %w", guid, app.ErrNotFound)
		}
		return nil, errors.Join(err, p.removeFIFOs())
	}
	return p, nil
}

// runningTask returns the task of a running container and its OCI spec.
func (r *Runtime) runningTask(ctx context.Context, guid string) (client.Task, *specs.Spec, error) {
	c, err := r.client.LoadContainer(ctx, guid)
	if errdefs.IsNotFound(err) {
		return nil, nil, fmt.Errorf("container %s: %w", guid, app.ErrNotFound)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("exec in container %s: %w", guid, err)
	}

	task, spec, err := r.taskAndSpec(ctx, c)
	if errdefs.IsNotFound(err) || errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fmt.Errorf("exec in container %s: it has ended: %w", guid, app.ErrNotFound)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("exec in container %s: %w", guid, err)
	}
	return task, spec, nil
}

func (r *Runtime) taskAndSpec(ctx context.Context, c client.Container) (client.Task, *specs.Spec, error) {
	task, err := c.Task(ctx, nil)
	if err != nil {
		return nil, nil, err
	}
	spec, err := r.fullSpec(ctx, c)
	return task, spec, err
}

// execUser returns the user of a command by its name or number in the container's image.
func (r *Runtime) execUser(ctx context.Context, guid, name string) (specs.User, error) {
	c, err := r.client.ContainerService().Get(ctx, guid)
	if err != nil {
		return specs.User{}, fmt.Errorf("exec in container %s: %w", guid, err)
	}

	img, err := r.loadImage(ctx, c.Image)
	if err != nil {
		return specs.User{}, err
	}

	u, err := r.resolveUser(ctx, guid, img, name)
	if err != nil {
		return specs.User{}, err
	}
	return ociUser(u), nil
}

// execSpec returns the spec of the container's main process with another
// command.
func execSpec(s *specs.Spec, cmd cells.Command) *specs.Process {
	p := *s.Process
	p.Args = cmd.Args
	p.Terminal = cmd.TTY
	p.Env = mergeEnv(p.Env, cmd.Env)
	p.Cwd = cmp.Or(cmd.Dir, p.Cwd)
	if cmd.TTY && cmd.Size.Cols > 0 && cmd.Size.Rows > 0 {
		p.ConsoleSize = &specs.Box{Width: uint(cmd.Size.Cols), Height: uint(cmd.Size.Rows)}
	}
	return &p
}

// mergeEnv returns base with the variables of more added or replaced.
func mergeEnv(base, more []string) []string {
	last := map[string]int{}
	var out []string
	for _, list := range [][]string{base, more} {
		for _, e := range list {
			name, _, _ := strings.Cut(e, "=")
			if i, ok := last[name]; ok {
				out[i] = e
				continue
			}
			last[name] = len(out)
			out = append(out, e)
		}
	}

	return out
}

// killLeftoverExecs ends the commands that were running when an earlier process
// died.
func (r *Runtime) killLeftoverExecs(ctx context.Context) error {
	left, err := filepath.Glob(filepath.Join(r.cfg.State, "exec", "*"+sessionMark+"*"))
	if err != nil {
		return err
	}

	for _, dir := range left {
		guid, rest, _ := strings.Cut(filepath.Base(dir), sessionMark)
		if err := r.killLeftoverExec(ctx, guid, sessionMark[1:]+rest); err != nil {
			r.cfg.Log.Warn("a command of an interrupted session may still be running", "instance", guid, "err", err)
		}
		if err := os.RemoveAll(dir); err != nil {
			return fmt.Errorf("clean up after a session: %w", err)
		}
	}
	return nil
}

func (r *Runtime) killLeftoverExec(ctx context.Context, guid, id string) error {
	task, _, err := r.runningTask(ctx, guid)
	if errors.Is(err, app.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}

	p, err := task.LoadProcess(ctx, id, nil)
	if errdefs.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := r.thaw(guid); err != nil { // or it couldn't end
		return err
	}
	return (&execProcess{runtime: r, guid: guid, task: p}).killAndDelete(ctx)
}

// NetNS describes how to enter the container's network namespace.
func (r *Runtime) NetNS(ctx context.Context, guid string) (cells.NetNS, error) {
	task, _, err := r.runningTask(r.context(ctx), guid)
	if err != nil {
		return cells.NetNS{}, err
	}

	var conf []byte
	err = safefs.In(r.containerDir(guid), func(dir *safefs.Dir) error {
		conf, err = dir.ReadStart("resolv.conf", 64<<10) // the container can make this file arbitrarily large
		return err
	})
	if err != nil {
		return cells.NetNS{}, fmt.Errorf("read the resolv.conf of container %s: %w", guid, err)
	}
	return cells.NetNS{PID: int(task.Pid()), Nameservers: parseNameservers(conf)}, nil
}

// parseNameservers returns the nameservers of a resolv.conf, at most three as
// in other resolvers. The container may have changed the file.
func parseNameservers(conf []byte) (all []netip.Addr) {
	for line := range strings.Lines(string(conf)) {
		f := strings.Fields(line)
		if len(f) < 2 || f[0] != "nameserver" || len(all) == 3 {
			continue
		}
		if ip, err := netip.ParseAddr(f[1]); err == nil {
			all = append(all, ip)
		}
	}
	return all
}
