// Package containerd implements cells.Runtime with containerd and runc.
//
// containerd's server runs inside the lattice process; runc and the shims are separate processes that outlive lattice.
// The shims also write the containers' logs, so a crash or restart of lattice neither blocks a container nor loses a
// line. The package makes no decisions about apps and uses the cells.Network in Config. A Runtime is safe for
// concurrent use.
//
// Start reading at Open, then Runtime.Start.
//
// # Files
//
//	Root/io.containerd.*      containerd's content, snapshots and metadata
//	Root/containers/GUID      hosts, hostname, resolv.conf and volumes of a container
//	Root/kept/ID              writable files that outlive a container, see kept.go
//	Root/inherited/APP.INDEX  volumes on their way from an outdated container to the next, see outdated.go
//	Root/mounts               images that are mounted for a moment to read files
//	State/io.containerd.*     bundles of running containers
//	State/layers, mounts      temporary mounts on the host while a container starts
//	State/s                   sockets of the shims
//	State/shims               working directory of the shims
//	LogRoot/GUID              output of a container, written by the shim
//	cgroup /lattice/ID/GUID   ID is the last part of State
//
// Nothing is written anywhere else, so several installations, or another containerd, can run on the same host.
package containerd
