package app

// FindingState is the severity of a Finding.
type FindingState string

// Finding states, from best to worst.
const (
	FindingOK      FindingState = "ok"
	FindingNote    FindingState = "note"    // a risk or a gap that may be intended
	FindingUnknown FindingState = "unknown" // the check could not run; Message says why
	FindingWarning FindingState = "warning" // works, but will cause trouble later or reduces performance
	FindingBroken  FindingState = "broken"
)

// A Finding is the result of a health check of a host or of the cluster, as shown by `ltc doctor`.
type Finding struct {
	Check   string       `json:"check"` // the subject of the check, such as "kernel" or "clock of cell-1"
	State   FindingState `json:"state"`
	Message string       `json:"says"`           // the result of the check
	Fix     string       `json:"mend,omitempty"` // advice or a command to run, if any

	Rule AlertRule `json:"rule,omitempty"` // the rule of the alert raised if the problem persists; empty: no alert

	Loss *MachineLoss `json:"loss,omitempty"` // set only in findings about the effects of losing a machine
}

// A MachineLoss describes the consequences if a machine died now. An app with other instances is only listed, as
// APP/INDEX, if that instance wouldn't come back by itself.
type MachineLoss struct {
	Machine string `json:"machine"`           // the name of the machine's cell or brain
	Brain   bool   `json:"brain,omitempty"`   // no brain would lead any more, so that nothing is moved
	Backups bool   `json:"backups,omitempty"` // the backups are on the machine's disk

	Stops         []string `json:"stops,omitempty"`          // apps that can't run anywhere else
	NeedsFailover []string `json:"needs_failover,omitempty"` // apps that wait until a user fails their volumes over
	Restarts      []string `json:"restarts,omitempty"`       // apps that start on another machine by themselves

	Data []string `json:"data,omitempty"` // volumes and directories with neither a copy nor a recent backup elsewhere
}
