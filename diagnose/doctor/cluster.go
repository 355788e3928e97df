package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/human"
)

// ClusterInput is the state of a cluster as reported by the API.
type ClusterInput struct {
	Program  string // name of the command line program, for suggestions
	Now      time.Time
	Client   string // version of the command line program; empty for the dashboard
	Brain    string // version
	Cells    []app.Cell
	Apps     []app.Status
	Strays   int
	Problems []app.Problem
	Events   []app.Event // of the last hours

	Brains  []app.Brain
	Volumes []app.VolumeStatus

	Databases map[string]app.Database // the managed ones, by their unique names

	Projects       []app.Project
	VolumeSettings app.VolumeSettings // of the cluster; only needed if an app has app.Status.PinningMounts

	BackupsOn        string               // the brain whose own disk has the backups; empty if stored elsewhere
	DirectoryBackups map[string]time.Time // the newest of each mounted directory, by app.DirectoryName
}

// Cluster checks a cluster: versions, cells and their hosts, apps, volumes, strays and events.
func Cluster(in ClusterInput) []app.Finding {
	in = in.withoutForks()
	fs := []app.Finding{in.checkVersions()}
	fs = append(fs, in.checkProtocols()...)
	fs = append(fs, in.checkCells()...)
	fs = append(fs, in.checkCellHosts()...)
	fs = append(fs, in.checkTunnels()...)
	fs = append(fs, in.checkApps()...)
	fs = append(fs, in.checkMounts()...)
	fs = slices.Concat(fs, in.checkSwap(), in.checkVolumePrograms(), in.checkVolumes(), in.checkRecovery(), in.checkProblems())
	fs = append(fs, in.checkStrays(), in.checkLostEvents())
	return fs
}

func (in ClusterInput) checkVersions() app.Finding {
	const check = "versions"
	by := map[string][]string{}
	add := func(version, who string) { by[version] = append(by[version], who) }
	add(in.Brain, "the brain")
	if in.Client != "" {
		add(in.Client, "this "+in.Program)
	}

	for _, c := range in.Cells {
		if c.State != app.CellDead {
			add(c.Version, c.ID)
		}
	}

	if len(by) == 1 {
		return ok(check, "everything runs %s", in.Brain)
	}

	var parts []string
	for version, who := range by {
		parts = append(parts, fmt.Sprintf("%s: %s", cmp.Or(version, "unknown"), JoinSome(who)))
	}

	slices.Sort(parts)
	return warning(check,
		"install the same version everywhere, the brain first; '"+in.Program+" version' shows this program's version and the brain's",
		"versions differ: %s", strings.Join(parts, "; "))
}

// checkProtocols names the machines that are refused, and the brains that were left behind by the migration of the store.
func (in ClusterInput) checkProtocols() []app.Finding {
	const fix = "upgrade these machines directly to the leader's version"
	if refused := app.Lagging(app.OldestProtocol, in.Brains, in.Cells); len(refused) > 0 {
		return []app.Finding{broken("upgrade", fix,
			"machines with a version before %s can't be managed: %s", app.OldestVersion, JoinSome(refused))}
	}
	if behind := app.Lagging(app.LeaderOf(in.Brains).Protocol, in.Brains, nil); len(behind) > 0 {
		return []app.Finding{warning("upgrade", fix, "brains that are older than the leader can't lead, or be recovered: %s", JoinSome(behind))}
	}
	return nil
}

