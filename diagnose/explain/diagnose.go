package explain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// diagnose returns a one-sentence diagnosis of the app, with suggestions.
func (ac appContext) diagnose() (well bool, verdict string, next []Suggestion) {
	a := ac.status.App
	in := ac.instance
	cell, _ := ac.cell(in.Cell)
	switch r := a.Rollout; {
	case a.Image == "":
		return true, a.Name + " was removed; its last instances are stopping", nil
	case a.Stopped:
		return true, a.Name + " is stopped", []Suggestion{{ac.command("start %s", a.Name), "starts it again"}}
	case a.DisabledBy != "":
		return false, fmt.Sprintf("%s is stopped because its image is from another registry and the feature %s is disabled",
			a.Name, a.DisabledBy), []Suggestion{{ac.command("cluster feature enable %s", a.DisabledBy), "starts it again"}}
	case a.Instances == 0:
		return true, a.Name + " is scaled to 0 instances", []Suggestion{{ac.command("scale %s 1", a.Name), "starts one"}}
	case in.Index < 0:
		return false, "its instances have not been placed yet; this takes less than a second unless the brain has a problem",
			[]Suggestion{{ac.command("doctor"), "checks the cluster"}}
	case cell.IsDisconnected():
		return false, fmt.Sprintf("the cell of %s, %s, is disconnected, so changes don't reach the instance", in.Name(), cell.ID),
			[]Suggestion{{ac.command("explain %s", cell.ID), "explains what happened to the cell"}}
	case in.Halted():
		return true, fmt.Sprintf("%s was ended by a user's signal: %s", in.Name(), in.Reason), []Suggestion{ac.suggestRunAgain()}
	case in.PausedFor != "":
		harmless := in.PausedBriefly() && severity(in, ac.Now) < 2
		return harmless, fmt.Sprintf("%s is paused for %s, and will resume by itself", in.Name(), in.PausedFor), nil
	case in.Paused:
		return true, in.Name() + " is paused", []Suggestion{
			{ac.command("compose -p %s unpause %s", app.ProjectOf(a.Name), a.ServiceName()), "resumes it"},
		}
	case in.Succeeded() && a.IsServer():
		return false, fmt.Sprintf("%s/%d has exited with code 0, so nothing answers at its address. It isn't started again: "+
				"the restart policy is %s", a.Name, in.Index, a.Restart),
			[]Suggestion{{ac.command("logs %s -n 200 --no-follow", a.Name), "shows its output"}, ac.suggestRunAgain()}
	case in.Succeeded():
		return true, fmt.Sprintf("%s/%d has completed, and isn't started again: the restart policy is %s",
			a.Name, in.Index, a.Restart), []Suggestion{ac.suggestRunAgain()}
	case severity(in, ac.Now) >= 2:
		verdict, next = ac.diagnoseInstance()
		return false, verdict, next
	case a.Maintenance() != "":
		return true, fmt.Sprintf("%s is %s, and accepts no clients until that's done", a.Name, a.Maintenance().Passive()),
			[]Suggestion{ac.suggestOperations()}
	case in.Cause == app.CausePeer:
		return false, fmt.Sprintf("the replacement of instance %d %s", in.Index, in.Reason),
			[]Suggestion{{ac.command("explain %s", a.Name), "explains the least healthy instance"}}
	case in.Cause == app.CauseTurn:
		return false, fmt.Sprintf("all instances are running, and the replacement of instance %d %s", in.Index, in.Reason),
			[]Suggestion{{ac.command("status %s", a.Name), "shows the progress"}}
	case in.Reason != "" && in.Crashes == 0:
		return false, fmt.Sprintf("all instances are running, but instance %d can't move: %s", in.Index, in.Reason), ac.suggestRoom()
	case r != nil && r.State == app.RolloutPaused:
		return true, "a canary is running and waiting to be promoted or rolled back", []Suggestion{
			{ac.command("update %s --promote", a.Name), "updates the other instances too"},
			{ac.command("rollback %s", a.Name), "removes the canary"},
		}
	case ac.volumeProblem() != "":
		return false, "all instances are running, but there is a problem with " + ac.volumeProblem(),
			[]Suggestion{{ac.command("volumes"), "shows the state of all volumes"}}
	case r != nil && r.State == app.RolloutFailed:
		return false, fmt.Sprintf("all instances are running revision %d; the update to revision %d failed: %s",
			a.Revision, r.To, a.FailureText()), []Suggestion{
			{ac.command("app revisions %s", a.Name), "shows what changed"},
			{ac.command("logs %s -n 200 --no-follow", a.Name), "shows the output of the new instances"},
			{ac.command("update %s …", a.Name), "tries again, with the problem fixed"},
		}
	case in.Crashes > 0:
		return true, fmt.Sprintf("instance %d is running, but crashed %s before; last time: %s", in.Index, times(in.Crashes), in.Reason),
			[]Suggestion{{ac.command("logs %s -i %d -n 200 --no-follow", a.Name, in.Index), "shows its output"}}
	}

	if up := running(ac.status); up < a.DesiredInstances() { // this instance is fine, another one is not
		return true, fmt.Sprintf("%s/%d is running, but only %d of %d instances are", a.Name, in.Index, up, a.DesiredInstances()), []Suggestion{
			{ac.command("explain %s", a.Name), "explains the least healthy instance"},
		}
	}

	for _, other := range ac.status.Instances {
		if c, _ := ac.cell(other.Cell); ac.cutOff(c) != "" {
			return false, "all instances are running, but " + ac.cutOff(c), []Suggestion{ac.suggestNetworkTest()}
		}
	}

	verdict = fmt.Sprintf("healthy: %d of %d instances are running", a.DesiredInstances(), a.DesiredInstances())
	if e, ok := ac.lastEvent(app.EventInstanceCut); ok && ac.Now.Sub(e.At) < time.Hour {
		return true, fmt.Sprintf("%s; but %s ago, instance %d was %s", verdict, formatAge(ac.Now.Sub(e.At)), e.Index, e.Message),
			[]Suggestion{{ac.command("update %s --drain-timeout TIME", a.Name), "lets open requests take longer when an instance leaves"}}
	}
	if e, ok := ac.lastEvent(app.EventInstanceKilled); ok {
		return true, fmt.Sprintf("%s; when instance %d was stopped, it had to be killed: %s", verdict, e.Index, e.Message), []Suggestion{
			{ac.command("update %s --stop-grace %s", a.Name, max(30*time.Second, 2*time.Duration(a.StopGrace))), "gives it more time to exit"}}
	}
	return true, verdict, nil
}

