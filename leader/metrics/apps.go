package metrics

import (
	"io"

	"lattice/app"
)

// An appState sums up the instances of an app.
type appState struct {
	app            *app.App
	desired, ready int
	sleeping       int // ready instances that are asleep
	crashes        int
	usage          app.InstanceUsage
	largest        int64 // bytes of memory that one instance uses
}

func sumUp(s *app.Status) appState {
	a := appState{app: &s.App, desired: s.App.DesiredInstances(), sleeping: s.SleepingCount()}
	ready, ended := map[int]bool{}, map[int]bool{} // an index has two instances during an update
	for _, in := range s.Instances {
		a.usage.CPUPercent += in.CPUPercent
		a.usage.MemoryBytes += in.MemoryBytes
		a.usage.DiskBytes += in.DiskBytes
		a.largest = max(a.largest, in.MemoryBytes)
		a.crashes = max(a.crashes, in.Crashes)

		switch {
		case !in.IsDesired(s.App):
		case in.Ready():
			ready[in.Index] = true
		case in.Succeeded(), in.Halted():
			ended[in.Index] = true
		}
	}

	a.desired = max(0, a.desired-len(ended))
	a.ready = len(ready)
	return a
}

func writeApps(w io.Writer, statuses []app.Status) {
	var all []appState
	for i := range statuses {
		all = append(all, sumUp(&statuses[i]))
	}

	gauge := gauges(w, all, func(a appState) []string { return []string{"app", a.app.Name, "project", app.ProjectOf(a.app.Name)} })
	gauge("lattice_app_instances_desired", "Instances that should run, without those that were stopped or have completed.",
		func(a appState, add sample) { add(a.desired) })
	gauge("lattice_app_instances_ready", "Instances that run and pass their checks.", func(a appState, add sample) { add(a.ready) })
	gauge("lattice_app_instances_sleeping", "Instances that sleep. They also count as ready.",
		func(a appState, add sample) { add(a.sleeping) })
	gauge("lattice_app_crashes", "The most crashes in a row of one instance.", func(a appState, add sample) { add(a.crashes) })
	gauge("lattice_app_revision", "The revision that the app should run.", func(a appState, add sample) { add(a.app.Revision) })
	gauge("lattice_app_update_failed", "1 if the last update has failed and was rolled back.",
		func(a appState, add sample) { add(a.app.Rollout != nil && a.app.Rollout.State == app.RolloutFailed) })
	gauge("lattice_app_cpu_used_cores", "Cores that all instances use.", func(a appState, add sample) { add(a.usage.CPUPercent / 100) })
	gauge("lattice_app_memory_used_bytes", "Memory that all instances use.", func(a appState, add sample) { add(a.usage.MemoryBytes) })
	gauge("lattice_app_disk_used_bytes", "What all instances have written outside of volumes.",
		func(a appState, add sample) { add(a.usage.DiskBytes) })
	gauge("lattice_app_instance_memory_max_bytes", "The most memory that one instance uses.", func(a appState, add sample) { add(a.largest) })

	gauge("lattice_app_instance_memory_limit_bytes", "The memory limit of each instance.", func(a appState, add sample) {
		if a.app.MemoryMB > 0 {
			add(mebibytes(a.app.MemoryMB))
		}
	})
}
