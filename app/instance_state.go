package app

import (
	"fmt"
	"slices"
	"time"

	"lattice/app/human"
)

// StateText returns the state as lists show it, which may also be STRAY, STOPPING, DRAINING, SLEEPING, UNREADY or FAILED, and
// for a Compose service CREATED, PAUSED or STOPPED.
func (in Instance) StateText() string {
	switch {
	case in.Stray:
		return "STRAY"
	case in.Stopping:
		return "STOPPING"
	case in.Draining:
		return "DRAINING"
	case in.Paused, in.PausedFor != "":
		return "PAUSED"
	case in.Asleep():
		return "SLEEPING"
	case in.Halted() && in.Exits == 0:
		return "CREATED"
	case in.Halted():
		return "STOPPED"
	case in.State == Running && in.Unready:
		return "UNREADY"
	case in.State == Completed && !in.Succeeded():
		return "FAILED"
	}
	return string(in.State)
}

// ReasonText says what happened last, or what the instance is waiting for.
func (in Instance) ReasonText(now time.Time) string {
	switch {
	case in.PausedFor != "" && in.Cause != CauseLease:
		return "paused for " + in.PausedFor
	case in.Pull != nil:
		return in.Pull.String()
	case in.WaitsForRequests():
		return fmt.Sprintf("waiting for %s, up to %s", in.OpenRequests, human.Age(in.DrainUntil.Sub(now)))
	case in.HookFailure != "":
		return in.HookFailure
	case in.Reason == "":
		return ""
	case in.State == Crashed && in.RetryAt.After(now):
		return in.Reason + ", restart in " + human.Age(in.RetryAt.Sub(now))
	case in.WaitsForRoom(), in.Unready, in.Cause == CauseClosedPort, in.Cause == CauseTurn, in.Cause == CausePeer, in.Cause == CauseAtWork:
		return in.Reason
	case in.State == Running && in.KeepsCrashing(now):
		return fmt.Sprintf("crashed %d times, last: %s", in.Crashes, in.Reason)
	case in.State == Running, in.State == Claimed && in.Crashes > 0:
		return "last crash: " + in.Reason
	}
	return in.Reason
}

// String describes the progress of an image pull.
func (p PullProgress) String() string {
	if p.Total <= 0 {
		return "pulling the image: " + human.Size(p.Done) + " so far"
	}
	return fmt.Sprintf("pulling the image: %s of %s (%d%%)", human.Size(p.Done), human.Size(p.Total), min(100, p.Done*100/p.Total))
}

// WaitsForRequests reports whether in is stopped when its open requests have ended.
func (in Instance) WaitsForRequests() bool {
	return in.Draining && !in.Stopping && in.OpenRequests.Total() > 0
}

// WaitsForRoom reports whether in runs but has to move and fits nowhere else.
func (in Instance) WaitsForRoom() bool {
	return in.State == Running && (slices.Contains([]Cause{CauseRoom, CausePlatform, CauseVolume, CauseHostPath, CauseNetwork}, in.Cause))
}

// WaitsForPeer returns an instance that a rollout leaves alone because another one is down.
func (s Status) WaitsForPeer() (in Instance, waits bool) {
	i := slices.IndexFunc(s.Instances, func(in Instance) bool { return in.Cause == CausePeer })
	if i < 0 {
		return Instance{}, false
	}
	return s.Instances[i], true
}

// RunningCount returns how many of the desired instances run or have completed. An instance and its
// replacement, which have the same index, count once.
func (s Status) RunningCount() int {
	up := map[int]bool{}
	for _, in := range s.Instances {
		if (in.State == Running || in.Succeeded()) && in.IsDesired(s.App) {
			up[in.Index] = true
		}
	}
	return len(up)
}

// IsDesired reports whether in is one of the instances that a asks for, and neither
// stopping nor unknown to the brain.
func (in Instance) IsDesired(a App) bool {
	return !in.Stopping && !in.Draining && !in.Stray && in.Index < a.DesiredInstances()
}

// RunningRevision returns how many of the desired instances run a revision.
func (s Status) RunningRevision(revision uint64) int {
	s.Instances = slices.DeleteFunc(slices.Clone(s.Instances), func(in Instance) bool { return in.Revision != revision })
	return s.RunningCount()
}
