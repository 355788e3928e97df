package app

// A DryRun is the predicted effect of a change on an app, assuming that
// everything succeeds and nothing else changes.
type DryRun struct {
	App         App           `json:"app"`              // as it would be stored
	Stop        []Placement   `json:"stop"`             // instances that would stop
	Start       []Placement   `json:"start"`            // instances that would start; without ID and At
	Keep        int           `json:"keep"`             // number of instances that would not change
	Unplaceable []Unplaceable `json:"refused"`          // instances that no cell could run
	Incomplete  bool          `json:"partly,omitempty"` // there would be more changes, but the simulation hit its time limit
}

// An Unplaceable is an instance or task that fits on no cell now, or an instance
// that can't be moved or replaced.
type Unplaceable struct {
	App    string `json:"app,omitempty"` // empty for a task
	Index  int    `json:"index"`
	Task   string `json:"task,omitempty"` // empty for an app's instance
	Cause  Cause  `json:"cause"`          // CauseRoom, CausePlatform, CauseTurn, CausePeer, CauseHostPath, CauseVolume or CauseNetwork
	Reason string `json:"reason"`
}
