package diskspace

import "syscall"

// measure returns the free and the total bytes of the disk of dir.
func measure(dir string) (free, total int64, err error) {
	var st syscall.Statfs_t
	err = syscall.Statfs(dir, &st)
	return int64(st.Bavail) * int64(st.Bsize), int64(st.Blocks) * int64(st.Bsize), err
}
