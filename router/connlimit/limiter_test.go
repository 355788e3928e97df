package connlimit

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestFit(t *testing.T) {
	for _, tt := range []struct {
		set           Limits
		memory, files uint64
		want          Limits
	}{
		{Limits{}, 64 << 30, 1 << 20, Limits{50_000, 4096}},
		{Limits{}, 1 << 30, 1 << 20, Limits{4096, 1024}},
		{Limits{}, 64 << 30, 4096, Limits{512, 128}},
		{Limits{200_000, 9000}, 1 << 30, 1 << 20, Limits{131_072, 9000}},
		{Limits{Total: 2}, 1 << 30, 1<<64 - 1, Limits{2, 1}},
	} {
		if got := tt.set.Fit(tt.memory, tt.files); got != tt.want {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}

// client returns the zero address for "proxy".
func client(text string) netip.Addr {
	addr, _ := netip.ParseAddr(text)
	return addr
}

func TestAdmit(t *testing.T) {
	const a, b = "192.0.2.1", "192.0.2.2"
	for _, tt := range []struct {
		name       string
		open       []string // a second apart, the last one just now
		idle       []int
		next, want string
	}{
		{"room", []string{a, a, a}, []int{0}, b, "admitted"},
		{"client's limit", []string{a, a, a}, nil, a, "refused"},
		{"mapped address", []string{a, a, a}, nil, "::ffff:" + a, "refused"},
		{"same /64", []string{"2001:db8::1", "2001:db8::2", "2001:db8::3"}, nil, "2001:db8::4", "refused"},
		{"own oldest idle one", []string{a, a, a, b}, []int{0, 1}, a, "evicts 0"},
		{"not another's for its own limit", []string{b, a, a, a}, []int{0}, a, "refused"},
		{"not a new one", []string{a, a, a}, []int{2}, a, "refused"},
		{"proxy", []string{"proxy", "proxy", "proxy"}, nil, "proxy", "admitted"},
		{"full, idle first", []string{b, a, a, a}, []int{0}, "192.0.2.3", "evicts 0"},
		{"full, then the heaviest", []string{a, a, a, b}, nil, "192.0.2.3", "evicts 2"},
		{"full and fair", []string{a, a, b, b}, nil, a, "refused"},
		{"full of one /48", []string{"2001:db8:0:1::", "2001:db8:0:2::", "2001:db8:0:3::", a}, nil, b, "evicts 2"},
		{"full of a proxy", []string{"proxy", "proxy", "proxy", "proxy"}, nil, a, "refused"},
		{"full, but not for a proxy", []string{a, a, a, "proxy"}, nil, "proxy", "evicts 2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := New(Limits{Total: 4, PerClient: 3})
			got := "admitted"
			for i, from := range tt.open {
				time.Sleep(time.Second)
				s := l.Admit(client(from))
				s.SetIdle(slices.Contains(tt.idle, i))
				s.OnEvict(func() { got = fmt.Sprint("evicts ", i) })
			}

			if l.Admit(client(tt.next)) == nil {
				got = "refused"
			}
			if got != tt.want {
				t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
			}
		})
	}
}

func TestLimitsHoldAndNothingIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Limits{Total: 200, PerClient: 80})
		var slots []*Slot
		for range 5000 {
			time.Sleep(10 * time.Millisecond)
			from := netip.AddrFrom4([4]byte{192, 0, 2, byte(rand.IntN(3) * rand.IntN(9))})
			if s := l.Admit(from); s != nil {
				s.SetIdle(rand.IntN(2) == 0)
				slots = append(slots, s)
			}
			slots[rand.IntN(len(slots))].Release()

			if len(l.all) > 200 || l.sites[siteOf(from)] > 80 {
				t.Fatalf("%d connections are open: %v", len(l.all), l.sites)
			}
		}

		for _, s := range slots {
			s.Release()
		}
		if len(l.all)+len(l.clients)+len(l.sites) > 0 {
			t.Errorf("left over: %v, %v, %v", l.all, l.clients, l.sites)
		}
	})
}

func TestProblemsComeAndGo(t *testing.T) {
	l := New(Limits{Total: 1, PerClient: 1})
	for want, from := range []string{"192.0.2.1", "192.0.2.1", "192.0.2.2"} {
		l.Admit(client(from))
		if got := l.Problems(time.Now()); len(got) != want {
			t.Fatalf("got %v, want %d problems", got, want)
		}
	}

	if got := l.Problems(time.Now())[0]; !strings.Contains(got.Error, "192.0.2.1") {
		t.Errorf("%q doesn't name the client", got)
	}
	if got := l.Problems(time.Now().Add(problemDuration)); len(got) > 0 {
		t.Errorf("later: got %v", got)
	}
}
