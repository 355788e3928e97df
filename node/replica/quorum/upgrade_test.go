package quorum

import (
	"testing"

	"lattice/store/etcd"
)

func TestTurnAmong(t *testing.T) {
	self := etcd.Peer{Name: "a"} // before its first report, a member doesn't know its own schema
	upgraded := etcd.Peer{Name: "b", Started: true, Schema: 3}
	newer := etcd.Peer{Name: "b", Started: true, Schema: 4}
	upgradedAndDown := etcd.Peer{Name: "c", Started: true, Schema: 3, Problem: "it doesn't respond"}
	older := etcd.Peer{Name: "c", Started: true, Willing: true}
	olderAndDown := etcd.Peer{Name: "d", Started: true, Problem: "it doesn't respond"}
	olderAndHung := etcd.Peer{Name: "c", Started: true}
	olderLearner := etcd.Peer{Name: "c", Started: true, Willing: true, Learner: true}

	for name, c := range map[string]struct {
		peers []etcd.Peer
		want  turn
	}{
		"nobody is known yet":            {nil, leaveToOlder},
		"alone":                          {[]etcd.Peer{self}, migrate},
		"all are upgraded":               {[]etcd.Peer{self, upgraded, upgradedAndDown}, migrate},
		"another is even newer":          {[]etcd.Peer{self, newer}, migrate},
		"an older one can lead":          {[]etcd.Peer{self, upgraded, older}, leaveToOlder},
		"one of the older ones can lead": {[]etcd.Peer{self, upgraded, older, olderAndDown}, leaveToOlder},
		"the older one is down":          {[]etcd.Peer{self, upgraded, olderAndDown}, awaitOlder},
		"the older one hangs":            {[]etcd.Peer{self, upgraded, olderAndHung}, awaitOlder},
		"the older one has no vote":      {[]etcd.Peer{self, olderLearner}, migrate},
	} {
		if got := turnAmong(c.peers, "a", 3); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
