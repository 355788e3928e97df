// Package containerd implements cells.Runtime with containerd and runc.
//
// containerd's server runs inside the lattice process; runc and its shims are
// separate processes that outlive it. The package makes no decisions about apps
// and uses whatever cells.Network it is given. A Runtime is safe for concurrent
// use.
//
// Start reading at Open, then Runtime.Start.
//
// # Files
//
//	Root/io.containerd.*      containerd's content, snapshots and metadata
//	Root/containers/GUID      hosts, hostname, resolv.conf and volumes of a container
//	Root/mounts               images that are mounted for a moment to read files
//	State/io.containerd.*     bundles of running containers
//	State/s                   sockets of the shims
//	State/shims               their working directory
//	State/ttrpc.sock          receives events from the shims
//	LogRoot/GUID              output of a container, written by lattice-logger
//	cgroup /lattice/ID/GUID   ID is the last part of State
//
// Nothing is written anywhere else, so several installations, or another
// containerd, can run on the same host.
//
// # The logger
//
// The output of a container goes through pipes to a separate process,
// lattice-logger, which the shim starts. So a crash or restart of lattice
// neither blocks the container nor loses a line. The shim runs
//
//	BIN/lattice-logger -dir LOGROOT/GUID -app NAME -index N -guid GUID
//
// The flags come in any order, because they are passed as the query of a URL.
// The environment only contains CONTAINER_ID and CONTAINER_NAMESPACE. File
// descriptor 3 is the container's stdout, 4 its stderr. The shim delays the
// start of the container until the logger has written a byte to file descriptor
// 5 and closed it. The folder exists by then.
//
// When the container is removed, the shim closes its ends of both pipes and
// immediately sends SIGTERM. The logger must ignore the signal, read both pipes
// to the end and then exit; it is killed after 12 s. The shim logs an error to
// lattice's stderr if the logger exits before the signal, so the logger should
// wait about 100 ms for it.
package containerd
