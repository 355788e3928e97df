package lab

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Quantile returns the smallest value that more than the share q (0 to 1) of the values don't exceed, the largest for q
// = 1, and zero if there are no values. The slice is not modified.
func Quantile[T cmp.Ordered](values []T, q float64) (v T) {
	if len(values) == 0 {
		return v
	}
	return slices.Sorted(slices.Values(values))[min(int(q*float64(len(values))), len(values)-1)]
}

// Median returns the middle value, or the larger of the two in the middle.
func Median[T cmp.Ordered](values []T) T { return Quantile(values, 0.5) }

// Round rounds to two decimal places.
func Round(x float64) float64 { return math.Round(100*x) / 100 }

// CPUTime returns the user and system time of processes, including their reaped children, in steps of 10 ms. CPUTime
// fails if any process is gone.
func CPUTime(pids ...int) (sum time.Duration, err error) {
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0, err
		}

		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		for _, field := range fields[11:15] { // utime, stime, cutime and cstime in proc_pid_stat(5)
			ticks, err := strconv.Atoi(field)
			if err != nil {
				return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
			}
			sum += time.Duration(ticks) * 10 * time.Millisecond // USER_HZ is 100 wherever Go runs
		}
	}

	return sum, nil
}

// ExactCPUTime is like CPUTime, but exact for the process itself: an idle shim doesn't use 10 ms in minutes.
func ExactCPUTime(pid int) (time.Duration, error) {
	var own unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &own); err != nil { // the ID that clock_getcpuclockid(3) returns
		return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
	}

	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}

	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	var user, system time.Duration // of its children, in ticks
	_, err = fmt.Sscan(fields[13]+" "+fields[14], &user, &system)
	return time.Duration(own.Nano()) + (user+system)*10*time.Millisecond, err
}
