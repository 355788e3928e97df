package database

import (
	"cmp"
	"slices"
	"time"

	"lattice/app"
)

// This file decides what an archive keeps when room is short, and is pure.
//
// A mistake such as an UPDATE of all rows writes much WAL, and so makes room short just when the history is needed. The archive therefore
// gives way in three steps: it deletes what lies before the last day, then it stops growing, and only when the database is about to run
// out of room does it delete the rest.

// An Inventory is what a running server says about itself and its archive.
type Inventory struct {
	Files Archive

	Head          uint64 // the position up to which the WAL was flushed, in bytes
	DatabaseBytes int64  // of all databases in the server
	FreeBytes     int64  // what the volume can still take
	Problem       string // why the WAL wasn't archived up to Head; empty if it was, or if archiving is paused

	series   string
	reserve  int64 // the free bytes that archiving leaves to the database
	isPaused bool  // the server no longer keeps its WAL for the archive
}

// Upkeep is what to do with an archive.
type Upkeep struct {
	Remove   Archive
	MaxBytes int64 // the archive's bound

	BaseBytes int64 // take a base backup that is smaller than this; 0: none is due
	Pause     bool  // there is no room to go on archiving
	HasShrunk bool  // Remove has files that are in the window
	IsUrgent  bool  // the database needs their room now
	HasGap    bool  // there are base backups, but none of them has the WAL up to now
}

// Rules for base backups and the size of an archive.
const (
	minBaseInterval = time.Hour // unless the present can't be restored
	minReplayBytes  = 1 << 30   // WAL that is replayed fast enough, however small the database is
	idleBytes       = 2 * segmentBytes

	minArchiveBytes = 10 << 30
	archivePerByte  = 5 // of the database

	undoTime       = 24 * time.Hour // how long it may take to notice a mistake
	maxReserve     = 256 << 20
	maxUrgentBytes = 1 << 30
)

// reserveOf returns Inventory.reserve for a volume with a size limit in MiB, or 0.
func reserveOf(limitMB int) int64 { return min(maxReserve, cmp.Or(int64(limitMB)<<20/8, maxReserve)) }

// A pruning is an archive from which a plan removes files.
type pruning struct {
	Inventory
	kept Archive

	now      time.Time
	baseFrom uint64
}

// Plan decides about the archive. maxBytes is the user's bound, or 0. baseFrom is Head when the base backup began that is being taken,
// or 0.
func (inv Inventory) Plan(now time.Time, maxBytes int64, baseFrom uint64) (u Upkeep) {
	p := pruning{Inventory: inv, kept: inv.Files, now: now, baseFrom: baseFrom}
	u.MaxBytes = min(p.room(), cmp.Or(maxBytes, max(minArchiveBytes, archivePerByte*inv.DatabaseBytes)))

	p.remove(nil)
	hasGap := p.hasGap()
	p.removeUselessBases()
	u.HasShrunk = p.shrink(u.MaxBytes, maxBytes)
	u.IsUrgent = p.giveWay()
	u.HasShrunk = u.HasShrunk || u.IsUrgent
	u.Remove = inv.Files.Without(p.kept)
	u.Pause = p.isShort()
	if u.Pause || inv.isPaused || !p.isSettled() {
		return u
	}

	u.HasGap = hasGap
	newest, exists := p.newestBase()
	budget := min(u.MaxBytes, p.room()-p.kept.Bytes(), p.free()-p.reserve)
	if !exists || p.hasGap() || (budget > newest.Bytes && p.isOutgrown(newest, u.MaxBytes)) {
		u.BaseBytes = max(1, budget)
	}
	return u
}

// DuringRestore returns u for a time at which a restore may need any file. Only the database's own need for room can't wait for its end.
func (u Upkeep) DuringRestore() Upkeep {
	if u.HasShrunk && !u.IsUrgent {
		return Upkeep{MaxBytes: u.MaxBytes, Pause: u.Pause, HasGap: u.HasGap}
	}
	return u
}

// IsCurrent reports whether the archive can restore all up to Head.
func (inv Inventory) IsCurrent() bool {
	x := inv.Files.index()
	return inv.Problem == "" && !inv.isPaused &&
		slices.ContainsFunc(x.bases, func(base ArchiveFile) bool { return base.series == inv.series && x.reaches(base, inv.Head) })
}

// room returns the most that the archive may grow to, which is half of what it could have.
func (p *pruning) room() int64 { return (max(0, p.FreeBytes) + p.Files.Bytes()) / 2 }

// free returns what the volume can take once the files are removed.
func (p *pruning) free() int64 { return p.FreeBytes + p.Files.Bytes() - p.kept.Bytes() }

