package containerd

import (
	"testing"

	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"

	"lattice/cells"
)

func TestGrantedIDs(t *testing.T) {
	for _, base := range []uint32{0, firstID} {
		for _, root := range []uint32{0, 1, 1000, cells.SpareID - 1, cells.SpareID, rangeSize, 1_500_000_000, highIDs + 5} {
			ids := grantedIDs(root, base)
			onHost := func(disk uint32) int {
				for _, m := range ids {
					if disk >= m.ContainerID && disk-m.ContainerID < m.Size {
						return int(m.HostID + disk - m.ContainerID)
					}
				}
				return -1
			}
			if onHost(root) != int(base) || onHost(999) != hostID(base, 999) || onHost(70000) != hostID(base, 70000) {
				t.Errorf("owner %d, base %d: %v", root, base, ids)
			}
			if root != 0 && base != 0 && onHost(0) != 0 {
				t.Errorf("owner %d: the container has the host's root: %v", root, ids)
			}

			for i, a := range ids {
				for _, b := range ids[:i] {
					if uint64(a.HostID) < uint64(b.HostID)+uint64(b.Size) && uint64(b.HostID) < uint64(a.HostID)+uint64(a.Size) {
						t.Errorf("owner %d, base %d: %v and %v overlap, which the kernel refuses", root, base, a, b)
					}
				}
			}
		}
	}
}

func TestRunsAs(t *testing.T) {
	for variable, want := range map[string]bool{"PUID=1000": true, "USER_UID=1000": true, "PUID=1001": false, "GUID=1000": false} {
		if got := runsAs(&specs.Process{Env: []string{variable}}, 1000); got != want {
			t.Errorf("%s: got %t", variable, got)
		}
	}
}

func TestCanBecomeRoot(t *testing.T) {
	users := []user.User{{Name: "ann", Uid: 1000}, {Name: "bob", Uid: 1001}}
	groups := []user.Group{{Name: "sudo", List: []string{"ann"}}, {Name: "audio", List: []string{"ann", "bob"}}}
	for uid, want := range map[uint32]bool{0: true, 1000: true, 1001: false, 1002: false} {
		if got := canBecomeRoot(uid, users, groups); got != want {
			t.Errorf("user %d: got %t", uid, got)
		}
	}
}
