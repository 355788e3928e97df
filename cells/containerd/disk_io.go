package containerd

import (
	"os"
	"path/filepath"
	"strings"
)

// DiskIO returns how many bytes the container's processes and their reaped children have read from disks and written to
// files on disks. The result is 0 if the number is unknown. Cgroups only count this if the I/O controller is on.
func (r *Runtime) DiskIO(guid string) (bytes int64) {
	pids, _ := os.ReadFile(r.cgroupFile(guid, "pids", "cgroup.procs"))
	for pid := range strings.FieldsSeq(string(pids)) {
		for _, key := range []string{"read_bytes:", "write_bytes:"} {
			n, _ := cgroupField(filepath.Join("/proc", pid, "io"), key) // the process may have ended
			bytes += n
		}
	}
	return bytes
}
