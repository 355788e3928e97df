// Package app defines the domain types that all other packages share: apps, tasks, instances, cells, volumes, routes
// and projects, with their validation, and the errors that packages return to each other.
//
// Values are plain data; don't modify a value after passing it to another package. Protocols, codecs and formatting are
// in the subpackages. Nothing in this directory imports a library or another part of Lattice.
//
// Start reading with App (the desired state) and Instance (the actual state).
package app
