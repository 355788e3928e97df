// Package volumes keeps the leader's records of named volumes: which cell has each volume, where the copies are, and
// who may use the volume. docs/internals/volume.md describes the life of a volume.
//
// The package has two sides:
//
//   - [State] holds the records and the cells' reports. The scheduler feeds State commits and reports, and asks which
//     records change along with an app or a plan.
//   - [Controller] has the operations, such as holding, moving, failing over, restoring and removing. The API, and the
//     packages that take snapshots and transfer data, call the Controller directly.
//
// The scheduler provides [Cluster] and [Writer], so every record goes through the same commit as apps and placements.
// The decisions about copies and failovers are pure functions in package placement. Only cells touch the data.
package volumes
