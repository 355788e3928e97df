package router

import (
	"fmt"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/ratelimit"
)

func countPicks(turns int, pick func(turn uint64) int, n int) []int {
	got := make([]int, n)
	for turn := range turns {
		if i := pick(uint64(turn)); i >= 0 {
			got[i]++
		}
	}
	return got
}

func eligibleTargets(loads ...int64) []balancerTarget {
	all := make([]balancerTarget, len(loads))
	for i, l := range loads {
		all[i] = balancerTarget{true, l, 1}
	}
	return all
}

func TestRoundRobinIsEven(t *testing.T) {
	all := eligibleTargets(0, 0, 0, 0)
	all[2].eligible = false
	if got := fmt.Sprint(countPicks(300, func(turn uint64) int { return roundRobin(all, turn) }, 4)); got != "[100 100 0 100]" {
		t.Errorf("got %s", got)
	}

	all[0].weight = 0.25 // it is fresh
	got := countPicks(9000, func(turn uint64) int { return roundRobin(all, turn) }, 4)
	for i, want := range []int{1000, 4000, 0, 4000} {
		if d := got[i] - want; d < -20 || d > 20 {
			t.Errorf("with slow start: got %v, want about [1000 4000 0 4000]", got)
			break
		}
	}

	if got := roundRobin([]balancerTarget{{}, {}}, 5); got != -1 {
		t.Errorf("no target is eligible: got %d, want -1", got)
	}
}

func TestLeastConnections(t *testing.T) {
	for _, tt := range []struct {
		all  []balancerTarget
		want string // how 12 turns are spread
	}{
		{eligibleTargets(3, 1, 2), "[0 12 0]"},
		{eligibleTargets(1, 1, 2), "[6 6 0]"},
		{[]balancerTarget{{true, 0, 0.1}, {true, 5, 1}}, "[0 12]"}, // one request more is a tenfold load for the fresh one
		{[]balancerTarget{{true, 0, 0.5}, {true, 5, 1}}, "[12 0]"},
		{[]balancerTarget{{false, 0, 1}, {true, 5, 1}}, "[0 12]"},
	} {
		if got := fmt.Sprint(countPicks(12, func(turn uint64) int { return leastConnections(tt.all, turn) }, len(tt.all))); got != tt.want {
			t.Errorf("%v: got %s, want %s", tt.all, got, tt.want)
		}
	}
}

func TestConsistentHashIsBoundedAndStable(t *testing.T) {
	pool := make([]*Upstream, 10)
	for i := range pool {
		pool[i] = &Upstream{backend: &app.Backend{App: "web", Index: i}}
	}

	all := eligibleTargets(make([]int64, 10)...)
	moved := 0
	for k := range 1000 {
		key := fmt.Sprint("user-", k)
		i := boundedHash(all, rendezvousOrder(key, pool))
		if len(pool) == 10 && boundedHash(all[:9], rendezvousOrder(key, pool[:9])) != i {
			moved++
		}
	}
	if moved < 50 || moved > 150 {
		t.Errorf("after removing one of ten instances %d of 1000 keys moved, want only that instance's keys", moved)
	}

	order := rendezvousOrder("hot", pool)
	for range 1000 { // all for one key
		all[boundedHash(all, order)].inFlight++
	}

	for i, c := range all {
		if c.inFlight > 126 {
			t.Errorf("instance %d has %d of 1000 requests, want at most a quarter more than 100", i, c.inFlight)
		}
	}
}

func TestSlowStartWeight(t *testing.T) {
	for _, tt := range []struct {
		age, slow time.Duration
		want      float64
	}{
		{0, 0, 1}, {0, time.Minute, 0.1}, {30 * time.Second, time.Minute, 0.55}, {time.Minute, time.Minute, 1}, {-time.Second, time.Minute, 0.1},
	} {
		if got := slowStartWeight(tt.age, tt.slow); got < tt.want-1e-9 || got > tt.want+1e-9 {
			t.Errorf("%v of %v: got %v, want %v", tt.age, tt.slow, got, tt.want)
		}
	}
}

func TestRateLimiter(t *testing.T) {
	l := newRateLimit("2/s", 3)
	for i, tt := range []struct {
		at   time.Duration
		wait time.Duration
	}{
		{0, 0}, {0, 0}, {0, 0}, {0, time.Second / 2}, {time.Second / 2, 0}, {time.Second / 2, time.Second / 2},
		{time.Hour, 0}, {time.Hour, 0}, {time.Hour, 0}, {time.Hour, time.Second / 2},
	} {
		if got := l.take(tt.at); got != tt.wait {
			t.Errorf("request %d: wait %v, want %v", i, got, tt.wait)
		}
	}
}

