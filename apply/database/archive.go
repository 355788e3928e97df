package database

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/internal/lazy"
)

// This file decides what the archive for point-in-time recovery can restore, and is pure.
//
// The archive is the directory app.ArchiveDir in the database's own volume. A snapshot, a copy or a rollback so takes the data and its
// history along together, and the WAL of two histories never meets. Its files don't change, and their names say all about them:
//
//	SYSTEM-SEGMENT-TIME-END.wal.zst            a WAL segment up to the position END, last written at TIME
//	SYSTEM-SEGMENT-TIME-END.base.zst           a base backup that was complete at TIME, and needs the WAL from SEGMENT to END
//	SYSTEM-SEGMENT-TIME-END-FROM-TENURE.span   this data was the database from FROM to TIME, when its WAL had reached END; a tar
//	                                           file of the server's settings at that time
//	format-NUMBER                              an empty file with the archive's format
//
// A tenure lasts until the database gets other data, or the same data on another cell. No span covers what a failover or a rollback has
// lost, so those times are refused instead of being restored without some of their commits.

const segmentBytes = 16 << 20

// archiveFormat is the format of an archive that this version writes.
const archiveFormat = 1

// checkArchiveFormat returns an app.ErrNewerFormat if a file's name marks its archive as newer than archiveFormat.
func checkArchiveFormat(name string) error {
	number, isMarker := strings.CutPrefix(name, "format-")
	if !isMarker {
		return nil
	}

	format, _ := strconv.Atoi(number) // another name marks nothing
	return app.CheckFormat("the archive for point-in-time recovery", format, archiveFormat)
}

// writeDelay is how long a full segment may wait in the server's memory: the largest wal_writer_delay, and a margin for whole seconds.
const writeDelay = 12 * time.Second

// A FileKind says what an ArchiveFile has.
type FileKind string

// Kinds of files in an archive.
const (
	WALFile  FileKind = "wal"
	BaseFile FileKind = "base"
	SpanFile FileKind = "span"
)

// An ArchiveFile is a file in an archive.
type ArchiveFile struct {
	Name  string
	Bytes int64 // 0 if unknown
	Kind  FileKind

	series  string // the system identifier and the timeline; files of different series don't fit together
	segment uint64
	end     uint64 // a position in the WAL, in bytes
	at      time.Time
	from    time.Time
	tenure  string
}

var archiveFileName = lazy.Regexp(`^([0-9a-f]{1,16}-[0-9A-F]{8})([0-9A-F]{8})000000([0-9A-F]{2})-(\d{1,10})-([0-9A-F]{1,15})` +
	`(?:\.(wal|base)\.(?:zst|gz)|-(\d{1,10})-([0-9a-z]{1,40})\.span)$`)

// ParseArchiveFile returns the file with a name, or false if archives have no such names.
func ParseArchiveFile(name string) (f ArchiveFile, ok bool) {
	m := archiveFileName().FindStringSubmatch(name)
	if m == nil {
		return f, false
	}

	f = ArchiveFile{Name: name, Kind: cmp.Or(FileKind(m[6]), SpanFile), series: m[1], tenure: m[8]}
	f.segment, _ = strconv.ParseUint(m[2]+m[3], 16, 64) // the pattern only matches numbers that fit
	f.end, _ = strconv.ParseUint(m[5], 16, 64)
	at, _ := strconv.ParseInt(m[4], 10, 64)
	from, _ := strconv.ParseInt(m[7], 10, 64)
	f.at = time.Unix(at, 0).UTC()
	f.from = time.Unix(from, 0).UTC()
	return f, true
}

// An Archive is the files of one history, in any order. Its methods don't modify it.
type Archive []ArchiveFile

// ParseArchive returns the files with these names, and leaves out other names.
func ParseArchive(names []string) (a Archive) {
	for _, name := range names {
		if f, ok := ParseArchiveFile(name); ok {
			a = append(a, f)
		}
	}
	return a
}

// Names returns the names of the files, in their order.
func (a Archive) Names() (names []string) {
	for _, f := range a {
		names = append(names, f.Name)
	}
	return names
}

// Bytes returns the size of all files.
func (a Archive) Bytes() (sum int64) {
	for _, f := range a {
		sum += f.Bytes
	}
	return sum
}

// Only returns the files of a kind, oldest first.
func (a Archive) Only(kind FileKind) Archive {
	some := slices.DeleteFunc(slices.Clone(a), func(f ArchiveFile) bool { return f.Kind != kind })
	slices.SortFunc(some, func(f, g ArchiveFile) int { return cmp.Or(f.at.Compare(g.at), cmp.Compare(f.Name, g.Name)) })
	return some
}

// Without returns the files whose names other doesn't have.
func (a Archive) Without(other Archive) Archive {
	names := map[string]bool{}
	for _, f := range other {
		names[f.Name] = true
	}
	return slices.DeleteFunc(slices.Clone(a), func(f ArchiveFile) bool { return names[f.Name] })
}

// A slot is what a later file replaces: a segment that has grown, or the span of a tenure.
type slot struct {
	series  string
	segment uint64
	tenure  string
}

