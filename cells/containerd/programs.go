package containerd

// Programs that lattice runs as separate processes.
const (
	runcName   = "runc"
	shimName   = "lattice-shim"   // supervises containers, and writes their logs
	helperName = "lattice-helper" // runs inside containers
	initName   = "lattice-init"   // process 1 of containers
	netdName   = "lattice-netd"
)
