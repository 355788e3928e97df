// Package placement decides which cell runs each instance and each task. It is
// pure: it takes values, returns values, and keeps no time, files or connections.
//
// Begin with Plan in plan.go. It compares the desired apps with the placements there
// are and returns what to start, stop and drain. Each step has its own file:
// reconcile.go finds what is missing or out of date, selector.go picks the best cell,
// and diagnosis.go says why an instance fits nowhere. A Planner makes the same
// plans from what has changed since the last one, which is what the scheduler uses.
package placement
