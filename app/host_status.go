package app

import "time"

// HostStatus is the state of a cell's host, sent with every report.
type HostStatus struct {
	At                   time.Time `json:"at,omitzero"`               // according to the cell's clock
	DiskFreeMB           int       `json:"disk_free_mb"`              // MiB
	DiskTotalMB          int       `json:"disk_total_mb"`             // MiB
	InodesFree           int64     `json:"files_free"`                // -1: the file system has no limit
	CertificateExpiresAt time.Time `json:"certificate_ends,omitzero"` // of the cell's own certificate
	Warnings             []string  `json:"warnings,omitempty"`        // problems on the host, such as a firewall that blocks traffic

	MemoryFreeMB  int `json:"memory_free_mb,omitempty"`  // MiB that the machine has available
	MemoryTotalMB int `json:"memory_total_mb,omitempty"` // MiB; 0: both are unknown
	SwapMB        int `json:"swap_mb,omitempty"`         // MiB of swap that the machine has in total; 0: none

	Firewall Firewall `json:"firewall,omitzero"` // other firewalls on the host

	Usage HostUsage `json:"usage,omitzero"` // zero: the cell's version doesn't report it

	NoRestic bool `json:"no_restic,omitempty"` // it lacks the program restic, which backups need

	LayersPort int `json:"layers_port,omitempty"` // port that serves image layers to other cells; 0: none

	// ClockSkew is how far the cell's clock is ahead of the brain's; negative if
	// it is behind. The brain sets it when a report arrives, so its error is at
	// most the time a report takes.
	ClockSkew Duration `json:"ahead"`
}

// HostUsage is what all processes of a machine use, including those outside of Lattice.
type HostUsage struct {
	CPUPercent       float64 `json:"cpu_percent"`        // of one core, since the previous measurement
	Cores            int     `json:"cores"`              // how many the machine has
	MemoryBytes      int64   `json:"memory_bytes"`       // in use, without caches that the kernel can drop
	MemoryTotalBytes int64   `json:"memory_total_bytes"` // how much the machine has
}

// Firewall is the state of the firewalls on a machine that aren't Lattice's own.
type Firewall struct {
	Names   []string      `json:"names,omitempty"`   // of those that drop packets by default, such as ufw
	Problem string        `json:"problem,omitempty"` // why Lattice can't add its rules; empty: it has
	Closed  []ClosedPorts `json:"closed,omitempty"`  // ports that only the user opens
}

// ClosedPorts are ports that a firewall closes to clients outside of the cluster.
type ClosedPorts struct {
	For     string   `json:"for"`     // their purpose, such as "apps"
	Ports   []string `json:"ports"`   // such as 80/tcp
	Command string   `json:"command"` // opens them, if root runs it on that machine
}

// A ConnectionCheck says which test connections of a cell have failed.
type ConnectionCheck struct {
	LocalFails    bool     `json:"local_fails,omitempty"`     // between two containers on the cell
	NamesFail     bool     `json:"names_fail,omitempty"`      // from a container to the name server
	FromHostFails bool     `json:"from_host_fails,omitempty"` // from the cell to one of its containers
	Unreached     []string `json:"unreached,omitempty"`       // IDs of cells whose containers it or its containers don't reach
}