// lastEvent returns the latest event of the app with this kind.
func (ac appContext) lastEvent(kind string) (app.Event, bool) {
	for _, e := range slices.Backward(ac.Events) {
		if e.Kind == kind && e.App == ac.status.App.Name && e.At.After(ac.status.App.CreatedAt) {
			return e, true
		}
	}
	return app.Event{}, false
}

// diagnoseInstance says what keeps the instance from serving requests.
func (ac appContext) diagnoseInstance() (string, []Suggestion) {
	in := ac.instance
	name := fmt.Sprintf("%s/%d", ac.status.App.Name, ac.instance.Index)
	if c, known := ac.cell(in.Cell); known && c.State != app.CellAlive {
		then := "if it doesn't come back, another cell takes over"
		if len(ac.volumes()) > 0 {
			then = "the instance waits for it, because its volume is there"
		} else if slices.ContainsFunc(ac.status.HostPaths, func(h app.HostPath) bool {
			return h.Cell == c.ID && !h.Shared && slices.Contains(ac.status.App.BoundPaths(), h.Path)
		}) {
			then = "the instance waits for it, because its data is there"
		}

		return fmt.Sprintf("the cell of %s, %s, is not responding; %s", name, c.ID, then),
			[]Suggestion{{ac.command("explain %s", c.ID), "explains what happened to the cell"}}
	}

	logs := Suggestion{ac.command("logs %s -i %d -n 200 --no-follow", ac.status.App.Name, in.Index), "shows its output"}
	switch {
	case in.State == app.Completed && in.IsKept() && (in.Cause == app.CauseCommand || in.Cause == app.CauseDisk):
		return fmt.Sprintf("%s can't run until its Compose file is corrected: %s", name, in.Reason), []Suggestion{logs}
	case in.State == app.Completed:
		return fmt.Sprintf("%s failed, and isn't started again because its restart policy is %s: %s",
			name, ac.status.App.Restart, in.Reason), []Suggestion{logs, ac.suggestRunAgain()}
	case in.State == app.Unclaimed && in.Reason == "":
		return name + " is waiting to be placed; this takes less than a second unless the brain has a problem", []Suggestion{
			{ac.command("doctor"), "checks the cluster"},
		}
	case in.State == app.Unclaimed && (in.Cause == app.CauseTurn || in.Cause == app.CauseNetwork):
		return fmt.Sprintf("%s can't start yet: %s", name, in.Reason), nil
	case in.State == app.Unclaimed && in.Cause == app.CauseVolume:
		return fmt.Sprintf("%s can only run on the cell that has its volume: %s", name, in.Reason), ac.suggestVolumes()
	case in.State == app.Unclaimed:
		return fmt.Sprintf("no cell can run %s: %s", name, in.Reason), ac.suggestRoom()
	case in.Cause == app.CauseClosedPort:
		return fmt.Sprintf("%s is running, with a closed port: %s", name, in.Reason), append(ClosedPorts(ac.Program, ac.status.App, in), logs)
	case in.Cause == app.CauseDataChanged:
		return name + " isn't started, because the update has changed its volumes", []Suggestion{
			{ac.command("rollback %s --restore-data", in.App), "restores the snapshot from before the update, and starts the old version"},
			{ac.command("rollback %s --keep-data", in.App), "starts the old version on the changed data"},
		}
	case in.Cause == app.CauseNewerData:
		return name + ": " + in.Reason, []Suggestion{{ac.command("list --strays"), "shows whether the newer version still runs"}}
	case in.Cause == app.CauseAtWork, in.Settling && in.Cause == app.CauseStarting:
		return fmt.Sprintf("%s is starting: %s", name, in.Reason), []Suggestion{logs}
	case in.Unready:
		return fmt.Sprintf("%s is running but gets no requests: %s",
			name, cmp.Or(in.Reason, "it isn't ready yet")), append([]Suggestion{logs}, ac.suggestReadiness()...)
	case in.Pull != nil:
		return "its image is being pulled: " + pullProgress(*in.Pull), []Suggestion{
			{ac.command("status %s --rate 1s", ac.status.App.Name), "shows the progress"},
		}
	case in.State == app.Claimed && in.Cause == app.CauseCellMemory && in.GUID == "":
		return fmt.Sprintf("%s can't start yet: %s", name, in.Reason), ac.suggestCellMemory()
	case in.State == app.Claimed && (in.Cause == app.CauseVolume || in.Cause == app.CauseNetwork):
		return fmt.Sprintf("%s can't start yet: %s", name, in.Reason), []Suggestion{
			{ac.command("events %s -f", ac.status.App.Name), "shows what happens next"},
		}
	case in.State == app.Claimed && in.GUID == "" && in.Crashes == 0:
		return in.Cell + " is about to start " + name, []Suggestion{{ac.command("events %s -f", ac.status.App.Name), "shows what happens next"}}
	case in.State == app.Claimed && (in.Crashes == 0 || in.Cause == app.CauseStarting):
		verdict := name + " is starting"
		if in.Crashes > 0 {
			verdict += " again after " + plural(in.Crashes, "crash", "crashes")
		}
		return verdict + ": " + cmp.Or(in.Reason, "its health check hasn't passed yet"), ac.suggestCheck(logs)
	}

	return ac.diagnoseCrash(name, logs)
}