// isSettled reports whether each base backup has all the WAL that it's going to get.
func (p *pruning) isSettled() bool { return p.baseFrom == 0 && p.Problem == "" }

func (p *pruning) since() time.Time { return p.now.Add(-app.RecoveryWindow) }

// remove removes files, and all that no moment in the window needs without them.
func (p *pruning) remove(files Archive) {
	p.kept = p.kept.Without(files)
	p.kept = p.kept.Without(p.kept.Expired(p.since(), p.baseFrom))
}

// newestBase returns the last base backup of the data that the server runs on.
func (p *pruning) newestBase() (_ ArchiveFile, exists bool) {
	for _, base := range slices.Backward(p.kept.Only(BaseFile)) {
		if base.series == p.series {
			return base, true
		}
	}
	return ArchiveFile{}, false
}

func (p *pruning) hasGap() bool {
	newest, exists := p.newestBase()
	return exists && !p.kept.index().reaches(newest, p.Head)
}

// removeUselessBases removes the base backups that restore no moment in the window, and never will.
func (p *pruning) removeUselessBases() {
	if !p.isSettled() {
		return
	}

	x := p.kept.index()
	p.remove(slices.DeleteFunc(p.kept.Only(BaseFile), func(base ArchiveFile) bool {
		return x.reaches(base, p.Head) || len(x.windows(base).Since(p.since())) > 0
	}))
}

// isShort reports whether there is no room to go on archiving. After a gap, that takes a new base backup. After a pause, it also takes a
// margin, because each pause leaves a gap.
func (p *pruning) isShort() bool {
	var more int64
	if p.isSettled() && p.hasGap() {
		newest, _ := p.newestBase()
		more = newest.Bytes
	}
	if p.isPaused {
		more += p.kept.Bytes() / 8
	}
	return p.kept.Bytes()+more > p.room() || p.free()-more < p.reserve
}

// shrink removes the oldest base backups while the archive is too large, and reports whether it has. Only a bound that the user has
// chosen takes away moments of the last undoTime.
func (p *pruning) shrink(bound, chosen int64) (hasShrunk bool) {
	for bases := p.kept.Only(BaseFile); len(bases) > 1; bases = p.kept.Only(BaseFile) {
		isOverChosen := chosen != 0 && p.kept.Bytes() > chosen
		isReplaced := p.now.Sub(bases[1].at) > undoTime
		isTooLarge := p.kept.Bytes() > bound || p.isShort()
		if !isOverChosen && !(isReplaced && isTooLarge) {
			break
		}
		p.remove(bases[:1])
		hasShrunk = true
	}
	return hasShrunk
}

// giveWay removes what it takes to keep the database running, and reports whether it had to. The last base backup loses its newest WAL
// first, since that is what a mistake has written.
func (p *pruning) giveWay() (hasGivenWay bool) {
	least := max(p.reserve/2, min(p.Files.Bytes()/8, maxUrgentBytes))
	for bases := p.kept.Only(BaseFile); len(bases) > 0 && p.free() < least; bases = p.kept.Only(BaseFile) {
		hasGivenWay = true
		if len(bases) > 1 || !p.cutTail(bases[0], least-p.free()) {
			p.remove(bases[:1])
		}
	}
	return hasGivenWay
}

// cutTail removes at least some bytes from the end of the WAL of a base backup. It fails if no moment would be left.
func (p *pruning) cutTail(base ArchiveFile, bytes int64) bool {
	wal := p.kept.index().chain(base)
	end := len(wal)
	for ; end > 0 && bytes > 0; end-- {
		bytes -= wal[end-1].Bytes
	}

	rest := p.kept.Without(wal[end:])
	if len(rest.Windows().Since(p.since())) == 0 {
		return false
	}
	p.kept = rest
	return true
}

// isOutgrown reports whether the newest base backup should get a successor. That comes early enough for the window to shrink by half
// when the archive reaches its bound.
func (p *pruning) isOutgrown(newest ArchiveFile, bound int64) bool {
	age := p.now.Sub(newest.at)
	replay := int64(p.Head - min(p.Head, newest.end))
	share := newest.Bytes + p.kept.index().chain(newest).Bytes()

	isSlow := age > minBaseInterval && replay > max(minReplayBytes, p.DatabaseBytes)
	isOld := newest.at.Before(p.since())
	isLarge := age > minBaseInterval/4 && share > min(bound, max(bound/2, newest.Bytes*3/2))
	return isSlow || (replay > idleBytes && (isOld || isLarge))
}
