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

	LayersPort int `json:"layers_port,omitempty"` // port that serves image layers to other cells; 0: none

	// ClockSkew is how far the cell's clock is ahead of the brain's; negative if
	// it is behind. The brain sets it when a report arrives, so its error is at
	// most the time a report takes.
	ClockSkew Duration `json:"ahead"`
}
