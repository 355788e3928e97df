package cell

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"lattice/cells"
	"lattice/cells/agent"
	"lattice/cells/containerd"
	"lattice/cells/network"
	"lattice/cells/volumes"
	"lattice/internal/backoff"
	"lattice/node/config"
	"lattice/node/run"
)

// Down stops lattice on this host and removes its containers, mounts, network
// and sockets. Desired state, images and logs stay, unless deleteData is set.
// say reports progress.
func Down(ctx context.Context, cfg config.Common, deleteData bool, log *slog.Logger, say func(format string, args ...any)) error {
	if err := run.CheckDataDir(cfg.DataDir); err != nil && !deleteData {
		return err
	}

	if err := stopProcess(ctx, cfg, say); err != nil {
		return err
	}
	if _, err := os.Stat(cfg.DataDir); errors.Is(err, fs.ErrNotExist) {
		say("nothing to stop: the data directory %s doesn't exist", cfg.DataDir)
		return nil
	}

	release, err := run.LockDir(cfg.DataDir)
	if err != nil {
		return err
	}
	defer release()

	if err := removeContainers(ctx, cfg, log, say); err != nil {
		return err
	}
	if err := StopNetd(ctx, cfg); err != nil {
		return err
	}

	if err := removeFirewallRules(ctx, cfg, log); err != nil {
		say("%v", err) // they only concern ports and interfaces that are gone
	}
	if err := volumes.UnmountAll(cfg.StateDir); err != nil {
		return err // otherwise the files on a mounted server would be deleted below
	}
	if err := volumes.UnmountImages(dir(cfg, "volumes")); err != nil {
		return fmt.Errorf("unmount the volumes with snapshots: %w", err)
	}

	err = os.RemoveAll(cfg.StateDir)
	if !deleteData {
		return errors.Join(err, agent.DeleteAppRecords(filepath.Join(cfg.DataDir, "cell", "instances")))
	}

	say("deleting %s", cfg.DataDir)
	return errors.Join(err, removeDataDir(cfg.DataDir))
}

// removeDataDir deletes a directory. If it's the mount point of a disk, it's only emptied.
func removeDataDir(dir string) error {
	err := os.RemoveAll(dir)
	if left, readErr := os.ReadDir(dir); errors.Is(err, syscall.EBUSY) && readErr == nil && len(left) == 0 {
		return nil
	}
	return err
}

// stopProcess stops the process that uses the data directory, and kills it if
// that takes too long.
func stopProcess(ctx context.Context, cfg config.Common, say func(string, ...any)) error {
	pid := run.LockOwner(cfg.DataDir)
	if pid == 0 {
		return nil
	}

	say("stopping lattice (process %d)", pid)
	if os.WriteFile(downMarker(cfg), nil, 0o600) == nil { // without it, volumes only fail over later
		defer os.Remove(downMarker(cfg))
	}
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("stop process %d: %w", pid, err)
	}

	deadline := time.Now().Add(run.StopTimeout + run.DrainTimeout)
	evacuates, handsOver := false, false
	for run.LockOwner(cfg.DataDir) == pid {
		if _, err := os.Stat(evacuatedMarker(cfg)); err == nil && !evacuates {
			evacuates = true
			say("moving instances to other cells first; a second SIGTERM stops it immediately")
			deadline = deadline.Add(config.MaxEvacuateTimeout) // the process has its own, shorter limit
		}
		if _, err := os.Stat(handoverMarker(cfg)); err == nil && !handsOver {
			handsOver = true
			say("stopping the apps first, and bringing the copies of their volumes up to date")
			deadline = deadline.Add(config.MaxEvacuateTimeout) // each app has a limit of its own
		}
		if time.Now().After(deadline) {
			say("it didn't stop, killing it")
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
				return fmt.Errorf("kill process %d: %w", pid, err)
			}
			deadline = deadline.Add(time.Hour)
		}

		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			return ctx.Err()
		}
	}

	return nil
}

// removeContainers removes all containers and the network of this installation, and does nothing on a host that was
// never a cell.
func removeContainers(ctx context.Context, cfg config.Common, log *slog.Logger, say func(string, ...any)) error {
	dir := filepath.Join(cfg.DataDir, "cell")
	if _, err := os.Stat(filepath.Join(dir, "containerd")); errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	bin, err := containerd.Unpack(filepath.Join(dir, "bin"))
	if err != nil {
		return err
	}

	net, err := network.Open(network.Config{Name: installationID(cfg), Dir: filepath.Join(dir, "network"), Log: log})
	if err != nil {
		return err
	}
	defer net.Close()

	rt, err := containerd.Open(ctx, containerd.Config{
		Root:    filepath.Join(dir, "containerd"),
		State:   cfg.StateDir,
		Bin:     bin,
		LogRoot: filepath.Join(dir, "logs"),
		Network: net,
		Log:     log,
	})
	if err != nil {
		return err
	}

	err = errors.Join(stopAndRemoveAll(ctx, rt, filepath.Join(dir, "instances"), say), rt.Close())
	return errors.Join(err, net.Destroy(ctx))
}

// stopAndRemoveAll stops and removes all containers. records is the agent's directory.
func stopAndRemoveAll(ctx context.Context, rt cells.Runtime, records string, say func(string, ...any)) error {
	all, err := rt.List(ctx)
	if err != nil || len(all) == 0 {
		return err
	}

	say("stopping %d container(s)", len(all))
	err = agent.StopAll(ctx, rt, records, func(c cells.Container, grace time.Duration) {
		say("%s/%d was still running after %s, so it was killed", c.App, c.Index, grace)
	})
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, c := range all {
		wg.Go(func() { errs[i] = rt.Remove(ctx, c.GUID) })
	}
	wg.Wait()
	return errors.Join(err, errors.Join(errs...))
}
