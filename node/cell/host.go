package cell

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"lattice/cells"
	"lattice/cells/containerd"
	"lattice/cells/exec"
	"lattice/cells/grants"
	"lattice/cells/layerpeer"
	"lattice/cells/logship"
	"lattice/cells/netd/control"
	"lattice/cells/network"
	"lattice/diagnose/doctor"
	"lattice/internal/diskspace"
	"lattice/internal/netstack"
	"lattice/internal/sockets"
	"lattice/node/config"
	"lattice/node/routing/routesync"
)

// A Host runs and connects the containers of a cell.
type Host struct {
	Runtime Runtime
	Network Network
	Netd    routesync.Netd // nil: containers get the host's name servers, and no tunnel

	// Devices returns the names of the host's devices that apps can ask for, and any problems with these devices. Nil
	// means that the host has no devices.
	Devices func() (names, problems []string)

	// Sleeper and Traffic let idle instances sleep. If both are nil, no instance sleeps.
	Sleeper cells.Sleeper
	Traffic cells.Traffic

	// DialProbe connects health checks to containers, in a way that Traffic ignores. It defaults to health.ProbeDialer.
	DialProbe netstack.DialFunc

	Grants *grants.Issuer // nil: directories of Compose projects are always copied

	// Warnings returns sentences about protections that containers lack on this host, each with a remedy. Optional.
	Warnings func() []string

	// Memory returns the memory of all containers together. Optional.
	Memory func() cells.Memory

	// FollowResolvers gives running containers the changes of the host's resolv.conf until ctx is done. Optional.
	FollowResolvers func(ctx context.Context) error

	// Uptime and WatchLogs replace the kernel's clock and file notifications, which don't work in virtual time. Both are optional.
	Uptime    func() time.Duration
	WatchLogs func() (logship.Watcher, error)
}

// A Runtime runs containers and commands inside containers, stores images, and serves image layers.
type Runtime interface {
	cells.Runtime
	cells.Images
	exec.Runtime
	layerpeer.Store
	Close() error // containers keep running
}

// A Network connects containers with each other, with the host and with
// sessions.
type Network interface {
	cells.Network
	cells.Gates
	exec.Network
	Accepted(in cells.NetNS) ([]sockets.Connection, error) // the incoming connections of a container
	routesync.Network
	Repair(ctx context.Context) error    // undoes changes by other programs
	KeepTable(ctx context.Context) error // restores our firewall rules at once, until ctx is done
	SetForwardBlocked(bool) error        // says whether another firewall drops the packets of containers
	Close() error                        // containers stay connected
}

// OpenHost opens a Host and takes over the running containers. registry returns the URL of the brain's registry and a
// client, and must not be called before the cell has joined.
type OpenHost func(
	ctx context.Context, cfg config.CellConfig, registry func() (*url.URL, http.RoundTripper), disk *diskspace.Keeper, log *slog.Logger,
) (Host, error)

// Containerd is the OpenHost that runs containers on this machine, with containerd and Lattice's own network.
func Containerd(
	ctx context.Context, cfg config.CellConfig, registry func() (*url.URL, http.RoundTripper), disk *diskspace.Keeper, log *slog.Logger,
) (Host, error) {
	if os.Getuid() != 0 {
		return Host{}, errors.New("a cell needs root to run containers: start it with sudo")
	}

	bin, err := containerd.Unpack(dir(cfg.Common, "bin"))
	if err != nil {
		return Host{}, err
	}

	issuer, err := openIssuer(cfg.Common, log)
	if err != nil {
		return Host{}, err
	}

	net, err := network.Open(network.Config{
		Name: installationID(cfg.Common),
		Dir:  dir(cfg.Common, "network"),
		Log:  log.With("part", "network"),
	})
	if err != nil {
		return Host{}, err
	}

	rt, err := containerd.Open(ctx, containerd.Config{
		Root:         dir(cfg.Common, "containerd"),
		State:        cfg.StateDir,
		Bin:          bin,
		LogRoot:      dir(cfg.Common, "logs"),
		Network:      net,
		Address:      cfg.Containerd,
		Registry:     registry,
		BuildCacheMB: cfg.BuildCacheMB,
		Disk:         disk,
		MemoryMB:     min(cfg.MemoryMB, cfg.MaxMemoryMB),
		Bundled:      BundledImages(),
		OpenGranted:  issuer.Open,
		Log:          log.With("part", "containerd"),
	})
	if err != nil {
		return Host{}, errors.Join(err, net.Close())
	}

	issuer.CanMapOwners = rt.CanMapOwners
	return Host{
		Runtime:         rt,
		Network:         net,
		Devices:         containerd.Devices,
		FollowResolvers: rt.FollowResolvers,
		Grants:          issuer,
		Sleeper:         rt,
		Traffic:         net,
		Warnings:        runtimeWarnings(rt),
		Memory:          containersMemory(rt),
		Netd: &control.Process{
			Program: filepath.Join(bin, "lattice-netd"),
			Dir:     netdDir(cfg.Common),
			Log:     log.With("part", "private network"),
		},
	}, nil
}

// runtimeWarnings returns Host.Warnings.
func runtimeWarnings(rt *containerd.Runtime) func() []string {
	memoryProblem := doctor.MemoryLimitsProblem() // it only changes with a reboot
	return func() (warnings []string) {
		if memoryProblem != "" {
			warnings = append(warnings, memoryProblem)
		}
		if problem := rt.MemoryProblem(); problem != "" {
			warnings = append(warnings, problem)
		}
		if err := rt.AppArmorProblem(); err != nil {
			warnings = append(warnings, "containers run without an AppArmor profile: "+err.Error())
		}
		return warnings
	}
}

// containersMemory returns Host.Memory. Other programs on the machine may leave the containers less than their limit.
func containersMemory(rt *containerd.Runtime) func() cells.Memory {
	return func() cells.Memory {
		memory := rt.Memory()
		if freeMB, _, err := doctor.MemoryMB(); err == nil {
			memory.Free = min(memory.Free, int64(freeMB)<<20)
		}
		return memory
	}
}

// LoadAppArmorProfiles does ahead of time what a cell can't do without CAP_MAC_ADMIN. It does nothing on a host without AppArmor.
func LoadAppArmorProfiles(ctx context.Context) error { return containerd.LoadAppArmorProfiles(ctx) }

// installationID identifies this installation among others on the same host, by
// eight hexadecimal digits.
func installationID(c config.Common) string { return filepath.Base(c.StateDir) }
