package diskspace

import "syscall"

func measure(dir string) (Space, error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return Space{}, err
	}
	size := int64(st.Bsize)
	return Space{Free: int64(st.Bavail) * size, Total: int64(st.Blocks-st.Bfree+st.Bavail) * size, blocks: st.Blocks}, nil
}