// JoinSome lists up to five names.
func JoinSome(names []string) string {
	const most = 5
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

func (in ClusterInput) checkCells() []app.Finding {
	if len(in.Cells) == 0 {
		return []app.Finding{
			broken("cells", "lattice cell token > join-token; then on another machine: lattice cell --join ADDRESS --token-file join-token",
				"no cell has joined, so nothing can run"),
		}
	}

	var fs []app.Finding
	alive, free := 0, 0
	for _, c := range in.Cells {
		check := "cell " + c.ID
		switch {
		case c.State == app.CellDead:
			fs = append(fs, broken(check, in.Program+" explain "+c.ID, "is dead"))
		case c.Slow():
			fs = append(fs, warning(check, in.Program+" explain "+c.ID, "is slow: Lattice is running there but not responding"))
		case c.State != app.CellAlive:
			fs = append(fs, warning(check, in.Program+" explain "+c.ID, "is not responding"))
		case c.IsDisconnected():
			fs = append(fs, broken(check, in.Program+" explain "+c.ID, "is disconnected: its reports don't reach the brain"))
		case c.Draining:
			fs = append(fs, warning(check, "'"+in.Program+" cell undrain "+c.ID+"' allows instances on it again",
				"is draining: it gets no new instances"))
		default:
			alive++
			free = max(free, c.Capacity.MemoryMB-c.Used.MemoryMB)
		}
	}

	if alive > 0 {
		fs = append(fs, okIf(alive == len(in.Cells), ok("cells", "%d of %d are available", alive, len(in.Cells))))
		if free < app.DefaultMemoryMB {
			fs = append(fs, warning("room", "add a cell, or ask for fewer or smaller instances",
				"no cell has more than %d MiB of memory left for instances", free))
		}
	} else {
		fs = append(fs, broken("cells", "see the cells above", "none of %d accepts instances", len(in.Cells)))
	}
	return fs
}

// GoneCells returns a warning for each cell that disappeared without being drained. Nothing depends on these cells
// anymore.
func GoneCells(gone []app.Cell) (fs []app.Finding) {
	for _, c := range gone {
		if !c.Draining {
			fs = append(fs, warning("cell "+c.ID, "start it again; if it's lost for good, 'ltc cell remove "+c.ID+"'", "is gone"))
		}
	}
	return fs
}

// checkTunnels reports which machines aren't connected by the private network.
func (in ClusterInput) checkTunnels() []app.Finding {
	const check = "tunnels"
	var pairs []string
	for _, c := range in.Cells {
		for _, other := range c.Unreachable {
			pairs = append(pairs, min(c.ID, other)+" and "+max(c.ID, other))
		}
	}

	slices.Sort(pairs)
	if pairs = slices.Compact(pairs); len(pairs) == 0 {
		return nil // see Connections.Findings
	}

	return []app.Finding{warning(check, fmt.Sprintf("open UDP port %d between these machines in all firewalls", app.TunnelPort),
		"no connection between %s: apps there can't reach each other, and routers need ports of the cells", JoinSome(pairs))}
}

// checkCellHosts reports each problem of the machines that cells run on, and how many
// machines have none.
func (in ClusterInput) checkCellHosts() []app.Finding {
	var fs []app.Finding
	well := 0
	for _, c := range in.Cells {
		v := c.HostStatus
		if c.State != app.CellAlive {
			continue
		}
		if v == nil {
			fs = append(fs, unknown("host of "+c.ID,
				"has not reported its state since the brain started: if that lasts, check its log and its clock"))
			continue
		}

		found := CellHost(c, in.Now)
		for _, w := range v.Warnings {
			found = append(found, warning("host of "+c.ID, "run 'lattice doctor --host' on its machine for details", "%s", w))
		}

		bad := slices.DeleteFunc(found, func(x app.Finding) bool { return x.State == app.FindingOK })
		if len(bad) == 0 {
			well++
		}
		fs = slices.Concat(fs, bad, Firewall("firewall of "+c.ID, v.Firewall))
	}

	if well > 0 {
		fs = append(fs, ok("hosts of cells", "clock, disk and certificate are fine on %d", well))
	}
	return fs
}

// CellHost checks the clock, disk, memory and certificate of a cell that has a HostStatus.
func CellHost(c app.Cell, now time.Time) []app.Finding {
	v := c.HostStatus
	found := []app.Finding{
		Clock("clock of "+c.ID, "the cell's clock", time.Duration(v.ClockSkew)),
		Disk("disk of "+c.ID, "the disk with its data directory", v.DiskFreeMB, v.DiskTotalMB, v.InodesFree),
		raises(app.AlertCertificate, checkCertificate(c, now)),
	}
	if f := c.DiskFault; f.IsBroken() || f.Kind == app.DiskStalled {
		fix := "run 'dmesg' on its machine to see why; 'ltc volumes' shows which volumes are affected, and what to do"
		found[1] = raises(app.AlertDiskFailed, broken("disk of "+c.ID, fix, "%s", f.Text(c.ID))) // its free space means nothing now
	}
	if v.MemoryTotalMB > 0 {
		found = append(found, memory("memory of "+c.ID, v.MemoryFreeMB, v.MemoryTotalMB))
	}
	return found
}

// checkCertificate reports only expired certificates, not those that expire soon:
// cells renew theirs when a third of its lifetime is left, however long that is.
func checkCertificate(c app.Cell, now time.Time) app.Finding {
	check := "certificate of " + c.ID
	ends := c.HostStatus.CertificateExpiresAt
	switch {
	case ends.IsZero():
		return unknown(check, "its expiry date is unknown")
	case ends.Before(now):
		return broken(check, "check its clock, and its log for why it can't renew the certificate",
			"it expired on %s", ends.Format(time.DateTime))
	}
	return ok(check, "it is valid until %s", ends.Format(time.DateTime))
}

// checkApps reports each app that has a problem, and how many have none.
func (in ClusterInput) checkApps() []app.Finding {
	var fs []app.Finding
	well := 0
	for _, st := range in.Apps {
		fs = append(fs, AppLimits(in.Program, st)...)
		what, up := AppProblem(st, in.Now)
		if r := st.App.Rollout; what == "" && r != nil && r.State == app.RolloutFailed {
			what = FailedUpdate(st.App)
		}
		if what == "" {
			well++
			continue
		}

		explain := in.Program + " explain " + st.App.Name
		if up == 0 {
			fs = append(fs, broken("app "+st.App.Name, explain, "none of %d instances is running: %s", st.App.DesiredInstances(), what))
		} else {
			fs = append(fs, warning("app "+st.App.Name, explain, "%d of %d instances are running: %s", up, st.App.DesiredInstances(), what))
		}
	}

	return append(fs, okIf(well == len(in.Apps), ok("apps", "%d of %d are healthy", well, len(in.Apps))))
}

// AppProblem returns a description of the problem with an app's instances, or "" if there is no problem, and the number
// of running instances. An instance that is merely starting is not a problem.
func AppProblem(st app.Status, now time.Time) (what string, up int) {
	running := map[int]bool{}
	for _, in := range st.Instances {
		if !in.CountsFor(st.App) {
			continue
		}

		switch {
		case in.Succeeded() && st.App.IsServer():
			what = cmp.Or(what, fmt.Sprintf("instance %d has exited with code 0, so nothing answers at its address", in.Index))
		case (in.Ready() || in.Succeeded()) && !in.KeepsCrashing(now):
			running[in.Index] = true
			if what == "" && in.Cause == app.CauseClosedPort {
				what = fmt.Sprintf("instance %d has a closed port: %s", in.Index, in.Reason)
			}
			if what == "" && in.MemoryGrowth.IsRecent(now) {
				what = fmt.Sprintf("instance %d %s", in.Index, in.MemoryGrowth)
			}
			if what == "" && in.Ready() && in.RecentFailures.Recur(now) {
				what = fmt.Sprintf("instance %d %s", in.Index, in.RecentFailures)
			}
		case what != "", in.Cause == app.CauseTurn, in.Cause == app.CausePeer, in.Halted():
		case st.App.Origin.OneOff: // the user has already seen the outcome
		case in.State == app.Unclaimed && in.Reason != "":
			what = fmt.Sprintf("instance %d can't be placed: %s", in.Index, in.Reason)
		case in.State == app.Completed:
			what = fmt.Sprintf("instance %d failed: %s", in.Index, in.Reason)
		case in.Crashes >= app.CrashLoop:
			what = fmt.Sprintf("instance %d crashed %d times: %s", in.Index, in.Crashes, in.Reason)
		case in.State == app.Crashed && (in.Cause == app.CauseCommand || in.Cause == app.CauseImage):
			what = fmt.Sprintf("instance %d can't be started: %s", in.Index, in.Reason)
		case in.Cause == app.CauseDataChanged, in.Cause == app.CauseNewerData:
			what = fmt.Sprintf("instance %d: %s", in.Index, in.Reason)
		case in.Unready:
			what = fmt.Sprintf("instance %d gets no requests: %s", in.Index, in.Reason)
		}
	}

	return what, len(running)
}

// FailedUpdate describes the state of an app whose last rollout has failed.
func FailedUpdate(a app.App) string {
	return fmt.Sprintf("its last update failed, so it is back at revision %d: %s", a.Revision, a.FailureText())
}

// AppLimits returns separate warnings for memory and disk if an instance of an app uses more than 90 % of the limit.
func AppLimits(program string, st app.Status) (fs []app.Finding) {
	check := func(rule app.AlertRule, what, flag string, use func(app.Instance) (bytes int64, limitMB int)) {
		for _, in := range st.Instances {
			used, mb := use(in)
			if limit := int64(mb) << 20; in.Up() && limit > 0 && used > limit/10*9 {
				fs = append(fs, raises(rule, warning(what+" of app "+st.App.Name, fmt.Sprintf("%s update %s %s %dM", program, st.App.Name, flag, 2*mb),
					"instance %d uses %s, and is killed if it exceeds its limit of %s", in.Index, human.Size(used), human.Size(limit))))
				return
			}
		}
	}

	check(app.AlertMemory, "memory", "-m", func(in app.Instance) (int64, int) { return in.MemoryBytes, in.MemoryMB })
	check(app.AlertDisk, "disk", "-d", func(in app.Instance) (int64, int) { return in.DiskBytes, in.DiskMB })
	return fs
}

// checkProblems reports the background work that keeps failing.
func (in ClusterInput) checkProblems() []app.Finding {
	const check = "background work"
	var fs []app.Finding
	for _, p := range in.Problems {
		fix := p.Advice
		if p.Command != "" {
			fix = fmt.Sprintf("'%s %s' %s", in.Program, p.Command, p.Advice)
		}
		fs = append(fs, warning(check, fix, "since %s: %s", p.Since.Local().Format(time.DateTime), p))
	}
	if len(fs) == 0 {
		return []app.Finding{ok(check, "nothing keeps failing")}
	}
	return fs
}

func (in ClusterInput) checkStrays() app.Finding {
	if in.Strays == 0 {
		return ok("strays", "none")
	}
	return warning("strays", in.Program+" cluster adopt --help", "%d instances are running that this brain does not know", in.Strays)
}

// checkLostEvents reports events of the last day that could not be written to disk.
func (in ClusterInput) checkLostEvents() app.Finding {
	for _, e := range slices.Backward(in.Events) {
		if e.Kind == app.EventsLost && e.At.After(in.Now.Add(-24*time.Hour)) {
			return warning("events", "check the brain's disk and its log", "at %s: %s", e.At.Format(time.DateTime), e.Message)
		}
	}
	return ok("events", "none were lost in the last day")
}
