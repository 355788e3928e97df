package app

import (
	"fmt"
	"slices"
	"time"

	"lattice/app/human"
)

// When does an instance count as up? This file has the answer, so that no reader has to combine State with the flags.
//
// Each step includes the steps above:
//
//	Started    The health check has passed, or for a Compose service, the process runs. State is Running.
//	Up         The instance isn't being stopped. Cells count such instances as running.
//	Ready      The readiness check, if any, passes. Waits, rollouts, dependencies, alerts and metrics ask this.
//	InService  The instance isn't draining, and is known to the brain. Other apps are sent to such instances.
//
// Routers ask Routable, which differs from InService only for Compose services.
//
// Sleep and pauses don't change these answers. A request wakes a sleeping instance, and waits for a paused instance, so
// a backup fails no wait or rollout, and raises no alert. The exception is an instance that has lost the lease of a
// volume. Such an instance may never resume, so the cell reports it as Unready.

// Started reports whether the instance has finished starting, and hasn't ended since. A started instance may be
// unready, draining or stopping.
func (in Instance) Started() bool { return in.State == Running }

// Up reports whether the instance has started and isn't being stopped.
func (in Instance) Up() bool { return in.Started() && !in.Stopping }

// Ready reports whether the instance is up and passes its readiness check. A draining instance is still ready.
func (in Instance) Ready() bool { return in.Up() && !in.Unready }

// InService reports whether the instance is ready and meant to stay.
func (in Instance) InService() bool { return in.Ready() && in.Staying() }

// Routable reports whether routers may send new traffic to the instance. As in Docker, a Compose service is routable
// regardless of the health check, but for TCP only once the service listens. Routers prefer the routable instances that
// are Ready.
func (in Instance) Routable(transport Transport) bool {
	passesCheck := !in.Unready || in.Health != ""
	listens := !in.NotListening || transport == UDP
	return in.Started() && in.Staying() && passesCheck && listens
}

// Accepting reports whether the instance is in service and accepts connections, and so can take over another instance's
// traffic.
func (in Instance) Accepting() bool { return in.InService() && !in.NotListening }

// MayServe reports whether the instance is past its start, and may be at work for others even if it fails its checks.
func (in Instance) MayServe() bool { return in.Started() && !in.NotListening }

// AwaitsReadiness reports whether the instance has started, but its readiness check fails or has yet to pass.
func (in Instance) AwaitsReadiness() bool { return in.Started() && in.Unready }

// Active reports whether a cell is starting or running the instance.
func (in Instance) Active() bool { return in.State == Claimed || in.State == Running }

// HasProcess reports whether the instance's container has been given a process, healthy or not.
func (in Instance) HasProcess() bool { return in.Active() && in.GUID != "" }

// Launching reports whether a cell is about to give the instance a process, or has just done so and has yet to report it.
func (in Instance) Launching() bool {
	return in.State == Claimed && in.GUID == "" && in.Pull == nil && !in.Stopping
}

// OnItsWay reports whether the instance is at any step before its first request, and nothing has gone wrong so far.
func (in Instance) OnItsWay() bool {
	switch {
	case in.Crashes > 0:
		return false
	case in.State == Unclaimed:
		return in.Reason == "" // the next plan places it, or says why not
	case in.State == Claimed, in.NotListening:
		return true
	}
	return in.AwaitsReadiness() && in.Health == "" && in.Cause == ""
}

// Unplaceable reports whether the scheduler has found no cell for the instance. Waiting for a turn to start doesn't
// count.
func (in Instance) Unplaceable() bool {
	return in.State == Unclaimed && in.Reason != "" && in.Cause != CauseTurn
}

// Restarting reports whether the instance has crashed and hasn't finished starting again.
func (in Instance) Restarting() bool { return in.Crashes > 0 && !in.Started() && in.State != Completed }

// Leaving reports whether the instance is draining or being stopped.
func (in Instance) Leaving() bool { return in.Draining || in.Stopping }

// Staying reports whether the instance is known to the brain and isn't being retired.
func (in Instance) Staying() bool { return !in.Leaving() && !in.Stray }

// IsDesired reports whether the instance is staying, and has an index that a asks for.
func (in Instance) IsDesired(a App) bool { return in.Staying() && in.Index < a.DesiredInstances() }

// CountsFor reports whether the instance's health says something about a. Unlike IsDesired, CountsFor includes draining
// instances.
func (in Instance) CountsFor(a App) bool {
	return !in.Stopping && !in.Stray && in.Index < a.DesiredInstances()
}

// IsCurrent reports whether the instance is staying, and runs the revision that a has now.
func (in Instance) IsCurrent(a App) bool { return in.Staying() && in.Revision == a.Revision }

// Frozen reports whether a user or Lattice has paused the instance. Sleep doesn't count; see Asleep.
func (in Instance) Frozen() bool { return in.Paused || in.PausedFor != "" }

// PausedBriefly reports whether only Lattice has paused the instance, as for a backup, and will resume it in a moment.
func (in Instance) PausedBriefly() bool {
	return in.PausedFor != "" && !in.Paused && in.Cause != CauseLease
}

