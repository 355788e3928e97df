package app

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"
)

// As in Docker, the container of a Compose service outlives its process. The container lasts as long as the Placement,
// and each start of the process gets a new GUID. The containers of other apps end with their process.

// A ContainerStatus is the state of a kept container, which outlives its process. The status is zero for all other
// containers.
type ContainerStatus struct {
	CreatedAt time.Time `json:"created_at,omitzero"`
	// StartedAt is when the last process started. The time is zero before the first start, during a start, and after a
	// failed start.
	StartedAt time.Time `json:"started_at,omitzero"`
	Command   string    `json:"command,omitempty" secret:"command"` // of the last process, with the image's defaults; at most 1,000 characters
	Paused    bool      `json:"paused,omitempty"`                   // a user has frozen the container's processes
	Exits     int       `json:"exits,omitempty"`                    // how many times the container has exited
	LastExit  *Exit     `json:"last_exit,omitempty"`                // the most recent exit, if any; kept while the container runs again
	Order     uint64    `json:"order,omitempty"`                    // the last order that the cell has accepted, see Orders
}

// An Exit is the end of a container's process.
type Exit struct {
	Code      int       `json:"code"` // 128+n after signal n; LostExitCode if unknown
	At        time.Time `json:"at"`
	OOMKilled bool      `json:"oom_killed,omitempty"` // the process exceeded the memory limit
	GUID      string    `json:"guid"`                 // identifies the process in log lines
	LogDone   bool      `json:"log_done,omitempty"`   // the log is complete, which is reported a moment after the exit
	LogSeq    uint64    `json:"log_seq,omitempty"`    // the number of the last line, once LogDone is set; 0 if the log is empty
}

// LostExitCode is the exit code of a process that ended when the machine went down.
const LostExitCode = 255

// IsKept reports whether the container outlives its process.
func (c ContainerStatus) IsKept() bool { return !c.CreatedAt.IsZero() }

// ContainerID returns an ID in Docker's format that stays the same until the container is replaced. The ID is empty
// while the instance has no cell. The short form always contains a letter, because libc won't resolve a numeric host
// name.
func (in Instance) ContainerID() string {
	if in.ID == "" {
		return ""
	}
	for id := in.ID; ; {
		sum := sha256.Sum256([]byte(id))
		if id = hex.EncodeToString(sum[:]); strings.ContainsAny(id[:shortIDDigits], "abcdef") {
			return id
		}
	}
}

// ShortContainerID returns the first 12 digits of ContainerID, which are the default host name of a Compose container.
func (in Instance) ShortContainerID() string {
	id := in.ContainerID()
	return id[:min(len(id), shortIDDigits)]
}

const shortIDDigits = 12

// runPrefix is how many characters the GUIDs of a kept container's processes share with the ID of its placement.
const runPrefix = len("xxxxxxxx-xxxx-xxxx-xxxx-")

// NewRunGUID returns the GUID for a new process of a kept container.
func NewRunGUID(placement string) string {
	return placement[:min(len(placement), runPrefix)] + NewGUID()[runPrefix:]
}

// Ran reports whether guid, as in a log line, belongs to a current or earlier process of the instance's container.
func (in Instance) Ran(guid string) bool {
	return (guid != "" && guid == in.GUID) || (in.IsKept() && IsRunOf(guid, in.ID))
}

// IsRunOf reports whether guid comes from NewRunGUID for the given placement.
func IsRunOf(guid, placement string) bool {
	return placement != "" && strings.HasPrefix(guid, placement[:min(len(placement), runPrefix)])
}

// Docker's words for the states of a container.
const (
	ContainerCreated    = "created"
	ContainerRunning    = "running"
	ContainerPaused     = "paused"
	ContainerRestarting = "restarting"
	ContainerExited     = "exited"
	ContainerRemoving   = "removing"
)

// ContainerActions returns Docker's names for the changes to a kept container between two reports: start, die, stop,
// pause, unpause and "health_status: STATE". Only the last of several starts or exits is included.
func ContainerActions(old, in Instance) (actions []string) {
	if !in.IsKept() {
		return nil
	}

	started := !in.StartedAt.IsZero() && !in.StartedAt.Equal(old.StartedAt)
	died := in.Exits > old.Exits && in.LastExit != nil
	restarted := started && died && in.StartedAt.After(in.LastExit.At)

	add := func(happened bool, action string) {
		if happened {
			actions = append(actions, action)
		}
	}

	add(started && !restarted, "start")
	add(old.Paused && !in.Paused, "unpause")
	add(died && in.Halted(), "stop")
	add(died, "die")
	add(restarted, "start")
	add((in.Health != old.Health || started) && (in.Health == HealthHealthy || in.Health == HealthUnhealthy) && in.State == Running,
		"health_status: "+string(in.Health))
	add(in.Paused && !old.Paused, "pause")
	return actions
}

// PlacedInstances returns how many instances should have a cell now. The instances of a stopped Compose service stay
// placed.
func (a App) PlacedInstances() int {
	a.Stopped = a.Stopped && !a.Compose
	return a.DesiredInstances()
}

// NeedsCell reports whether the placement has a process or a container on a cell.
func (p Placement) NeedsCell() bool { return p.Ended == nil || p.Ended.IsKept() }

// WithoutProcess returns the part of r that a kept container still uses while stopped.
func (r Resources) WithoutProcess() Resources {
	return Resources{DiskMB: r.DiskMB, Containers: r.Containers}
}

// IsAnonymous reports whether k is a volume that has only a path for a name, see PathVolume.
func (k VolumeKey) IsAnonymous() bool { return !k.IsShared() && strings.HasPrefix(k.Name, "path_") }

// DetachesVolumes reports whether the anonymous volumes of a are detached when their containers are removed, as in Docker. A service that
// was deployed on the brain keeps them like named ones, because there a commit or a failed release is enough to remove it.
func (a *App) DetachesVolumes() bool {
	way, _, _ := strings.Cut(a.AppliedFrom, ":")
	return a.Compose && !ReleaseTrigger(way).Selects() && ReleaseTrigger(way) != TriggerAPI
}

func (v StoredVolume) detachedSuffix() string { return "-" + DeriveGUID(v.ID)[:8] }

// IsDetached reports whether v is an anonymous volume that no container will get, because its own was removed.
func (v StoredVolume) IsDetached() bool {
	name, _ := SplitName(v.App)
	return v.IsAnonymous() && v.Replaced == nil && strings.HasSuffix(name, v.detachedSuffix())
}

// FormerPlace returns the name to which v can go back: the one that a restore, a deletion or the removal of its container has taken from
// it. It returns nil if there is none, or if Detached may have cut that name short.
func (v StoredVolume) FormerPlace() *ReplacedVolume {
	name, project := SplitName(v.App)
	if !v.IsDetached() || len(name) == MaxNameBytes {
		return v.Replaced
	}

	v.App = JoinName(strings.TrimSuffix(name, v.detachedSuffix()), project)
	return &ReplacedVolume{Volume: v.VolumeKey}
}

// Detached returns v under a key that no app has, so that the data is kept and the next container gets a new volume.
func (v StoredVolume) Detached() StoredVolume {
	suffix := v.detachedSuffix()
	withSuffix := func(name string) string { return name[:min(len(name), MaxNameBytes-len(suffix))] + suffix }

	if v.IsShared() {
		v.Name = withSuffix(v.Name)
	} else {
		name, project := SplitName(v.App)
		v.App = JoinName(withSuffix(name), project)
	}
	v.Before = VolumeKey{}
	return v
}
