package placement

import (
	"lattice/app"
	"lattice/internal/diskspace"
)

// A diskPressure says how full a disk really is, whatever instances have reserved. There are only three levels, so that few reports
// change the input of a plan.
type diskPressure int

const (
	diskRoomy diskPressure = iota // or unknown
	diskLow                       // less than lowDiskPercent is free
	diskFull                      // the cell refuses to pull images and to update copies
)

const lowDiskPercent = 15

// pressureOf returns the pressure on a host's disk after more bytes have been written. host may be nil.
func pressureOf(host *app.HostStatus, more int64) diskPressure {
	if host == nil || host.DiskTotalMB <= 0 {
		return diskRoomy
	}

	disk := diskspace.Space{Free: int64(host.DiskFreeMB)<<20 - more, Total: int64(host.DiskTotalMB) << 20}
	switch {
	case disk.Room() <= 0:
		return diskFull
	case disk.Free < disk.Total/100*lowDiskPercent:
		return diskLow
	}
	return diskRoomy
}

func (c VolumeCell) isFull() bool { return pressureOf(c.Report.HostStatus, 0) == diskFull }