// AtRest reports whether the instance is a kept container that has files, but no process.
func (in Instance) AtRest() bool {
	return in.IsKept() && !in.Stopping && (in.State == Completed || in.State == Crashed)
}

// Failed reports whether the instance has ended for good, neither with exit code 0 nor because a user has stopped it.
func (in Instance) Failed() bool { return in.State == Completed && !in.Succeeded() && !in.Halted() }

// Halted reports whether the instance isn't running because a user has stopped, or not yet started, the container.
func (in Instance) Halted() bool { return in.State == Completed && in.Cause == CauseStopped }

// Succeeded reports whether the instance is Completed with exit code 0.
func (in Instance) Succeeded() bool { return in.State == Completed && in.Cause == CauseCompleted }

// KeepsCrashing reports whether the instance is in a crash loop, even if currently running.
func (in Instance) KeepsCrashing(now time.Time) bool {
	return in.Crashes >= CrashLoop && in.State != Completed && !(in.State == Running && now.Sub(in.Since) >= StableTime)
}

// Asleep reports whether the instance is sleeping.
func (in *Instance) Asleep() bool { return in.Sleep != nil && in.Sleep.State == SleepAsleep }

// KeepsGroupAwake reports whether the instance needs the rest of the SleepGroup to stay awake. Instances that have
// ended, or that a user has paused, don't.
func (in *Instance) KeepsGroupAwake() bool {
	return in.State != Completed && !in.Paused && (in.State != Running || in.Sleep == nil || in.Sleep.State == SleepAwake)
}

// WaitsForRequests reports whether the instance is waiting for open requests to end before being stopped.
func (in Instance) WaitsForRequests() bool {
	return in.Draining && !in.Stopping && in.OpenRequests.Total() > 0
}

// WaitsForRoom reports whether in runs but has to move and fits nowhere else.
func (in Instance) WaitsForRoom() bool {
	return in.State == Running && (slices.Contains([]Cause{CauseRoom, CausePlatform, CauseVolume, CauseHostPath, CauseNetwork}, in.Cause))
}

// WaitsForPeer returns an instance that a rollout leaves alone because another instance is down.
func (s Status) WaitsForPeer() (in Instance, waits bool) {
	i := slices.IndexFunc(s.Instances, func(in Instance) bool { return in.Cause == CausePeer })
	if i < 0 {
		return Instance{}, false
	}
	return s.Instances[i], true
}

// RunningCount returns how many of the desired instances run or have completed. Old and new instances with the same
// index count once.
func (s Status) RunningCount() int {
	up := map[int]bool{}
	for _, in := range s.Instances {
		if (in.State == Running || in.Succeeded()) && in.IsDesired(s.App) {
			up[in.Index] = true
		}
	}
	return len(up)
}

// RunningRevision returns how many of the desired instances run a revision.
func (s Status) RunningRevision(revision uint64) int {
	s.Instances = slices.DeleteFunc(slices.Clone(s.Instances), func(in Instance) bool { return in.Revision != revision })
	return s.RunningCount()
}

// ContainerState returns Docker's name for the instance's state.
func (in Instance) ContainerState() string {
	switch {
	case in.State == Completed && in.Stopping:
		return ContainerRemoving
	case in.State == Completed && in.Exits == 0 && (in.IsKept() || in.Halted()):
		return ContainerCreated
	case in.State == Completed:
		return ContainerExited
	case in.Paused:
		return ContainerPaused
	case in.State == Running, in.State == Claimed && in.GUID != "":
		return ContainerRunning
	case in.State == Crashed, in.Exits > 0, in.Crashes > 0:
		return ContainerRestarting
	}

	return ContainerCreated
}

// StateText returns the state as shown in lists, which may also be STRAY, STOPPING, DRAINING, SLEEPING, UNREADY or
// FAILED, and for a Compose service CREATED, PAUSED or STOPPED.
func (in Instance) StateText() string {
	switch {
	case in.Stray:
		return "STRAY"
	case in.Stopping:
		return "STOPPING"
	case in.Draining:
		return "DRAINING"
	case in.Frozen():
		return "PAUSED"
	case in.Asleep():
		return "SLEEPING"
	case in.Halted() && in.Exits == 0:
		return "CREATED"
	case in.Halted():
		return "STOPPED"
	case in.AwaitsReadiness():
		return "UNREADY"
	case in.Failed():
		return "FAILED"
	}

	return in.State.Text()
}

// Text returns the state as people see it. Diego's CLAIMED is called "starting".
func (s State) Text() string {
	if s == Claimed {
		return "starting"
	}
	return string(s)
}

// ReasonText describes the instance's latest event, or why the instance is waiting.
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
	case (in.Settling || in.NotListening) && (in.Cause == CauseStarting || in.Cause == CauseReadyTimeout):
		return in.Reason
	case in.State == Running && in.KeepsCrashing(now):
		return fmt.Sprintf("crashed %d times, last: %s", in.Crashes, in.Reason)
	case in.State == Running, in.State == Claimed && in.Crashes > 0:
		return "last crash: " + in.Reason
	}

	return in.Reason
}
