package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"lattice/app"
	"lattice/internal/sockets"
)

// maxListenersAge limits how long the listeners of a container that doesn't run are taken to be the same.
const maxListenersAge = 10 * time.Minute

// Listeners implements cells.Runtime. The result omits sockets that no process of the container owns, such as port
// forwarding sockets. Unix sockets are listed only if the container has no other listeners.
func (r *Runtime) Listeners(_ context.Context, guid string) ([]app.Listener, error) {
	cpu, err := r.cpuTime(guid)
	if err != nil {
		return r.findListeners(guid)
	}

	all, err := r.listeners.get(guid, cpu, maxListenersAge, func() ([]app.Listener, error) { return r.findListeners(guid) })
	return slices.Clone(all), err
}

func (r *Runtime) findListeners(guid string) ([]app.Listener, error) {
	pids, err := r.processes(guid)
	if err != nil {
		return nil, fmt.Errorf("list the processes of container %s: %w", guid, err)
	}
	if len(pids) == 0 {
		return nil, fmt.Errorf("container %s is not running: %w", guid, app.ErrNotFound)
	}

	tables := filepath.Join("/proc", strconv.Itoa(pids[0]), "net")
	for _, network := range []string{sockets.TCP, sockets.Unix} {
		waiting, err := sockets.Waiting(tables, network)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("container %s has ended: %w", guid, app.ErrNotFound)
		}
		if err != nil {
			return nil, fmt.Errorf("find out where container %s listens: %w", guid, err)
		}
		if all := listenersOf(waiting, pids); len(all) > 0 {
			return all, nil
		}
	}

	return []app.Listener{}, nil
}

// listenersOf returns the sockets that belong to one of the processes.
func listenersOf(waiting []sockets.Socket, pids []int) []app.Listener {
	inodes := map[string]bool{}
	for _, s := range waiting {
		inodes[s.Inode] = true
	}

	programs := sockets.Programs(inodes, pids)
	var all []app.Listener
	for _, s := range waiting {
		if p, ours := programs[s.Inode]; ours {
			all = append(all, app.Listener{Address: s.Address, Socket: printable(s.Path), Process: printable(p.Name)})
		}
	}

	slices.SortFunc(all, app.Listener.Compare)
	all = slices.Compact(all)
	return all[:min(len(all), app.MaxListeners)]
}

// printable replaces what could change a terminal: programs choose these texts.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}

// processes returns the PIDs of the container's processes, lowest first.
func (r *Runtime) processes(guid string) ([]int, error) {
	var pids []int
	err := filepath.WalkDir(r.cgroupFile(guid, "pids", ""), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() != "cgroup.procs" {
			return err
		}

		text, err := os.ReadFile(path)
		for line := range strings.FieldsSeq(string(text)) {
			if pid, err := strconv.Atoi(line); err == nil && pid > 0 {
				pids = append(pids, pid)
			}
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) { // it has ended
		err = nil
	}
	slices.Sort(pids)
	return pids, err
}
