// Package doctor runs the checks of 'ltc doctor': Host examines this machine, and Cluster examines the state that the
// API reports. Each check returns an app.Finding that describes the problem and the fix, or says that the check
// couldn't run.
//
// Checks change nothing. Features that can only be tested by trial, such as overlay mounts, are tried in separate
// namespaces. Cell is the part of Host that 'lattice up', 'cell' and 'install' run before they change anything.
package doctor

import (
	"fmt"
	"time"

	"lattice/app"
	"lattice/internal/diskspace"
)

// A HostConfig describes the resources that Lattice uses, or would use, on a host.
type HostConfig struct {
	DataDir  string
	StateDir string
	Domain   string       // of the apps; empty if this host has no router
	Listen   []ListenAddr // the addresses that the brain or cell listens on
	Firewall app.Firewall // as last seen by the running process
	PID      int          // the lattice process that uses DataDir; 0 if not running
}

// A ListenAddr is an address that must be free or in use by lattice itself.
type ListenAddr struct {
	Purpose string // such as "the API"
	Network string // tcp or udp
	Addr    string // HOST:PORT or :PORT
	IfTaken string // the consequence if the address is taken; empty if Lattice can't start then
}

func ok(check, format string, args ...any) app.Finding {
	return app.Finding{Check: check, State: app.FindingOK, Message: fmt.Sprintf(format, args...)}
}

func note(check, fix, format string, args ...any) app.Finding {
	return app.Finding{Check: check, State: app.FindingNote, Message: fmt.Sprintf(format, args...), Fix: fix}
}

// okIf returns f, which only keeps its tick if all is well.
func okIf(isWell bool, f app.Finding) app.Finding {
	if !isWell {
		f.State = app.FindingNote
	}
	return f
}

func unknown(check, format string, args ...any) app.Finding {
	return app.Finding{Check: check, State: app.FindingUnknown, Message: fmt.Sprintf(format, args...)}
}

func warning(check, fix, format string, args ...any) app.Finding {
	return app.Finding{Check: check, State: app.FindingWarning, Message: fmt.Sprintf(format, args...), Fix: fix}
}

func broken(check, fix, format string, args ...any) app.Finding {
	return app.Finding{Check: check, State: app.FindingBroken, Message: fmt.Sprintf(format, args...), Fix: fix}
}

// raises returns f with the given alert rule, if f is a warning or worse.
func raises(rule app.AlertRule, f app.Finding) app.Finding {
	if f.State == app.FindingWarning || f.State == app.FindingBroken {
		f.Rule = rule
	}
	return f
}

// CertificateWarning is the remaining lifetime below which a certificate causes a warning.
const CertificateWarning = 14 * 24 * time.Hour

// Limits below or above which a check reports a warning or, if critical, a failure.
const (
	diskWarningMB     = 2 << 10
	diskCriticalMB    = 200
	inodesWarning     = 100_000 // free inodes
	memoryWarningMB   = 256
	clockSkewWarning  = 5 * time.Second
	clockSkewCritical = time.Minute // certificates may appear not valid yet
)

// Disk checks the free space and the free inodes (files) of a disk. Negative numbers
// mean unknown.
func Disk(check, where string, freeMB, totalMB int, files int64) (f app.Finding) {
	defer func() {
		// A disk that is only small isn't nearly full. ext4 has 64 inodes for each MiB.
		if f.State == app.FindingBroken || freeMB < totalMB/4 || (files >= 0 && files < min(inodesWarning, 16*int64(totalMB))) {
			f = raises(app.AlertDisk, f)
		}
	}()

	fix := "delete unneeded files or use a larger disk; logs and images are limited, but what apps write is limited only with --disk-mb"
	switch {
	case freeMB < 0:
		return unknown(check, "free space on %s is unknown", where)
	case freeMB < diskCriticalMB:
		return broken(check, fix, "%s has %d of %d MiB free", where, freeMB, totalMB)
	case files >= 0 && files < 1000:
		return broken(check, fix, "%s has room for only %d more files (inodes)", where, files)
	case diskspace.Space{Free: int64(freeMB), Total: int64(totalMB)}.Room() <= 0:
		return warning(check, fix, "%s has only %d of %d MiB free, so pushes, pulls, builds and backups are refused", where, freeMB, totalMB)
	case freeMB < diskWarningMB:
		return warning(check, fix, "%s has only %d of %d MiB free", where, freeMB, totalMB)
	case files >= 0 && files < inodesWarning:
		return warning(check, fix, "%s has room for only %d more files (inodes)", where, files)
	}

	return ok(check, "%s has %d of %d MiB free", where, freeMB, totalMB)
}

// memory checks how much of a machine's memory is available.
func memory(check string, freeMB, totalMB int) app.Finding {
	if freeMB < max(min(memoryWarningMB, totalMB/10), totalMB/20) {
		return raises(app.AlertMemory,
			warning(check, "stop unneeded programs, or give the cell less with --memory-mb", "only %d of %d MiB are free", freeMB, totalMB))
	}
	return ok(check, "%d of %d MiB are free", freeMB, totalMB)
}

// Clock checks a clock's offset from the local clock; ahead is negative for a clock that is behind.
func Clock(check, whose string, ahead time.Duration) app.Finding {
	const fix = "synchronize the clock with NTP: apt install chrony, or timedatectl set-ntp true"
	text := fmt.Sprintf("%s is in sync (offset %v)", whose, ahead.Abs().Round(100*time.Millisecond))
	way := "ahead of"
	if ahead < 0 {
		way = "behind"
	}
	if ahead.Abs() >= clockSkewWarning {
		text = fmt.Sprintf("%s is %v %s ours", whose, ahead.Abs().Round(time.Second), way)
	}

	switch {
	case ahead.Abs() >= clockSkewCritical:
		return broken(check, fix, "%s: certificates may appear expired or not valid yet", text)
	case ahead.Abs() >= clockSkewWarning:
		return warning(check, fix, "%s: timestamps of logs and events don't match", text)
	}
	return ok(check, "%s", text)
}

// Certificate checks when a certificate expires; ends is zero if that is unknown.
// Certificates that are renewed automatically are renewed long before the warning.
func Certificate(check string, ends, now time.Time, fix string) (f app.Finding) {
	defer func() { f = raises(app.AlertCertificate, f) }()
	switch left := ends.Sub(now); {
	case ends.IsZero():
		return unknown(check, "its expiry date is unknown")
	case left <= 0:
		return broken(check, fix, "it expired on %s", ends.Format(time.DateTime))
	case left < CertificateWarning:
		return warning(check, fix, "it expires on %s", ends.Format(time.DateTime))
	}
	return ok(check, "it is valid until %s", ends.Format(time.DateOnly))
}
