package api

// A LogDrainChange is the effect of setting a log drain.
type LogDrainChange struct {
	Changed bool `json:"changed"` // false if the drain already had these settings
}
