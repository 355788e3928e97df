package diskspace

import (
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

func measure(dir string) (Space, error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return Space{}, err
	}

	size := int64(st.Bsize)
	s := Space{Free: int64(st.Bavail) * size, Total: int64(st.Blocks-st.Bfree+st.Bavail) * size, blocks: st.Blocks}
	s.lacksInodes = st.Ffree < st.Files/100*reservePercent // btrfs has no fixed number, and reports 0
	s.FreeForRoot = s.Free
	if st.Type == unix.EXT4_SUPER_MAGIC { // ext4 keeps up to 4096 free blocks for itself
		s.FreeForRoot = max(s.Free, (int64(st.Bfree)-int64(min(st.Blocks/50, 4096)))*size)
	}
	return s, nil
}

func isDeleted(info fs.FileInfo) bool { return info.Sys().(*syscall.Stat_t).Nlink == 0 }
