package ingress

import (
	"fmt"
	"syscall"

	"lattice/router/connlimit"
)

// connectionLimits returns the configured limits, fitted to this machine.
func (in *Ingress) connectionLimits() (connlimit.Limits, error) {
	var machine syscall.Sysinfo_t
	if err := syscall.Sysinfo(&machine); err != nil {
		return connlimit.Limits{}, fmt.Errorf("read the size of the machine's memory: %w", err)
	}
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return connlimit.Limits{}, fmt.Errorf("read the limit of open files: %w", err)
	}

	wanted := connlimit.Limits{Total: in.cfg.MaxConnections, PerClient: in.cfg.MaxClientConnections}
	limits := wanted.Fit(machine.Totalram*uint64(machine.Unit), files.Cur)
	if limits.Total < wanted.Total {
		in.leaveOut(fmt.Errorf("--max-connections %d needs more open files than Lattice may have, so the limit is %d: raise LimitNOFILE to %d",
			wanted.Total, limits.Total, wanted.Total*connlimit.FilesPerConn))
	}
	return limits, nil
}
