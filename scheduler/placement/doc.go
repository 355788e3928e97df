// Package placement decides which cell runs each instance and each task. The package is pure: it takes values, returns
// values, and keeps no time, files or connections.
//
// Begin with Plan in plan.go, which compares the desired apps with the existing placements and returns the placements
// to start, stop and drain. Each step has a separate file: reconcile.go finds missing and outdated placements,
// selector.go picks the best cell, and diagnosis.go says why an instance fits nowhere. The scheduler uses a Planner,
// which makes the same plans incrementally.
package placement
