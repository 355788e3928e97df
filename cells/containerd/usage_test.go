package containerd

import "testing"

func TestSpareCache(t *testing.T) {
	for _, c := range []struct {
		name, stat string
		want       int64
	}{
		{"v2, files that were read twice", "anon 5\nfile 900\nfile_mapped 20\ninactive_file 100\nactive_file 800\n", 880},
		{"v2, mapped shared memory", "shmem 500\nfile_mapped 520\ninactive_file 100\nactive_file 30\n", 100},
		{"v1", "mapped_file 1\ninactive_file 1\nactive_file 1\ntotal_mapped_file 20\ntotal_inactive_file 100\ntotal_active_file 800\n", 880},
	} {
		if got := spareCache(c.stat); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}
