package app

import (
	"fmt"
	"slices"
	"time"
)

// The rules in this file keep an old and a new container off the same data. The deploy engine uses the rules to order
// steps, the scheduler to refuse and delay starts, and the cell as the last check before mounting anything.

// Excludes reports whether the old container of an instance, which mounts d, must end before the new container mounts
// next.
//
// Two paths with the same mount point count as the same data, because the difference may be due to a link, a renamed
// directory, or another name for the NFS server.
func (d Data) Excludes(next Data) bool {
	bothWrite := d.Writable() && next.Writable()
	if d.Kind != DataVolume && next.Kind != DataVolume {
		return bothWrite && (d.Overlaps(next) || d.Mount.Path == next.Mount.Path)
	}

	// A volume's name doesn't change when ownership passes from the instance to the project.
	bothShare := d.Mount.Shared && next.Mount.Shared
	return d.Volume.Name == next.Volume.Name && (bothWrite || !bothShare)
}

// MustHandOver reports whether an instance of a has to stop before a replacement with the revision next starts, because
// both would use the same data or the same host ports. allowOverlap is the app's current Scale.AllowOverlap.
func (a *App) MustHandOver(next *App, allowOverlap bool) bool {
	if a.HostNetwork && next.HostNetwork {
		return true
	}
	if allowOverlap {
		return false
	}

	needed := next.Data(0)
	return slices.ContainsFunc(a.Data(0), func(d Data) bool { return slices.ContainsFunc(needed, d.Excludes) })
}

// ChangedAt returns when the app got its current revision, by the brain's clock. Unlike the revision's number, it grows with
// a rollback, and can be compared after a restore of the brain.
func (a AppStatus) ChangedAt() time.Time {
	switch {
	case a.Rollout == nil:
		return a.CreatedAt
	case a.Rollout.State == RolloutFailed: // going back was a change, too
		return a.Rollout.EndedAt
	}
	return a.Rollout.StartedAt
}

// CommonData returns data that two different apps can both write to. If one app mounts a directory and the other a part of it,
// that is the part. found reports whether there is such data.
func (a *App) CommonData(other *App) (common Data, found bool) {
	theirs := other.WrittenData(0)
	for _, d := range a.WrittenData(0) {
		switch i := slices.IndexFunc(theirs, d.Overlaps); {
		case i < 0:
		case len(theirs[i].Path) > len(d.Path):
			return theirs[i], true
		default:
			return d, true
		}
	}
	return Data{}, false
}

// MayShareData reports whether the user has said that two apps may write to the same data at once.
func (a *App) MayShareData(other *App) bool {
	return a.AllowOverlap || other.AllowOverlap || slices.Contains(a.DataPeers, other.Name) || slices.Contains(other.DataPeers, a.Name)
}

// IsSibling reports whether a and other are different, long-running apps of the same set and project.
func (a *App) IsSibling(other *App) bool {
	sameSet := a.ApplySet != "" && a.ApplySet == other.ApplySet && ProjectOf(a.Name) == ProjectOf(other.Name)
	return sameSet && a.Name != other.Name && !a.Origin.OneOff && !other.Origin.OneOff
}

// ConflictingData returns data that a and a sibling both write to, although no file allows the sharing. That happens
// when a service is renamed, and the two apps must then not run at the same time. Apps that both lack DataPeers have no
// conflict, because their files are unknown.
func (a *App) ConflictingData(other *App) (common Data, found bool) {
	filesAreKnown := len(a.DataPeers) > 0 || len(other.DataPeers) > 0
	if !filesAreKnown || !a.IsSibling(other) || a.MayShareData(other) {
		return Data{}, false
	}
	return a.CommonData(other)
}

// DataConflictText returns the message, with advice, for an app that can't start while another app writes to the same
// data.
func DataConflictText(name, writer string, d Data) string {
	return fmt.Sprintf("%[1]s can't start while %[2]s writes to %[3]s, because no file says that they share it: "+
		"run 'ltc stop %[2]s' first; if both may write there at once, deploy them from one file with an ltc that is "+
		"as new as the brain, or set allow_overlap", name, writer, d)
}

// MayWrite reports whether the app has a process, or will start a process without a further command.
func (s Status) MayWrite() bool {
	return slices.ContainsFunc(s.Instances, func(in Instance) bool {
		staysUnplaced := in.State == Unclaimed && s.App.Stopped
		return in.State != Completed && !in.Stray && !staysUnplaced
	})
}

// A StoppingWriter is an instance that is no longer placed, but may still write to data that other cells can reach. The
// scheduler keeps the record until the instance has ended, so that a new leader also knows about the writer.
type StoppingWriter struct {
	ID    string `json:"id"` // Placement.ID
	App   string `json:"app"`
	Index int    `json:"index"`
	Cell  string `json:"cell"`
	Data  []Data `json:"data"` // on NFS servers and in host paths; never empty
}

// Blocks reports whether an instance of a must wait for w to end. retired says that w's app was removed or stopped; otherwise
// only w's own replacement waits.
func (w StoppingWriter) Blocks(a *App, index int, retired bool) bool {
	if a.AllowOverlap {
		return false
	}

	needed := a.WrittenData(index)
	return slices.ContainsFunc(w.Data, func(d Data) bool {
		if w.App == a.Name {
			return w.Index == index && slices.ContainsFunc(needed, d.Excludes)
		}
		return retired && !slices.Contains(a.DataPeers, w.App) && slices.ContainsFunc(needed, d.Overlaps)
	})
}

// maxDataPeers is the maximum length of App.DataPeers.
const maxDataPeers = 1000

func (p *problems) dataPeers(peers []string) {
	if len(peers) > maxDataPeers || slices.ContainsFunc(peers, func(name string) bool { return !isAppName(name) }) {
		p.add("invalid data_peers: list up to %d names of apps", maxDataPeers)
	}
}
