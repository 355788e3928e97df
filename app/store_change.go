package app

// A StoreChange is a set of writes that the store applies atomically.
type StoreChange struct {
	PutApps          []App
	DeleteApps       []string // names; their revisions are deleted, too
	PutPlacements    []Placement
	DeletePlacements []string // IDs
	PutRevisions     []Revision
	DeleteRevisions  []RevisionKey
	PutDrains        []CellDrain
	DeleteDrains     []string // cells
	PutTasks         []Task
	DeleteTasks      []string // names
	PutSchedules     []Schedule
	DeleteSchedules  []string // names
	PutVolumes       []StoredVolume
	DeleteVolumes    []string // IDs
	PutHostPaths     []HostPath
	DeleteHostPaths  []HostPath
	PutWriters       []StoppingWriter
	DeleteWriters    []string // IDs
	PutFeatures      []Feature
	PutProjects      []Project
	PutSecrets       []StoredSecret
	DeleteSecrets    []string // StoredSecret.Key
	PutLogDrains     []StoredLogDrain
	DeleteLogDrains  []string        // names
	PutNetwork       *ClusterNetwork // nil: unchanged

	PutVolumeSettings *VolumeSettings // of the cluster; nil: unchanged
}

// Empty reports whether c changes nothing.
func (c StoreChange) Empty() bool {
	return len(c.PutApps)+len(c.DeleteApps)+len(c.PutPlacements)+len(c.DeletePlacements)+
		len(c.PutRevisions)+len(c.DeleteRevisions)+len(c.PutDrains)+len(c.DeleteDrains)+
		len(c.PutTasks)+len(c.DeleteTasks)+len(c.PutSchedules)+len(c.DeleteSchedules)+len(c.PutVolumes)+
		len(c.DeleteVolumes)+len(c.PutFeatures)+len(c.PutProjects)+len(c.PutSecrets)+len(c.DeleteSecrets)+
		len(c.PutHostPaths)+len(c.DeleteHostPaths)+len(c.PutWriters)+len(c.DeleteWriters)+
		len(c.PutLogDrains)+len(c.DeleteLogDrains) == 0 && c.PutNetwork == nil && c.PutVolumeSettings == nil
}

// StoreState is the complete content of the store.
type StoreState struct {
	Apps       []App
	Placements []Placement
	Revisions  []Revision
	Drains     []CellDrain
	Tasks      []Task
	Schedules  []Schedule
	Volumes    []StoredVolume
	HostPaths  []HostPath
	Writers    []StoppingWriter
	Features   []Feature // only the features that were changed
	Projects   []Project // only the projects that were changed
	Secrets    []StoredSecret
	LogDrains  []StoredLogDrain
	Network    ClusterNetwork

	VolumeSettings VolumeSettings // of the cluster

	// Damaged lists the records that can't be read, such as records written by another version. Damaged records are
	// omitted from the other lists, but stay in the store.
	Damaged []DamagedRecord
}
