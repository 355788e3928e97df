package app

import (
	"fmt"
	"time"
)

// UnknownCell stands for the primary of a volume if the brain's records are lost, and so far only copies have been
// reported.
const UnknownCell = "(unknown)"

// MaxFailoverLag is how far a copy may be behind for a failover to be automatic.
const MaxFailoverLag = 30 * time.Second

// A VolumeHandover is the state that the brain keeps while cells catch up with a VolumeAssignment. This state is not
// sent to cells.
type VolumeHandover struct {
	// Leased means that the primary has promised, for this epoch, to stop without a lease from a current witness or a
	// cell in FormerWitnesses. No failover is automatic without this promise.
	Leased bool `json:"leased,omitempty"`

	// Store is the ID of the store that knows all epochs of the volume. A restored store has another ID, and so believes the cells.
	Store string `json:"store,omitempty"`

	// EpochAt is when the epoch was stored, by the brain's clock, so nothing was written on top of its base before. Zero if unknown.
	EpochAt time.Time `json:"epoch_at,omitzero"`

	// Unplaced means that the volume has failed over, and some of its instances have had no place since. If they don't fit on
	// the new cell, the volume moves on.
	Unplaced bool `json:"unplaced,omitempty"`

	LastFence uint64 `json:"last_fence,omitempty"` // the latest VolumeAssignment.Fence that was not 0

	// FormerWitnesses still count as witnesses until the primary has confirmed the current list.
	FormerWitnesses []string `json:"former_witnesses,omitempty"`
	FormerCopies    []string `json:"former_copies,omitempty"` // cells that may still have a copy that is no longer needed
	Announced       []string `json:"announced,omitempty"`     // the stranded snapshots that have had their event
}

// A StrandedSnapshot is data that a failover has left behind.
type StrandedSnapshot struct {
	Snapshot
	Cell string `json:"cell"` // the cell that has the snapshot
}

// A VolumeFailover describes a failover and the resulting loss of data.
type VolumeFailover struct {
	Volumes  []VolumeKey `json:"volumes"`  // the whole group
	From     string      `json:"from"`     // the cell that is lost
	To       string      `json:"to"`       // the cell with the copy
	Snapshot string      `json:"snapshot"` // the snapshot that the volumes continue from

	CurrentAt time.Time `json:"current_at"`       // the copy has everything that was written until then
	LostAt    time.Time `json:"lost_at,omitzero"` // when the lease of From ended, or else when the next report was due; zero if unknown

	Stops bool `json:"stops,omitempty"` // the instances on From stopped at LostAt; if false, writes may have continued

	Cause string `json:"cause,omitempty"` // why From can't write the volumes, as a clause; empty if From is lost

	Warnings []string `json:"warnings,omitempty"` // other risks, in whole sentences
}

// LossText says which writes the copy lacks, as a sentence without a period.
func (f VolumeFailover) LossText() string {
	since := f.CurrentAt.UTC().Format(time.DateTime + " MST")
	if f.LostAt.IsZero() {
		return fmt.Sprintf("everything that was written after %s is lost", since)
	}

	lost := max(f.LostAt.Sub(f.CurrentAt), 0).Truncate(time.Second) + time.Second
	if f.Cause != "" {
		return fmt.Sprintf("everything that was written after %s is lost: up to %v of writes until cell %s could no longer save them",
			since, lost, f.From)
	}

	text := fmt.Sprintf("everything that was written after %s is lost: up to %v of writes until cell %s went silent", since, lost, f.From)
	if !f.Stops {
		text += ", and any that it has accepted since"
	}
	return text
}

// A VolumeFailoverRequest starts a failover.
type VolumeFailoverRequest struct {
	Cell string `json:"cell,omitempty"` // the copy to use; empty: the newest

	// CurrentAt is the VolumeFailover.CurrentAt that the user has agreed to. An older copy is refused. Zero: any will do.
	CurrentAt time.Time `json:"current_at,omitzero"`
}
