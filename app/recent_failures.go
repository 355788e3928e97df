package app

import (
	"fmt"
	"time"
)

// FailureWindow is how long an instance must run without a failure before its RecentFailures no longer count.
const FailureWindow = time.Hour

// RecentFailures counts the failures of an instance that are too far apart for a crash loop: crashes after at least a minute of
// health, and out-of-memory kills that the container survives. Failures within a minute count once, and an hour without any
// starts a new count. The zero value means that there were none, or that the cell's version doesn't report them.
type RecentFailures struct {
	Count    int       `json:"count"`               // of both kinds
	OOMKills int       `json:"oom_kills,omitempty"` // the part of Count in which memory ran out
	First    time.Time `json:"first"`               // when the count began
	Last     time.Time `json:"last"`                // when the count last grew
	Reason   string    `json:"reason"`              // of the last failure
}

// Add returns f with a failure that has just happened.
func (f RecentFailures) Add(now time.Time, reason string, cause Cause) RecentFailures {
	switch gap := now.Sub(f.Last).Abs(); {
	case gap < StableTime:
		return f
	case gap >= FailureWindow:
		f = RecentFailures{First: now}
	}

	f.Count++
	f.Last = now
	f.Reason = reason
	if cause == CauseMemory {
		f.OOMKills++
	}
	return f
}

// LacksMemory reports whether memory has run out more than once.
func (f RecentFailures) LacksMemory() bool { return f.OOMKills > 1 }

// Recur reports whether the failures are frequent and recent enough to need attention.
func (f RecentFailures) Recur(now time.Time) bool {
	return (f.LacksMemory() || f.Count >= CrashLoop) && now.Sub(f.Last) < FailureWindow
}

// String describes the failures in words that follow the name of an instance.
func (f RecentFailures) String() string {
	return fmt.Sprintf("has failed %d times in %s; last time: %s", f.Count, f.Last.Sub(f.First).Round(time.Second), f.Reason)
}

// A RequestCount has the HTTP requests that all routers have answered for an app during an interval.
type RequestCount struct {
	Start  time.Time // of the interval
	Total  int
	Failed int // the part of Total with a status of 500 or above
}