func pullProgress(p app.PullProgress) string {
	const mib = 1 << 20
	if p.Total <= 0 {
		return fmt.Sprintf("%d MiB so far", p.Done/mib)
	}
	return fmt.Sprintf("%d of %d MiB", p.Done/mib, p.Total/mib)
}

// diagnoseCrash says why the instance crashed last.
func (ac appContext) diagnoseCrash(name string, logs Suggestion) (string, []Suggestion) {
	in := ac.instance
	a := ac.status.App
	verdict := fmt.Sprintf("%s crashed %s: %s", name, times(in.Crashes), in.Reason)
	update := func(flag, why string) Suggestion { return Suggestion{ac.command("update %s %s", a.Name, flag), why} }

	switch in.Cause {
	case app.CauseImage:
		return fmt.Sprintf("%s can't start: %s", name, in.Reason), []Suggestion{
			update("--image IMAGE", "uses another image"), {ac.command("logs %s -i %d -n 20 --no-follow", a.Name, in.Index), "shows each attempt"}}
	case app.CauseCommand:
		return fmt.Sprintf("%s can't start: %s", name, in.Reason), []Suggestion{
			update("-- COMMAND ARGS…", "uses another command"), update("--image-command", "uses the command of the image")}
	case app.CauseCellDisk:
		next := []Suggestion{{"free up disk space on " + in.Cell, "it then restarts by itself"}}
		if slices.ContainsFunc(ac.Cells, func(c app.Cell) bool { return c.ID != in.Cell && c.State == app.CellAlive && !c.Draining }) {
			next = append(next, Suggestion{ac.command("cell drain %s", in.Cell), "moves its instances to other cells in the meantime"})
		}
		return verdict, next
	case app.CauseMemory:
		return verdict, []Suggestion{ac.suggestMemory(), logs}
	case app.CauseCellMemory:
		if in.MemoryGrowth.IsRecent(ac.Now) {
			if !in.Ready() { // otherwise withServing says so
				verdict += "; it " + in.MemoryGrowth.String()
			}
			return verdict, []Suggestion{ac.suggestLowerMemory(), logs}
		}
		return verdict, ac.suggestCellMemory()
	case app.CauseDisk:
		return verdict, []Suggestion{update(fmt.Sprintf("-d %dM", 2*a.DiskMB), "raises its disk limit"), logs}
	case app.CauseStartTimeout:
		return verdict, append(ac.suggestCheck(logs), update("--start-timeout 5m", "gives it more time to start"))
	case app.CauseUnhealthy:
		return verdict, ac.suggestCheck(logs)
	case app.CauseCompleted:
		return verdict + "; with its restart policy, an app has to keep running", []Suggestion{
			logs, update("--restart on-failure --no-wait && "+ac.command("restart %s", a.Name), "lets it end"),
			{ac.command("run %s", a.Image), "runs it once, as a task"},
		}
	}

	next := []Suggestion{logs}
	if a.Revision > 1 {
		next = append(next, Suggestion{ac.command("rollback %s", a.Name), "returns to the previous revision"})
	}
	return verdict, next
}

