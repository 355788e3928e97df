package ratelimit

import (
	"testing"
	"time"
)

func TestLimiter(t *testing.T) {
	l := Limiter[string]{Burst: 2, Every: 10 * time.Second}
	now := time.Now()
	take := func(after, want time.Duration) {
		t.Helper()
		now = now.Add(after)
		if got := l.Take("a", now); got != want {
			t.Errorf("has to wait %v, want %v", got, want)
		}
	}

	take(0, 0)
	take(0, 0)
	take(time.Second, 9*time.Second)
	take(time.Second, 8*time.Second) // refused attempts don't count
	l.Return("a")
	take(0, 0)
	take(0, 8*time.Second)
	take(8*time.Second, 0)
	l.Reset("a")
	take(0, 0)
	take(0, 0)
	take(0, 10*time.Second)
	if wait := l.Take("b", now); wait != 0 {
		t.Errorf("another key has to wait %v", wait)
	}
}

func TestLimiterIsBounded(t *testing.T) {
	l := Limiter[int]{Burst: 1, Every: time.Second}
	now := time.Now()
	for i := range 3 * MaxKeys {
		l.Take(i, now)
	}

	if n := len(l.fullAt); n > MaxKeys {
		t.Errorf("%d keys", n)
	}
	if l.Take(3*MaxKeys-1, now) == 0 {
		t.Error("the last key has no limit")
	}
}

func TestClient(t *testing.T) {
	for addr, want := range map[string]string{
		"192.0.2.1:80": "192.0.2.1/32", "[::ffff:192.0.2.1]:80": "192.0.2.1/32",
		"[2001:db8::1]:80": "2001:db8::/64", "[fe80::1%eth0]:80": "fe80::/64",
	} {
		if got := Client(addr).String(); got != want {
			t.Errorf("%s: got %s, want %s", addr, got, want)
		}
	}
}
