package app

// FindingState is the severity of a Finding.
type FindingState string

// Finding states, from best to worst.
const (
	FindingOK      FindingState = "ok"
	FindingUnknown FindingState = "unknown" // the check could not run; Message says why
	FindingWarning FindingState = "warning" // works, but will cause trouble later or performs worse than it could
	FindingBroken  FindingState = "broken"
)

// A Finding is the result of one health check of a host or of the cluster,
// as `ltc doctor` shows it.
type Finding struct {
	Check   string       `json:"check"` // what was checked, such as "kernel" or "clock of cell-1"
	State   FindingState `json:"state"`
	Message string       `json:"says"`           // what was found
	Fix     string       `json:"mend,omitempty"` // what to do or which command to run; empty: nothing
}
