package app

import "time"

// DiskFaultKind says why a disk takes no writes. Consumers must accept unknown kinds.
type DiskFaultKind string

// Kinds of disk faults.
const (
	DiskFailing    DiskFaultKind = "failing" // it keeps returning errors
	DiskHanging    DiskFaultKind = "hanging" // a write is stuck, and the device completes no request at all
	DiskStalled    DiskFaultKind = "stalled" // a write is stuck, but the device may only be slow or busy
	DiskOutOfSpace DiskFaultKind = "full"    // it has run out of space or inodes, and little has been freed since
)

// A DiskFault says that a cell can't write to the disk with its volumes. The zero value means that no fault is known.
type DiskFault struct {
	Kind  DiskFaultKind `json:"kind"`
	Since time.Time     `json:"since"`           // when writes stopped working, by the cell's clock
	Error string        `json:"error,omitempty"` // for a failing disk: the system's error, such as "input/output error"

	// WroteAt is when a volume with snapshots last took writes in spite of the fault, by the cell's clock. That happens if only a
	// part of the file system is damaged. It's zero if no such write was seen.
	WroteAt time.Time `json:"wrote_at,omitzero"`
}

// LastWrite returns the latest time, by the cell's clock, at which a broken disk is known to have taken writes.
func (f DiskFault) LastWrite() time.Time {
	if f.WroteAt.After(f.Since) {
		return f.WroteAt
	}
	return f.Since
}

// IsBroken reports whether the disk itself has failed. Any app can make a disk busy or full, but none can break it.
func (f DiskFault) IsBroken() bool { return f.Kind == DiskFailing || f.Kind == DiskHanging }

// Text describes the fault as a clause, such as "the disk of cell b is full". It returns "" for the zero value.
func (f DiskFault) Text(cell string) string {
	disk := "the disk of cell " + cell
	switch f.Kind {
	case "":
		return ""
	case DiskFailing:
		return disk + " returns errors (" + f.Error + ")"
	case DiskHanging:
		return disk + " has stopped responding"
	case DiskStalled:
		return disk + " is overloaded or stuck"
	case DiskOutOfSpace:
		return disk + " is full"
	}
	return disk + " can't be written to"
}