func (ac appContext) suggestMemory() Suggestion {
	a := ac.status.App
	return Suggestion{ac.command("update %s -m %dM", a.Name, max(2*a.MemoryMB, app.DefaultMemoryMB)), "raises its memory limit"}
}

// suggestCellMemory suggests how to find out what uses a cell's memory.
func (ac appContext) suggestCellMemory() []Suggestion {
	return []Suggestion{
		{ac.command("alerts"), "names the app that grew, if one did"},
		{ac.command("app top --sort memory"), "shows how much memory each app uses"},
	}
}

// suggestLowerMemory suggests a limit for an instance that has used up its cell's memory: halfway between its usual size and what it
// had then. If the app has a limit, that memory was reserved for it, and other apps have taken the room.
func (ac appContext) suggestLowerMemory() Suggestion {
	if ac.status.App.MemoryMB > 0 {
		return Suggestion{ac.command("app top --sort memory"), "shows what else uses the memory; this app has stayed within its limit"}
	}

	growth := ac.instance.MemoryGrowth
	mb := max((growth.UsualBytes+growth.Bytes)/2>>20, app.MinMemoryMB)
	command := ac.command("update %s -m %dM", ac.status.App.Name, mb)
	if ac.instance.MemoryBytes+mb<<20 > growth.Bytes { // the new instance wouldn't fit beside this one
		command += " --strategy recreate"
	}
	return Suggestion{command, "limits its memory, so that it leaves some for other apps"}
}

// suggestCheck suggests what to do about a health check that fails, besides looking at the logs.
func (ac appContext) suggestCheck(logs Suggestion) []Suggestion {
	a := ac.status.App
	if next := ClosedPorts(ac.Program, a, ac.instance); len(next) > 0 {
		return append(next, logs)
	}

	c := a.Check
	if a.Startup != nil && !ac.instance.Started() {
		c = *a.Startup
	}

	update := func(flag, why string) Suggestion { return Suggestion{ac.command("update %s %s", a.Name, flag), why} }
	none := update("--no-check", "treats it as healthy while its process is running")
	switch c.Type {
	case app.CheckPort:
		if c.Port != 0 {
			return []Suggestion{
				logs,
				update("-M PORT", fmt.Sprintf("checks a port other than %d; the app must listen on all addresses, not only on 127.0.0.1", c.Port)),
				none,
			}
		}
		return []Suggestion{
			logs,
			update("-p PORT",
				fmt.Sprintf("if the app listens on a port other than %s; it must listen on all addresses, not only on 127.0.0.1", ac.checkPort(c))),
			none,
		}
	case app.CheckHTTP:
		return []Suggestion{logs, update(fmt.Sprintf("-U %s:/PATH", ac.checkPort(c)), "if its health endpoint is not "+c.Path), none}
	}

	return []Suggestion{logs, none}
}

