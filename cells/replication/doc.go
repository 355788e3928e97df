// Package replication keeps copies of volumes up to date on other cells. Replication follows the last desired state,
// and continues without a brain. Where copies are, and when a copy is promoted, is left to the brain; snapshots and
// their streams are left to cells.VolumeImages.
//
// The primary of a group of volumes has a link to each cell with a copy, and runs repeated rounds on each link:
//
//  1. The primary offers a list of snapshots, and the copy answers with the snapshots that it already has.
//  2. If a volume has changed, the primary takes a transient snapshot of the whole group: the head.
//  3. The primary sends the head of each volume, as the difference from a snapshot that both have.
//  4. The primary repeats the offer, naming the head. Only a copy that has the head of every volume deletes unlisted
//     snapshots.
//  5. The primary sends the snapshots that users see and the copy lacks.
//
// So a crash at any point leaves the copy with a whole set, and both cells with a snapshot in common. Neither saves
// anything but snapshots, and a round for idle volumes writes nothing.
//
// Start reading at link.round, and for the other side at Replicator.answer. A Replicator is safe for concurrent use.
package replication
