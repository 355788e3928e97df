// Package scheduler is the core of the brain. The scheduler keeps the desired state (apps, tasks, schedules) and the
// state that cells report, and reconciles the two: it assigns work to cells and drives rollouts, drains and
// rebalancing.
//
// Begin with Scheduler and its loop, Run, in scheduler.go. Changes come in through the methods in apps.go, task_api.go,
// schedules.go and cells.go, and are written to the store before taking effect. The loop then plans, using package
// placement for the decision itself, and writes the placements, which cells receive as their DesiredState. The observed
// state is kept in memory only, and after a restart comes back with the cells' next reports.
//
// Named volumes belong to package volumes; volumes.go connects the two packages.
//
// The package knows nothing of HTTP, gossip or containers: see Config for the dependencies.
package scheduler
