package state

import (
	"encoding/json"
	"maps"
	"reflect"

	"lattice/internal/table"
)

// The only row with the Settings.
const (
	kindSettings = "settings"
	rowSettings  = "options"
)

// Settings are the options that apply to the whole cluster, whichever brain leads. The maps have only options that
// somebody has set, by key; see config.BrainConfig.ClusterOptions.
type Settings struct {
	Cluster map[string]string            `json:"cluster"` // the options in force
	Brains  map[string]map[string]string `json:"brains"`  // the options with which each brain last started, by brain name

	// Stored has the options that SetOptions has set. They stay in force although no brain has them.
	Stored map[string]string `json:"stored,omitempty"`
}

// ReadSettings returns the settings in a store, or the zero value if the settings are missing or damaged.
func ReadSettings(store table.Store) (Settings, error) {
	rows, err := store.Rows(kindSettings)
	var s Settings
	if json.Unmarshal(rows[rowSettings], &s) != nil {
		return Settings{}, err
	}
	return s, err
}

// Merge returns the settings after a brain has started with options. An option that has changed since that brain's last
// start changes the cluster's value. Removing the value in force restores the default, unless another brain sets the
// same value. A brain that joins others changes nothing. isBrain says which of the names in s.Brains still belong to
// the cluster.
func (s Settings) Merge(brain string, options map[string]string, isBrain func(name string) bool) Settings {
	next := Settings{Cluster: map[string]string{}, Brains: map[string]map[string]string{}}
	next.Stored = maps.Clone(s.Stored)
	maps.Copy(next.Cluster, s.Cluster)
	maps.Copy(next.Brains, s.Brains)
	maps.DeleteFunc(next.Brains, func(name string, _ map[string]string) bool { return name != brain && !isBrain(name) })
	last, known := next.Brains[brain]
	joins := !known && len(next.Brains) > 0
	next.Brains[brain] = map[string]string{}
	maps.Copy(next.Brains[brain], options)
	if joins {
		return next
	}

	for key, value := range options {
		if before, had := last[key]; !had || value != before {
			next.Cluster[key] = value
		}
	}

	for key, before := range last {
		if _, stays := options[key]; !stays && before == next.Cluster[key] && !next.isGiven(key) {
			delete(next.Cluster, key)
		}
	}
	return next
}

// isGiven reports whether SetOptions or a brain has given an option the value that is in force.
func (s Settings) isGiven(key string) bool {
	if value, ok := s.Stored[key]; ok && value == s.Cluster[key] {
		return true
	}
	for _, options := range s.Brains {
		if value, ok := options[key]; ok && value == s.Cluster[key] {
			return true
		}
	}
	return false
}

// UpdateSettings applies Merge to the settings in a store, and writes any change. The merged settings are returned even
// if only the write has failed. Calls must not overlap.
func UpdateSettings(store table.Store, brain string, options map[string]string, isBrain func(string) bool) (Settings, error) {
	old, err := ReadSettings(store)
	if err != nil {
		return old, err
	}

	next := old.Merge(brain, options, isBrain)
	b := table.Batch{}
	if reflect.DeepEqual(old, next) {
		return next, nil
	}
	if err := b.Put(kindSettings, rowSettings, next); err != nil {
		return old, err
	}
	return next, store.Write(b)
}

// SetOptions changes options of the cluster in a store, and returns the new settings. An empty value restores the default.
// The values stay until a brain starts with an option that has changed. Calls must not overlap, also with UpdateSettings.
func SetOptions(store table.Store, options map[string]string) (Settings, error) {
	old, err := ReadSettings(store)
	if err != nil {
		return old, err
	}

	with := func(before map[string]string) map[string]string {
		after := map[string]string{}
		maps.Copy(after, before)
		for key, value := range options {
			after[key] = value
			if value == "" {
				delete(after, key)
			}
		}
		return after
	}

	next := old
	next.Cluster = with(old.Cluster)
	next.Stored = with(old.Stored)
	b := table.Batch{}
	if err := b.Put(kindSettings, rowSettings, next); err != nil {
		return old, err
	}
	return next, store.Write(b)
}