func TestExtremeRateLimits(t *testing.T) {
	for _, rate := range []string{"1/h", "10000000/s"} {
		if wait := newRateLimit(rate, 10_000_000).take(0); wait != 0 {
			t.Errorf("%s: the first request waits %v", rate, wait)
		}
	}
}

func TestClientRateLimiterEvicts(t *testing.T) {
	l := new(clientBuckets)
	limit := newRateLimit("1/h", 1)
	at := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}) }
	for i := range 3 * ratelimit.MaxKeys {
		if wait := l.take(time.Duration(i), newRateLimit("1/h", 1), at(i)); wait > 0 {
			t.Fatalf("client %d must wait for %v", i, wait)
		}
	}

	l.take(3*ratelimit.MaxKeys, limit, at(3*ratelimit.MaxKeys-1))
	if l.take(3*ratelimit.MaxKeys, limit, at(3*ratelimit.MaxKeys-1)) == 0 {
		t.Error("the last client has no limit")
	}

	a := netip.MustParseAddr("2001:db8::1")
	b := netip.MustParseAddr("2001:db8::2")
	if l.take(time.Hour, limit, a) > 0 || l.take(time.Hour, limit, b) == 0 {
		t.Error("two addresses of one network are not one client")
	}
}

func TestClientBehindProxies(t *testing.T) {
	r := New(Options{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("::1/128")}})
	for _, tt := range []struct {
		peer, fields, want string
	}{
		{"1.2.3.4", "5.6.7.8", "1.2.3.4"},
		{"10.0.0.1", "", "10.0.0.1"},
		{"10.0.0.1", "5.6.7.8", "5.6.7.8"},
		{"10.0.0.1", "liar, 5.6.7.8, 10.0.0.2", "5.6.7.8"},
		{"10.0.0.1", "9.9.9.9, 5.6.7.8:4711", "5.6.7.8"},
		{"10.0.0.1", "9.9.9.9, nonsense", "10.0.0.1"},
		{"::1", "[2001:db8::1]:80", "2001:db8::1"},
		{"10.0.0.1", "::ffff:5.6.7.8", "5.6.7.8"},
	} {
		if got := r.ClientBehindProxies(netip.MustParseAddr(tt.peer), []string{tt.fields}); got.String() != tt.want {
			t.Errorf("%s for %q: got %s, want %s", tt.peer, tt.fields, got, tt.want)
		}
	}
}

func FuzzBasicAuth(f *testing.F) {
	f.Add("Basic YTpi")
	f.Add("basic  ====")
	f.Fuzz(func(t *testing.T, text string) {
		if name, password, ok := parseBasicAuth(text); !ok && name+password != "" {
			t.Errorf("%q: no credentials, but %q", text, name)
		}
	})
}

// FuzzForwarded checks that a client can't forge its address.
func FuzzForwarded(f *testing.F) {
	f.Add("5.6.7.8, 10.0.0.2")
	f.Add("[::1]:80,,  ,1.2.3.4:5")
	r := New(Options{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
	f.Fuzz(func(t *testing.T, text string) {
		liar := netip.MustParseAddr("1.2.3.4")
		if got := r.ClientBehindProxies(liar, []string{text}); got != liar {
			t.Errorf("%q: an untrusted client got the address %v", text, got)
		}
		proxy := netip.MustParseAddr("10.0.0.1")
		if got := r.ClientBehindProxies(proxy, []string{text, "5.6.7.8"}); got.String() != "5.6.7.8" {
			t.Errorf("%q: the client of the proxy got the address %v", text, got)
		}
	})
}

// A headerInfo is a request of which only the header matters.
type headerInfo struct {
	RequestInfo
	header http.Header
}

func (i headerInfo) HeaderValues(name string) []string { return i.header.Values(name) }

// FuzzCookie checks that every cookie found by net/http is found.
func FuzzCookie(f *testing.F) {
	f.Add("x=y; at=1; at=2")
	f.Add(` at="1" ;at`)
	f.Fuzz(func(t *testing.T, header string) {
		req := &http.Request{Header: http.Header{"Cookie": {header}}}
		got := cookieValue(headerInfo{header: req.Header}, "at")
		if c, err := req.Cookie("at"); err == nil && got == "" && c.Value != "" {
			t.Errorf("%q: not found, net/http has %q", header, c.Value)
		}
	})
}