// suggestReadiness suggests what to do about an instance that isn't ready.
func (ac appContext) suggestReadiness() []Suggestion {
	a := ac.status.App
	off := Suggestion{ac.command("update %s --no-readiness", a.Name), "sends it requests without a readiness check"}
	if a.ImageCheck == nil || (a.Readiness != nil && a.Readiness.Type != app.CheckImage) {
		return []Suggestion{off}
	}
	off.Effect = "ignores the HEALTHCHECK of the image, which is this check"
	return []Suggestion{off, {ac.command("update %s --readiness-url PORT:/PATH", a.Name), "uses your own check"}}
}

// checkPort returns the port that a check connects to, as far as it is known.
func (ac appContext) checkPort(c app.Check) string {
	switch {
	case c.Port != 0:
		return fmt.Sprint(c.Port)
	case len(ac.instance.Ports) > 0:
		return fmt.Sprint(ac.instance.Ports[0].Container)
	case len(ac.status.App.Ports) > 0:
		return fmt.Sprint(ac.status.App.Ports[0])
	}
	return fmt.Sprint(app.DefaultPort)
}

// suggestRoom suggests how to make room for an instance.
func (ac appContext) suggestRoom() []Suggestion {
	if ac.instance.Cause == app.CauseVolume {
		return ac.suggestVolumes()
	}
	if ac.instance.Cause == app.CauseHostPath { // the reason names the commands
		return []Suggestion{{ac.command("cells"), "shows the state of the cell that has its data"}}
	}
	if ac.instance.Cause == app.CausePlatform {
		return ac.suggestPlatform()
	}
	return append(append(ac.suggestCells(), ac.suggestSmaller()...), addCell)
}

// suggestPlatform suggests what to do if no cell has a platform on which the app may run.
func (ac appContext) suggestPlatform() []Suggestion {
	a := ac.status.App
	next := []Suggestion{{ac.command("cells"), "shows the platform of each cell"}}
	if a.PlacementRules.Platform != "" {
		next = append(next, Suggestion{ac.command(`update %s --platform ""`, a.Name), "allows every platform that its image is built for"})
	}
	return append(next, Suggestion{ac.command("update %s --image IMAGE", a.Name), "uses an image that is built for one of them"}, addCell)
}

var addCell = Suggestion{
	"lattice cell token > join-token; then on another machine: lattice cell --join ADDRESS --token-file join-token", "adds a cell",
}

// suggestCells suggests how to bring back cells that are down or draining, at most
// three of them.
func (f Input) suggestCells() []Suggestion {
	const most = 3
	var next []Suggestion
	for _, c := range f.Cells {
		switch {
		case len(next) == most:
			return next
		case !c.IsConnected():
			next = append(next, Suggestion{f.command("explain %s", c.ID), "explains why this cell is not responding"})
		case c.Draining:
			next = append(next, Suggestion{f.command("cell undrain %s", c.ID), "allows instances on this cell again"})
		}
	}

	return next
}

// suggestSmaller suggests how to make the app fit on the existing cells.
func (ac appContext) suggestSmaller() []Suggestion {
	a := ac.status.App
	alive, free := 0, 0
	for _, c := range ac.Cells {
		if c.IsConnected() && !c.Draining {
			alive++
			free = max(free, c.Capacity.MemoryMB-c.Used.MemoryMB)
		}
	}
	if alive == 0 {
		return nil
	}

	var next []Suggestion
	if free >= app.MinMemoryMB && free < a.MemoryMB {
		fitting := max(free-free/8, app.MinMemoryMB) // what is left varies, because apps without a limit count with what they use
		next = append(next, Suggestion{ac.command("update %s -m %dM", a.Name, fitting), "fits the memory that the emptiest cell has left"})
	}
	if n := running(ac.status); n > 0 && n < a.DesiredInstances() {
		next = append(next, Suggestion{ac.command("scale %s %d", a.Name, n), "keeps only the instances that fit"})
	}
	if a.PlacementRules.HasAny() {
		next = append(next, Suggestion{
			ac.command("update %s --help --all", a.Name), "describes the flags that limit where it runs: --require, --zone, --avoid, --one-per-cell",
		})
	}
	return next
}

// suggestRunAgain returns the command that reruns an instance that has ended. For a Compose service, the command keeps
// the container.
func (ac appContext) suggestRunAgain() Suggestion {
	if a := ac.status.App; a.Compose {
		return Suggestion{ac.command("start %s", a.Name), "runs it again"}
	}
	return Suggestion{ac.command("restart %s", ac.status.App.Name), "runs it again"}
}
