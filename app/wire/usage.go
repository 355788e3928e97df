package wire

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"lattice/app"
)

// Limits of ReportInterval.
const (
	MinReportInterval = 10 * time.Second
	MaxReportInterval = 30 * time.Second
)

// ReportInterval returns how often each cell reports while only usage changes, given the number of cells. With up to
// 1,200 cells, the brain gets no more than 40 such reports a second.
func ReportInterval(cells int) time.Duration {
	return min(time.Duration(1+cells/400)*MinReportInterval, MaxReportInterval)
}

// A UsageList is the usage of a cell's instances. These lists are most of an idle brain's input, so the text form is
// quick to decode: all fields as 8 bytes, big-endian, in base64.
type UsageList []app.InstanceUsage

const usageBytes = 3 * 8

// MarshalText implements encoding.TextMarshaler.
func (l UsageList) MarshalText() ([]byte, error) {
	data, err := binary.Append(nil, binary.BigEndian, l)
	return base64.StdEncoding.AppendEncode(nil, data), err
}

// UnmarshalText implements encoding.TextUnmarshaler. Errors are ErrInvalid.
func (l *UsageList) UnmarshalText(text []byte) error {
	data, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil || len(data)%usageBytes != 0 {
		return app.Invalid("the usage must be %d bytes for each instance, in base64", usageBytes)
	}

	*l = make(UsageList, 0, len(data)/usageBytes)
	number := binary.BigEndian.Uint64
	for b := range slices.Chunk(data, usageBytes) {
		u := app.InstanceUsage{
			MemoryBytes: int64(number(b)),
			CPUPercent:  math.Float64frombits(number(b[8:])),
			DiskBytes:   int64(number(b[16:])),
		}
		if math.IsNaN(u.CPUPercent) || math.IsInf(u.CPUPercent, 0) {
			return app.Invalid("the CPU usage of an instance is not a number")
		}
		*l = append(*l, u)
	}
	return nil
}