// An index has the newest version of each segment and span, and the base backups, oldest first. Where the WAL of a base backup ends at a
// gap, it also has the last version of a span before that, which knows until when that WAL is complete.
type index struct {
	wal          map[slot]ArchiveFile
	spans, bases Archive
}

func (a Archive) index() index {
	x := index{wal: map[slot]ArchiveFile{}, bases: a.Only(BaseFile)}
	for _, f := range a.Only(WALFile) {
		if key := (slot{series: f.series, segment: f.segment}); f.end > x.wal[key].end {
			x.wal[key] = f
		}
	}

	spans := a.Only(SpanFile)
	x.spans = newestSpans(spans, func(ArchiveFile) bool { return true })
	for _, base := range x.bases {
		if wal := x.chain(base); len(wal) > 0 {
			isComplete := func(span ArchiveFile) bool { return span.series == base.series && span.end <= wal[len(wal)-1].end }
			x.spans = append(x.spans, newestSpans(spans, isComplete).Without(x.spans)...)
		}
	}
	return x
}

// newestSpans returns the last of the wanted spans of each tenure. spans are sorted by time.
func newestSpans(spans Archive, isWanted func(ArchiveFile) bool) Archive {
	newest := map[slot]ArchiveFile{}
	for _, f := range spans {
		if isWanted(f) {
			newest[slot{series: f.series, tenure: f.tenure}] = f
		}
	}
	return slices.Collect(maps.Values(newest))
}

// Superseded returns the segments and spans of which there is a newer version.
func (a Archive) Superseded() Archive {
	x := a.index()
	return a.Without(slices.Concat(x.bases, slices.Collect(maps.Values(x.wal)), x.spans))
}

// chain returns the WAL that follows a base backup without a gap.
func (x index) chain(base ArchiveFile) (wal Archive) {
	for segment := base.segment; ; segment++ {
		f, exists := x.wal[slot{series: base.series, segment: segment}]
		if !exists {
			return wal
		}

		wal = append(wal, f)
		if f.end != (segment+1)*segmentBytes {
			return wal
		}
	}
}

// reaches reports whether a base backup and its WAL lead up to a position.
func (x index) reaches(base ArchiveFile, position uint64) bool {
	wal := x.chain(base)
	return len(wal) > 0 && wal[len(wal)-1].end >= max(position, base.end)
}

// windows returns the moments that can be restored from a base backup.
func (x index) windows(base ArchiveFile) (all app.TimeRanges) {
	if !x.reaches(base, base.end) {
		return nil
	}

	wal := x.chain(base)
	last := wal[len(wal)-1]
	for _, span := range x.spans {
		until := span.at
		if complete := last.at.Add(-writeDelay); last.end < span.end && complete.Before(until) {
			until = complete
		}
		if span.series == base.series {
			all = append(all, app.TimeRange{From: span.from, Until: until})
		}
	}
	return all.Since(base.at)
}

// Windows returns the moments that can be restored, sorted. All ranges have an end.
func (a Archive) Windows() (all app.TimeRanges) {
	x := a.index()
	for _, base := range x.bases {
		all = append(all, x.windows(base)...)
	}
	return all.Since(time.Time{})
}

// FilesFor returns a base backup and the WAL, in order, that restore a moment. The result is empty if Windows doesn't have that.
func (a Archive) FilesFor(at time.Time) Archive {
	x := a.index()
	for _, base := range slices.Backward(x.bases) {
		if !x.windows(base).Contains(at) {
			continue
		}

		wal := x.chain(base)
		if last := slices.IndexFunc(wal, func(f ArchiveFile) bool { return f.at.After(at.Add(writeDelay)) }); last >= 0 {
			wal = wal[:last+1]
		}
		return append(Archive{base}, wal...)
	}
	return nil
}

// PartFor returns a part of the archive that can still restore a moment.
func (a Archive) PartFor(at time.Time) Archive { return append(a.Only(SpanFile), a.FilesFor(at)...) }

// Expired returns the files that no moment since a time needs. It keeps the WAL from the position keepFrom on, unless that is 0.
func (a Archive) Expired(since time.Time, keepFrom uint64) Archive {
	x := a.index()
	var needed Archive
	isLive := map[string]bool{} // by series
	for _, span := range x.spans {
		if !span.at.Before(since) {
			needed = append(needed, span)
			isLive[span.series] = true
		}
	}

	hasNewer := map[string]bool{}
	for _, base := range slices.Backward(x.bases) {
		mayLackItsWAL := !hasNewer[base.series] // that is archived after it
		if isLive[base.series] && (mayLackItsWAL || len(x.windows(base).Since(since)) > 0) {
			needed = append(append(needed, base), x.chain(base)...)
		}
		hasNewer[base.series] = true
		isLive[base.series] = isLive[base.series] && base.at.After(since)
	}

	for _, f := range x.wal {
		if keepFrom != 0 && f.segment >= keepFrom/segmentBytes {
			needed = append(needed, f)
		}
	}
	return a.Without(needed)
}
