package sessions

import "lattice/app"

// KindFork captures BackupOrder.Sources for a fork. The first four steps are those of KindBackUp, without a repository. Then each
// copy becomes a volume, and the cell calls BackupLink.Await once more. It keeps the snapshots until the session ends.
const KindFork Kind = "fork"

// A ForkCopy says what a fork gets of a BackupSource, whose Directory may also be a host path without a grant, or on NFS.
type ForkCopy struct {
	To     app.VolumeTransfer `json:"to"`               // the new volume
	Static bool               `json:"static,omitempty"` // no app of the project writes to the source, so none is paused for it

	// Parts says for each mounted path in a directory whether its content is wanted. The directory itself is "/", and the innermost
	// path decides. The mounted paths themselves are always copied. Nil means that everything is wanted.
	Parts map[string]bool `json:"parts,omitempty"`
}

// Wants reports whether the copy has a file or directory. name is clean, and relative to the source.
func (c ForkCopy) Wants(name string) bool {
	wanted, innermost := true, ""
	for part, hasContent := range c.Parts {
		if app.IsWithin(part, "/"+name) {
			return true
		}
		if app.IsWithin("/"+name, part) && len(part) > len(innermost) {
			wanted, innermost = hasContent, part
		}
	}
	return wanted
}
