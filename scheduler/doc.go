// Package scheduler is the core of the brain. It keeps the desired state (apps, tasks,
// schedules) and the state that cells report, and reconciles them: it decides
// what runs on which cell and drives rollouts, drains and rebalancing.
//
// Begin with Scheduler and its loop, Run, in scheduler.go. Changes come in through the
// methods in apps.go, task_api.go, schedules.go and cells.go, and are written to the store
// before they take effect. The loop then plans, using package placement for the decision
// itself, and writes the placements; cells receive them as their DesiredState. What cells
// report is kept in memory only, and after a restart comes back with their next reports.
//
// Named volumes belong to package volumes; volumes.go connects the two packages.
//
// The package knows nothing of HTTP, gossip or containers: see Config for what it needs.
package scheduler
