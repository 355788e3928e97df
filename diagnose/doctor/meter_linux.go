package doctor

import (
	"fmt"
	"math"
	"os"
	"strings"
	"sync"
	"time"

	"lattice/app"
)

// meterInterval is the shortest time over which a Meter measures.
const meterInterval = 5 * time.Second

// A Meter measures the resource usage of all processes on this machine. The zero value is ready to use. A Meter is safe
// for concurrent use.
type Meter struct {
	mu    sync.Mutex // guards what follows
	at    time.Time
	ticks cpuTicks
	usage app.HostUsage
}

// Measure returns the usage, which may be a few seconds old, or the zero value if /proc can't be read.
func (m *Meter) Measure(now time.Time) app.HostUsage {
	m.mu.Lock()
	defer m.mu.Unlock()

	if now.Sub(m.at) < meterInterval {
		return m.usage
	}

	stat, statErr := os.ReadFile("/proc/stat")
	freeMB, totalMB, err := MemoryMB()
	if statErr != nil || err != nil {
		return app.HostUsage{} // the check of the memory says why
	}

	ticks := parseTicks(string(stat))
	m.usage = app.HostUsage{
		CPUPercent:       ticks.percentSince(m.ticks),
		Cores:            ticks.cores,
		MemoryBytes:      int64(totalMB-freeMB) << 20,
		MemoryTotalBytes: int64(totalMB) << 20,
	}
	m.at = now
	m.ticks = ticks
	return m.usage
}

// cpuTicks are the times of all cores since the machine started.
type cpuTicks struct {
	busy, total int64
	cores       int
}

func parseTicks(stat string) cpuTicks {
	var user, nice, system, idle, ioWait, irq, softIRQ, stolen int64 // user and nice include the time of guests
	_, _ = fmt.Sscanf(stat, "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &ioWait, &irq, &softIRQ, &stolen)
	busy := user + nice + system + irq + softIRQ
	return cpuTicks{busy: busy, total: busy + idle + ioWait + stolen, cores: strings.Count(stat, "\ncpu")}
}

// percentSince returns the use in percent of one core.
func (t cpuTicks) percentSince(before cpuTicks) float64 {
	if t.total <= before.total || t.busy < before.busy {
		return 0
	}
	share := min(1, float64(t.busy-before.busy)/float64(t.total-before.total))
	return math.Round(share*float64(t.cores)*1000) / 10
}
